"""What the reporter holds of each object. Every field has a bound, whatever the API server has stored. Pure.

The API server bounds names, uids, versions, times and the values of labels. Each `of` bounds the rest.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import ip_address
from typing import Final, Self

from cluster.address import is_special
from cluster.markedpods import MAX_PORTS
from cluster.objects import Object
from reporter import wire
from reporter.marks import RETURNED, Mark
from reporter.status import Spared

UNREADY: Final = 0
READY: Final = 1
TERMINATING: Final = 2
"""The states of an endpoint."""
_UID_LENGTH: Final = 36
_NAME_LENGTH: Final = 253
_BOOT_LENGTH: Final = 64
_NODE_ADDRESSES: Final = 256
MAX_GATES: Final = 64
"""With more readiness gates, only the kubelet removes a mark. Their check could exceed the admission policy's limit of cost."""
ANY_PORT: Final = 9
"""For a Service without TCP ports. A refused connection is an answer too."""


class Meta(Object, frozen=True):
    """The identity of any object."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""

    @classmethod
    def of(cls, meta: wire.Meta) -> Self:
        """Without labels and owners."""
        return cls(meta.name, meta.namespace, meta.uid, meta.resource_version)

    @property
    def key(self) -> str:
        """`namespace/name`, or the bare name of an object without a namespace."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class Node(Object, frozen=True):
    """`ready_since` is None unless Kubernetes calls it ready. `address` is where its speaker listens, or empty."""

    metadata: Meta
    ready_since: str | None
    address: str
    addresses: tuple[str, ...] = ()
    """All its IP addresses."""
    boot_id: str = ""

    @classmethod
    def of(cls, node: wire.Node) -> Self:
        """What is held of a Node."""
        return cls(
            metadata=Meta.of(node.metadata),
            ready_since=node.ready_since,
            address=node.address[:_NAME_LENGTH],
            addresses=_addresses(each.address for each in node.status.addresses[:_NODE_ADDRESSES]),
            boot_id=node.status.node_info.boot_id[:_BOOT_LENGTH],
        )


class Pod(Object, frozen=True):
    """A running Pod."""

    metadata: Meta = Meta()
    node: str = ""
    addresses: tuple[str, ...] = ()
    """Those that its kubelet reports, at most two. No probe goes to any other."""
    host_network: bool = False
    host_ports: tuple[int, ...] = ()
    """The node's TCP ports that its containers declare."""
    exempt: Spared | None = None
    """Why it is spared whatever its Services are."""
    ready: bool = False
    since: str = ""
    """When its condition `Ready` last changed."""
    containers_ready: bool = False
    gates_true: bool = True
    """The conditions of all its readiness gates are true. False for a Pod with more than MAX_GATES."""
    mark: Mark | None = None
    unmarked: bool = False
    """A reporter has removed its mark, and the kubelet has not reported since."""

    @classmethod
    def of(cls, pod: wire.Pod) -> Self:
        """What is held of a Pod."""
        ready = pod.status.condition()
        ports = (port for each in (*pod.spec.containers, *pod.spec.init_containers) for port in each.ports)
        return cls(
            metadata=Meta.of(pod.metadata),
            node=pod.spec.node_name,
            addresses=_addresses(each.ip for each in pod.status.pod_ips[:2]),
            host_network=pod.spec.host_network,
            host_ports=_ports(each.host_port for each in ports if each.protocol == "TCP"),
            exempt=_exempt(pod),
            ready=pod.ready,
            since=ready.last_transition_time or "",
            containers_ready=pod.status.condition("ContainersReady").status == "True",
            gates_true=_gates_true(pod),
            mark=pod.mark,
            unmarked=ready.reason == RETURNED,
        )


def _addresses(texts: Iterable[str]) -> tuple[str, ...]:
    """Each address once, and in one spelling, so that they can be compared as text."""
    return tuple(dict.fromkeys(filter(None, map(_address, texts))))


def _address(text: str) -> str:
    """Empty for a special address. No Pod has one, but the reporter itself or a cloud's metadata service may."""
    try:
        address = ip_address(text)
    except ValueError:
        return ""
    address = getattr(address, "ipv4_mapped", None) or address
    return "" if "%" in text or is_special(address) else str(address)


