"""Defines the nine `metallb.io` kinds, and the type of an unvalidated object of any of them."""

from dataclasses import dataclass
from typing import Annotated, Final, NamedTuple

import msgspec

from cluster.config.resources import specs, statuses
from cluster.objects import Object, ObjectMeta

GROUP: Final = "metallb.io"
BASIC_AUTH: Final = "kubernetes.io/basic-auth"


class DatedMeta(ObjectMeta, frozen=True):
    """Object metadata whose creation time is always a string, for ordering resources by age."""

    creation_timestamp: str = ""

    @property
    def age(self) -> tuple[bool, str, str]:
        """A sort key that puts the oldest object first.

        Objects read from a file have no creation time and sort last.
        """
        return not self.creation_timestamp, self.creation_timestamp, self.name


class Resource(Object, frozen=True):
    """A `metallb.io` object with an unvalidated `spec`, so that an invalid one still decodes and can be reported."""

    metadata: DatedMeta = DatedMeta()
    spec: dict[str, object] = msgspec.field(default_factory=dict)
    status: dict[str, object] = msgspec.field(default_factory=dict)


class Secret(Object, frozen=True):
    """A v1 Secret. `string_data` is set only if it was read from a manifest file."""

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
    """Describes one CRD. The last of `versions` is the storage version.

    `spec` is the Python type of the objects' spec, or None for a kind that has only a status.
    """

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
        """Return the API path that lists this kind in a namespace, or in all namespaces if none is given."""
        within = f"namespaces/{namespace}/" if namespace else ""
        return f"/apis/{self.api_version}/{within}{self.plural}"


_POOLS: Final = (
    Column("IPAddressPools", ".spec.ipAddressPools"),
    Column("IPAddressPool Selectors", ".spec.ipAddressPoolSelectors"),
)
_NODES: Final = Column("Node Selectors", ".spec.nodeSelectors", priority=10)
_AGE: Final = Column("Age", ".metadata.creationTimestamp", "date")
_VALID: Final = Column("Valid", '.status.conditions[?(@.type=="Valid")].status')
"""The last column of each kind that users write, so that MetalLB's columns keep their places."""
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
        _VALID,
    ),
)
L2_ADVERTISEMENT: Final = Kind(
    "L2Advertisement",
    "l2advertisements",
    specs.L2Spec,
    columns=(*_POOLS, Column("Interfaces", ".spec.interfaces"), _NODES, _VALID),
)
BGP_ADVERTISEMENT: Final = Kind(
    "BGPAdvertisement",
    "bgpadvertisements",
    Annotated[specs.BgpSpec, specs.BGP_RULES],
    columns=(*_POOLS, Column("Peers", ".spec.peers"), _NODES, _VALID),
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
        _VALID,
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
        _VALID,
    ),
)
COMMUNITY: Final = Kind("Community", "communities", specs.CommunitySpec, columns=(_AGE, _VALID))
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
        _AGE,
    ),
)

CONFIGURING: Final = (POOL, L2_ADVERTISEMENT, BGP_ADVERTISEMENT, PEER, BFD_PROFILE, COMMUNITY)
"""The kinds that users write as configuration, as opposed to the status kinds that vipring writes."""
KINDS: Final = {kind.name: kind for kind in (*CONFIGURING, L2_STATUS, BGP_STATUS, STATE)}
