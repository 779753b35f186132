"""The nine kinds of `metallb.io`, and an object of any of them as it comes from the API server."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final, NamedTuple

import msgspec

from cluster.config.resources import specs, statuses
from cluster.objects import Object, ObjectMeta

GROUP: Final = "metallb.io"
BASIC_AUTH: Final = "kubernetes.io/basic-auth"


class DatedMeta(ObjectMeta, frozen=True):
    """metadata with the time of creation, which thousands of Services have no use for."""

    creation_timestamp: str = ""

    @property
    def age(self) -> tuple[bool, str, str]:
        """Sorts the oldest first, and last what is still in a file."""
        return not self.creation_timestamp, self.creation_timestamp, self.name


class Resource(Object, frozen=True):
    """An object whose `spec` is not checked yet: one that breaks a rule must be refused, not passed over."""

    metadata: DatedMeta = DatedMeta()
    spec: dict[str, object] = msgspec.field(default_factory=dict)
    status: dict[str, object] = msgspec.field(default_factory=dict)


class Secret(Object, frozen=True):
    """A v1 Secret. Only files have `string_data`."""

    metadata: ObjectMeta = ObjectMeta()
    type: str = "Opaque"
    data: dict[str, bytes] | None = None
    string_data: dict[str, str] | None = None


class Column(NamedTuple):
    """A column of `kubectl get`; with a priority only `-o wide` shows it."""

    name: str
    path: str
    type: str = "string"
    priority: int = 0


@dataclass(frozen=True, slots=True, eq=False)
class Kind:
    """One CRD. `spec` is the type of that field, None where there is only a status. The last of `versions` is stored."""

    name: str
    plural: str
    spec: object
    status: type[msgspec.Struct] = statuses.Checked
    columns: tuple[Column, ...] = ()
    versions: tuple[str, ...] = ("v1beta1",)

    @property
    def api_version(self) -> str:
        """Group and version that vipring reads and writes."""
        return f"{GROUP}/{self.versions[-1]}"

    def path(self, namespace: str = "") -> str:
        """Where the API server lists the objects of a namespace, or of all."""
        within = f"namespaces/{namespace}/" if namespace else ""
        return f"/apis/{self.api_version}/{within}{self.plural}"


_POOLS: Final = (
    Column("IPAddressPools", ".spec.ipAddressPools"),
    Column("IPAddressPool Selectors", ".spec.ipAddressPoolSelectors"),
)
_NODES: Final = Column("Node Selectors", ".spec.nodeSelectors", priority=10)
_SERVICE: Final = (
    Column("Service Name", ".status.serviceName"),
    Column("Service Namespace", ".status.serviceNamespace"),
)

POOL: Final = Kind(
    "IPAddressPool",
    "ipaddresspools",
    specs.PoolSpec,
    statuses.PoolStatus,
    (
        Column("Auto Assign", ".spec.autoAssign", "boolean"),
        Column("Avoid Buggy IPs", ".spec.avoidBuggyIPs", "boolean"),
        Column("Addresses", ".spec.addresses"),
    ),
)
L2_ADVERTISEMENT: Final = Kind(
    "L2Advertisement",
    "l2advertisements",
    specs.L2Spec,
    columns=(*_POOLS, Column("Interfaces", ".spec.interfaces"), _NODES),
)
BGP_ADVERTISEMENT: Final = Kind(
    "BGPAdvertisement",
    "bgpadvertisements",
    Annotated[specs.BgpSpec, specs.BGP_RULES],
    columns=(*_POOLS, Column("Peers", ".spec.peers"), _NODES),
)
PEER: Final = Kind(
    "BGPPeer",
    "bgppeers",
    Annotated[specs.PeerSpec, specs.PEER_RULES],
    columns=(
        Column("Address", ".spec.peerAddress"),
        Column("ASN", ".spec.peerASN"),
        Column("BFD Profile", ".spec.bfdProfile"),
        Column("Multi Hops", ".spec.ebgpMultiHop"),
    ),
    versions=("v1beta1", "v1beta2"),
)
BFD_PROFILE: Final = Kind(
    "BFDProfile",
    "bfdprofiles",
    specs.BfdSpec,
    columns=(
        Column("Passive Mode", ".spec.passiveMode", "boolean"),
        Column("Transmit Interval", ".spec.transmitInterval", "integer"),
        Column("Receive Interval", ".spec.receiveInterval", "integer"),
        Column("Multiplier", ".spec.detectMultiplier", "integer"),
    ),
)
COMMUNITY: Final = Kind("Community", "communities", specs.CommunitySpec)
L2_STATUS: Final = Kind(
    "ServiceL2Status",
    "servicel2statuses",
    None,
    statuses.L2Status,
    (Column("Allocated Node", ".status.node"), *_SERVICE),
)
BGP_STATUS: Final = Kind(
    "ServiceBGPStatus",
    "servicebgpstatuses",
    None,
    statuses.BgpStatus,
    (Column("Node", ".status.node"), *_SERVICE),
)
STATE: Final = Kind(
    "ConfigurationState",
    "configurationstates",
    None,
    statuses.State,
    (
        Column("Result", ".status.result"),
        Column("ErrorSummary", ".status.errorSummary"),
        Column("Age", ".metadata.creationTimestamp", "date"),
    ),
)

CONFIGURING: Final = (POOL, L2_ADVERTISEMENT, BGP_ADVERTISEMENT, PEER, BFD_PROFILE, COMMUNITY)
"""The kinds that users write."""
KINDS: Final = {kind.name: kind for kind in (*CONFIGURING, L2_STATUS, BGP_STATUS, STATE)}
