"""Which members of the ring may own addresses, and which speaker Pods to join. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from ipaddress import ip_network
from typing import Final

from announcer.layer2.ratelimit import RateLimiter
from cluster.address import Network
from cluster.objects import Node, Pod
from gossip.member import MemberView
from gossip.meta import Meta

_IPV6: Final = frozenset[Network]({ip_network("::/0")})


def lost_by(meta: Meta | None) -> frozenset[Network] | None:
    """The prefixes whose addresses a member may not own, as it says itself; None where it may own no address at all.

    Members without our Meta (MetalLB itself) may own every address. One of the first release knows of no segments, and announces no
    IPv6 address.
    """
    if meta is None:
        return frozenset()
    if meta.draining or not (meta.eligible or meta.lost):
        return None
    return frozenset(meta.lost) if meta.lost is not None else _IPV6


def seen(view: MemberView) -> frozenset[Network] | None:
    """The same of a member as the ring shows it: one that is not present may own nothing. A suspect counts as living, as with MetalLB."""
    return lost_by(Meta.decode(view.meta)) if view.state.present else None


def candidates(members: Mapping[str, MemberView]) -> dict[str, frozenset[Network]]:
    """The members that may own addresses, with the prefixes of those that each may not."""
    return {name: lost for name, view in members.items() if (lost := seen(view)) is not None}


class SpeakerPods:
    """The speaker Pods that Kubernetes lists: the addresses to join, and the node of each address."""

    def __init__(self, *, own_address: str) -> None:
        self._own = own_address
        self._pods: dict[str, Pod] = {}
        self._silent: set[str] = set()
        """Nodes of which Kubernetes hears nothing."""
        self._deleted: set[str] = set()
        """Those of them that are deleted, but still have a pod."""

    def set_node(self, node: Node) -> None:
        """A node appeared or changed."""
        self._deleted.discard(node.metadata.name)
        (self._silent.add if node.silent else self._silent.discard)(node.metadata.name)

    def remove_node(self, name: str) -> None:
        """A node is gone. Its last state counts as long as its pod is listed."""
        if name in self._silent:
            self._deleted.add(name)
            self._forget_deleted()

    def _forget_deleted(self) -> None:
        if self._deleted:
            unused = self._deleted - {pod.spec.node_name for pod in self._pods.values()}
            self._deleted -= unused
            self._silent -= unused

    def set_pod(self, pod: Pod) -> None:
        """A speaker pod appeared or changed."""
        self._pods[pod.metadata.name] = pod

    def remove_pod(self, name: str) -> None:
        """A speaker pod is gone."""
        self._pods.pop(name, None)
        self._forget_deleted()

    def pods(self) -> Collection[Pod]:
        """Every speaker pod."""
        return self._pods.values()

    def stays_on(self, node: str) -> bool:
        """Whether the node has a speaker pod that is not being deleted."""
        pods = self._pods.values()
        return any(pod.spec.node_name == node and pod.metadata.deletion_timestamp is None for pod in pods)

    def running(self) -> list[str]:
        """Addresses of the other speakers that run, sorted. The pod of a machine without power stays Running for good."""
        return sorted(self.running_nodes())

    def running_nodes(self) -> dict[str, str]:
        """The node at each of those addresses."""
        return {
            pod.status.pod_ip: pod.spec.node_name
            for pod in self._pods.values()
            if pod.status.pod_ip not in ("", self._own)
            and pod.status.phase == "Running"
            and pod.spec.node_name not in self._silent
        }

    def to_join(self, members: Iterable[MemberView]) -> list[str]:
        """Addresses of speaker pods that are not members present in the ring, sorted.

        Pods without an address yet, finished pods and this speaker itself are left out.
        """
        present = {view.address for view in members if view.state.present}
        return sorted(
            {
                pod.status.pod_ip
                for pod in self._pods.values()
                if pod.status.pod_ip
                and pod.status.phase not in {"Succeeded", "Failed"}
                and pod.status.pod_ip not in present
                and pod.status.pod_ip != self._own
            }
        )

    def node_at(self, address: str) -> str | None:
        """Name of the node whose speaker has this address."""
        return next(
            (
                pod.spec.node_name
                for pod in self._pods.values()
                if pod.status.pod_ip == address and pod.spec.node_name
            ),
            None,
        )


class PeerComplaints:
    """Rate limit of lines about a peer, and counts for a metric; both bounded, since peers choose the addresses.

    One line a peer and reason in `interval_s`, about MAX_TOLD of them at most; the next one says how many were left out.
    """

    MAX_TOLD: Final = 256
    MAX_LABELS: Final = 64
    OTHER: Final = "other"

    def __init__(self, *, interval_s: float = 60.0) -> None:
        self._told: RateLimiter[tuple[str, str]] = RateLimiter(again_s=interval_s, most=self.MAX_TOLD)
        self.totals: Counter[str] = Counter()

    def count(self, peer: str, times: int) -> None:
        """Add to a peer's total; beyond 64 peers they share the label `other`."""
        known = peer in self.totals or len(self.totals) < self.MAX_LABELS
        self.totals[peer if known else self.OTHER] += times

    def tell(self, peer: str, reason: str, times: int, now: float) -> int | None:
        """Number of complaints left out since the last line if one is due now, else None."""
        return self._told.tell((peer, reason), now, times=times)
