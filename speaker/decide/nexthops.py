"""Floating BGP next hops: spare addresses that routes point to, and that move when their node dies. Pure.

This module decides which next hop each node advertises, and elects the node that answers ARP or NDP for it (its
owner). Nodes that advertise the next hop are preferred. If a Service uses spreading with externalTrafficPolicy Local,
the owner must relay its packets to nodes with endpoints, so nodes without a working relay then rank last.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from ipaddress import ip_address
from typing import Final

from cluster.address import Address
from cluster.config.model import NextHops as Given
from cluster.config.model import Peer
from cluster.objects import Node
from election.election import Election
from election.model import EndpointView, Reason, Scope, ServiceView
from election.slots import slots
from speaker.decide.relayreports import HopSegment, RelayReport, RelayReports, relays

FEWEST_NODES: Final = 2
UNKNOWN: Final = (
    "next hops are not used: the ring elects by the order of v0.9, or a speaker in it does not know them"
)
_USER: Final = "next hop "
"""The key prefix of the pseudo-Service that represents a next hop in the election. No real key has a space."""


class NextHops:
    """Assigns floating next hops to nodes, and enters them into the election.

    The assignment depends on the configuration and the Nodes, not on liveness. So a node failure changes no route.
    """

    def __init__(self, election: Election) -> None:
        self._election = election
        self._slots: dict[Given, Mapping[str, Address]] = {}
        self._addresses: frozenset[Address] = frozenset()
        self._views: list[tuple[ServiceView, frozenset[str]]] = []
        """For each floating next hop, the pseudo-Service that represents it in the election, and its candidate nodes.

        These ignore the state of the nodes' relays. `_elect` adds the penalty for nodes without a working relay.
        """
        self._segments: dict[Given, HopSegment] = {}
        self._reports: RelayReports = {}
        self._lacking: dict[int, frozenset[str]] = {}
        """The members without a working relay, by IP version. They rank last in the election of next hops."""
        self.why_not = ""
        """A message that explains why configured floating next hops are not in use. Empty if all are."""

    @property
    def addresses(self) -> Collection[Address]:
        """All next hops that are in use."""
        return self._addresses

    def of(self, node: str, peer: Peer) -> Address | None:
        """The next hop of the node's routes to a peer, None for the node's own address."""
        if peer.next_hops is None:
            return None
        return self._slots.get(peer.next_hops, {}).get(node)

    def segments(self, node: str) -> list[HopSegment]:
        """Return the network segments on which the node may own a floating next hop."""
        return [self._segments[hops] for hops, found in self._slots.items() if node in found]

    def why_not_relayed(self, node: str, version: int) -> str:
        """Return why packets sent to a node's floating next hops might not be relayed to that node.

        The message is empty if they are relayed, or if the node has no floating next hop.
        """
        for found in self._slots.values():
            if (hop := found.get(node)) is None or hop.version != version:
                continue
            holder = self._election.owner(hop)
            if not relays(self._reports, node, version):
                return "the relay there is off, cannot spread, or has no proven neighbour"
            if holder is None:
                return f"no node holds {hop}"
            report = self._reports.get(holder)
            if holder != node and (report is None or not report.reaches(node, version)):
                return f"{holder} holds {hop}, and cannot relay there"
        return ""

    def set_reports(self, reports: RelayReports, lacking: dict[int, frozenset[str]]) -> set[Address]:
        """Store each member's advertised relay state, and return the floating next hops whose owner changed.

        `lacking` maps each IP version to the members without a working relay, which rank last as owners. The owners
        are re-elected only if `lacking` has changed.
        """
        self._reports = reports
        if lacking == self._lacking:
            return set()
        self._lacking = lacking
        return self._elect()

    def settle(self, peers: Iterable[Peer], nodes: Iterable[Node], *, known: bool) -> set[Address]:
        """Reassign the floating next hops for the given BGP peers and announcing Nodes.

        Return the next hops that were added, were removed or changed their owner. `known`: every speaker in the ring
        supports floating next hops. Otherwise none is used.
        """
        given: dict[Given, list[Peer]] = {}
        for peer in peers:
            if peer.next_hops is not None:
                given.setdefault(peer.next_hops, []).append(peer)
        self.why_not = "" if known or not given else UNKNOWN
        self._slots = {}
        self._segments = {}
        self._views = []
        if not known:
            given = {}
        nodes = list(nodes) if given else ()
        for hops, selecting in given.items():
            behind = sorted(_behind(hops, selecting, nodes))
            free = [address for address in hops.addresses if address not in self._election.homes]
            self._slots[hops] = slots(behind, free)
            self._segments[hops] = self._segment(hops)
            self._views += _views(self._slots[hops])
            if not self._slots[hops]:
                lacking = "free address" if len(behind) >= FEWEST_NODES else "second Node with an InternalIP"
                self.why_not = (
                    f"next hops in {hops.network} are not used: there is no {lacking} in that network"
                )
        before = self._addresses
        self._addresses = frozenset(hop for found in self._slots.values() for hop in found.values())
        moved = set(before ^ self._addresses)
        for gone in before - self._addresses:
            moved |= self._election.remove_service(_USER + str(gone))
        elected = self._elect()
        return moved | elected

    def _elect(self) -> set[Address]:
        moved: set[Address] = set()
        for view, nodes in self._views:
            last = nodes.intersection(self._lacking.get(view.addresses[0].version, ()))
            # Among the nodes without a relay, still prefer those that advertise this next hop.
            weights = {
                **view.weights,
                **dict.fromkeys(last, -2),
                **dict.fromkeys(view.weights.keys() & last, -1),
            }
            moved |= self._election.set_service(replace(view, weights=weights))
        return moved

    def _segment(self, given: Given) -> HopSegment:
        nodes = {
            address.packed: name
            for address, names in self._election.homes.items()
            if address in given.network
            for name in sorted(names)
            if name in self._slots[given]
        }
        return HopSegment(given.network.version, nodes)


class RelayedRoutes:
    """Tracks the Services whose routes may use a floating next hop only if its owner can relay packets.

    These are the BGP Services with spreading and externalTrafficPolicy Local.
    """

    def __init__(self, next_hops: NextHops, node: str) -> None:
        self.due = False
        """Whether a member's relay state has changed since the last call of `settle`."""
        self._next_hops = next_hops
        self._node = node
        self._reports: dict[str, RelayReport | None] = {}
        self._unreported: set[str] = set()
        """The members that advertise no relay state, because they run MetalLB."""
        self._without_relay: dict[int, set[str]] = {4: set(), 6: set()}
        self._services: dict[int, set[str]] = {4: set(), 6: set()}
        self._reached: dict[int, bool] = {}
        """For each IP version, whether the owners of this node's floating next hops can relay packets to this node."""

    def set_reports(self, reports: RelayReports, changed: Iterable[str] | None = None) -> None:
        """Set the relay state that each member advertises. If `changed` is given, only those members are read."""
        for name in self._reports.keys() | reports.keys() if changed is None else changed:
            present = name in reports
            report = reports.get(name)
            if (present, report) == (name in self._reports, self._reports.get(name)):
                continue
            self.due |= bool(self._next_hops.addresses)
            if present:
                self._reports[name] = report
            else:
                del self._reports[name]
            if present and report is None:
                self._unreported.add(name)
            else:
                self._unreported.discard(name)
            for version, names in self._without_relay.items():
                if present and not relays(reports, name, version):
                    names.add(name)
                else:
                    names.discard(name)

    def set_service(self, key: str, versions: Collection[int]) -> None:
        """Set the IP versions in which a Service's BGP routes depend on the relay. Empty removes the Service."""
        for version, keys in self._services.items():
            if version in versions:
                keys.add(key)
            else:
                keys.discard(key)

    def settle(self) -> tuple[set[Address], list[str]]:
        """Re-elect the owners of the floating next hops from the members' relay states.

        Return the next hops whose owner changed, and the Services whose routes gain or lose a floating next hop.
        """
        self.due = False
        needed = [version for version, keys in self._services.items() if keys]
        # All speakers must compute the same ranking, so relay states count only if every member advertises one.
        ranked = needed if self._next_hops.addresses and not self._unreported else ()
        lacking = {version: frozenset(names) for version in ranked if (names := self._without_relay[version])}
        moved = self._next_hops.set_reports(self._reports, lacking)
        before = self._reached
        self._reached = {
            version: not self._next_hops.why_not_relayed(self._node, version) for version in needed
        }
        changed = (
            version for version, reached in self._reached.items() if before.get(version, reached) != reached
        )
        return moved, [key for version in changed for key in sorted(self._services[version])]


def _behind(given: Given, peers: Iterable[Peer], nodes: Iterable[Node]) -> set[str]:
    """Return the nodes that have an InternalIP in the next hops' network, and that one of `peers` selects."""
    return {
        node.metadata.name
        for node in nodes
        if any(peer.selects(node.metadata.labels) for peer in peers)
        and any(_in(given, entry.address) for entry in node.status.addresses if entry.type == "InternalIP")
    }


def _in(given: Given, text: str) -> bool:
    try:
        return ip_address(text) in given.network
    except ValueError:
        return False


def _views(slots_: Mapping[str, Address]) -> Iterable[tuple[ServiceView, frozenset[str]]]:
    """Yield for each next hop a pseudo-Service for the election, and the nodes that may announce it."""
    scope = Scope(frozenset(slots_), Reason.NO_LOCAL_ENDPOINTS)
    endpoints = (EndpointView(None, ready=True, serving=True),)
    for hop in set(slots_.values()):
        weights = {node: 1 for node, own in slots_.items() if own == hop}
        yield (
            ServiceView(
                _USER + str(hop), (hop,), local=False, endpoints=endpoints, weights=weights, scope=scope
            ),
            scope.nodes,
        )