def _ports(numbers: Iterable[int | None]) -> tuple[int, ...]:
    """The first MAX_PORTS valid ones."""
    return tuple(dict.fromkeys(each for each in numbers if each and 0 < each < 2**16))[:MAX_PORTS]


def _gates_true(pod: wire.Pod) -> bool:
    gates = pod.spec.readiness_gates
    return len(gates) <= MAX_GATES and all(
        pod.status.condition(each.condition_type).status == "True" for each in gates
    )


def _exempt(pod: wire.Pod) -> Spared | None:
    """Operators of databases and storage act on readiness, and a DaemonSet's rollout deletes unready Pods first."""
    choice = pod.metadata.labels.choice
    if choice in ("true", "false"):
        return Spared.OPTED_OUT if choice == "false" else None
    spec = pod.spec
    host_paths = {volume.name for volume in spec.volumes if volume.host_path is not None}
    mounts = (mount for each in (*spec.containers, *spec.init_containers) for mount in each.volume_mounts)
    writes = any(mount.name in host_paths and not mount.read_only for mount in mounts)
    claims = any((each.persistent_volume_claim or each.ephemeral) is not None for each in spec.volumes)
    if writes or claims:
        return Spared.VOLUME
    owners = ((each.api_version, each.kind) for each in pod.metadata.owner_references if each.controller)
    return None if ("apps/v1", "ReplicaSet") in owners else Spared.NO_REPLICA_SET


class Slice(Object, frozen=True):
    """An EndpointSlice, with 38 bytes for each of its up to 1,000 endpoints.

    Whoever writes a slice chooses its endpoints' addresses and nodes. So those are not held, but read from the Pods.
    """

    metadata: Meta
    service: str
    """`namespace/name`."""
    address_type: str
    port: int
    """For probes."""
    uids: str
    """Of each endpoint's Pod, separated by blanks. One that no Pod can have is empty."""
    states: bytes
    ports: tuple[int, ...] = ()
    """Those for TCP."""

    @classmethod
    def of(cls, piece: wire.Slice) -> Self:
        """What is held of an EndpointSlice. Kubernetes checks neither its uids nor the range of its ports."""
        meta, endpoints = piece.metadata, piece.endpoints or ()
        ports = sorted(piece.ports or (), key=lambda each: each.protocol not in (None, "TCP"))
        uids = (each.target_ref.uid for each in endpoints)
        return cls(
            metadata=Meta.of(meta),
            service=f"{meta.namespace}/{meta.labels.service}",
            address_type=piece.address_type,
            port=next((each.port for each in ports if each.port and 0 < each.port < 2**16), ANY_PORT),
            uids=" ".join(
                uid if len(uid) <= _UID_LENGTH and uid.isascii() and " " not in uid else "" for uid in uids
            ),
            states=bytes(
                TERMINATING if each.conditions.terminating else READY if each.ready else UNREADY
                for each in endpoints
            ),
            ports=_ports(each.port for each in ports if each.protocol in (None, "TCP")),
        )

    @property
    def size(self) -> int:
        """The number of its endpoints."""
        return len(self.states)

    def endpoints(self) -> Iterator[tuple[str, int]]:
        """The uid and the state of each, in the slice's order."""
        return zip(self.uids.split(" "), self.states, strict=False)


class Service(Object, frozen=True):
    """A Service with publishNotReadyAddresses. Nothing is held of the others."""

    metadata: Meta

    @classmethod
    def of(cls, service: wire.Service) -> Self | None:
        """What is held of a Service."""
        return cls(Meta.of(service.metadata)) if service.spec.publish_not_ready_addresses else None


class ConfigMap(Object, frozen=True):
    """The ConfigMap of marked Pods. The API server bounds its data at 1 MiB."""

    metadata: Meta
    data: dict[str, str]

    @classmethod
    def of(cls, config_map: wire.ConfigMap) -> Self:
        """What is held of it."""
        return cls(Meta.of(config_map.metadata), config_map.data or {})
