"""What the election is told, as plain immutable values."""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import TypeAlias

Address: TypeAlias = IPv4Address | IPv6Address
Network: TypeAlias = IPv4Network | IPv6Network


@dataclasses.dataclass(frozen=True, slots=True)
class EndpointView:
    """One endpoint of a Service: the node it runs on (None if unknown) and its conditions.

    `ready`: takes traffic. `serving`: still answers although it may be terminating. `count`: the number of such
    endpoints on the node, for a spread Service under policy Local; else 1.
    """

    node: str | None
    ready: bool
    serving: bool
    count: int = 1


@dataclasses.dataclass(frozen=True, slots=True)
class ServiceView:
    """A Service with at least one address.

    `key` is `namespace/name`; `local` is externalTrafficPolicy Local; `weights` are the summed preference
    weights of nodes (0 where absent), used under Order.CURRENT only. `scope` is None where advertisements select every node.
    `routed` are the nodes that have a BGP peer for its routes; it is empty for layer 2. `spread`: the Service or its
    pool asks for spreading. `affinity`: it is spread, and has sessionAffinity ClientIP.
    """

    key: str
    addresses: tuple[Address, ...]
    local: bool
    endpoints: tuple[EndpointView, ...]
    weights: Mapping[str, int] = dataclasses.field(default_factory=dict)
    scope: Scope | None = None
    routed: frozenset[str] = frozenset()
    spread: bool = False
    affinity: bool = False


@dataclasses.dataclass(frozen=True, slots=True)
class NodeView:
    """A Kubernetes node: condition NetworkUnavailable, and label
    `node.kubernetes.io/exclude-from-external-load-balancers`.

    `maintenance`: its addresses are to move to other nodes. `addresses` are its own, which no other node may announce.
    `cordoned`: only its cordon puts it into maintenance.
    """

    name: str
    network_unavailable: bool = False
    excluded: bool = False
    maintenance: bool = False
    addresses: frozenset[Address] = frozenset()
    cordoned: bool = False


class Reason(enum.StrEnum):
    """Why a node does not announce an address; MetalLB's words where it has them."""

    NOT_OWNER = "notOwner"
    """A candidate, but another one ranks higher."""
    SPEAKER_NOT_ALIVE = "speakerNotAlive"
    """No live speaker of the ring runs there."""
    NODE_UNKNOWN = "nodeUnknown"
    """A member of the ring that is no Kubernetes node, such as a foreign agent (Order.CURRENT only)."""
    NODE_NETWORK_UNAVAILABLE = "nodeNetworkUnavailable"
    """The node's condition NetworkUnavailable is True (Order.CURRENT only)."""
    NODE_EXCLUDED = "nodeLabeledExcludeBalancers"
    """The node carries the exclude label (Order.CURRENT only)."""
    NODE_IN_MAINTENANCE = "nodeInMaintenance"
    """The node is in maintenance, and another one can announce the address."""
    SEGMENT_LOST = "segmentLost"
    """The node says that it has lost the segment to which the address belongs."""
    ADDRESS_OF_ANOTHER_NODE = "addressOfAnotherNode"
    """The address is another Node's own."""
    NO_READY_ENDPOINT = "noReadyEndpoint"
    """Endpoints exist where the rule looks for them (on the node, or anywhere), but none is usable."""
    NO_LOCAL_ENDPOINTS = "noLocalEndpoints"
    """The rule wants an endpoint on the node itself, and there is none."""
    NO_ENDPOINTS = "noEndpoints"
    """The Service has no endpoints at all."""
    NO_MATCHING_ADVERTISEMENT = "noMatchingAdvertisement"
    """No advertisement of the pool selects both the Service and the node."""
    SHARED_WITH_SELECTOR = "sharedIPWithServiceSelector"
    """Only from speakers of an earlier release: they announce no shared address that an L2Advertisement selects by labels."""
    CONFLICTING_ADVERTISEMENTS = "conflictingAdvertisements"
    """Two BGPAdvertisements select both the Service and the node, with different local preferences."""


@dataclasses.dataclass(frozen=True, slots=True)
class Scope:
    """The nodes that advertisements allow to announce a Service. `reason` is that of all others, but for those in `reasons`."""

    nodes: frozenset[str]
    reason: Reason
    reasons: Mapping[str, Reason] = dataclasses.field(default_factory=dict)

    def refusal(self, node: str) -> Reason | None:
        """Why a node is not allowed, None where it is."""
        return None if node in self.nodes else self.reasons.get(node, self.reason)


@dataclasses.dataclass(frozen=True, slots=True)
class Ranking:
    """Who would announce an address, best first, and why every other node would not.

    `nodes` and `excluded` together name every node exactly once; `owner` is the first of `nodes`.
    """

    address: Address
    owner: str | None
    nodes: tuple[str, ...]
    excluded: Mapping[str, Reason]

    def reason(self, node: str) -> Reason | None:
        """Why `node` does not announce the address; None for the owner. KeyError for an unknown node."""
        if node == self.owner:
            return None
        return Reason.NOT_OWNER if node in self.nodes else self.excluded[node]
