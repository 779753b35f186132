"""The JSON document of `GET /status`, and the functions that fill it from the decisions."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Collection, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec

from cluster.address import Address
from speaker.decide.anycast import Alike
from speaker.decide.diagnosis import Diagnosis
from speaker.decide.queries import DecisionState

BRIEF: Final = "brief"
"""The view with only what no other speaker knows: the `vips` that this one owns or announces, and no `routes`. Of the
other members it has only those that are not alive."""
TABLE: Final = "table"
"""The brief view with all members, and a short row for each address and each unserved Service."""
ESTABLISHED: Final = "established"
"""The `state` of a BGP session that carries routes."""
RANKED: Final = 3
"""The nodes that these views name in a ranking, or for a route."""


class Unready(StrEnum):
    """Why a speaker is not ready. Of several reasons, the first in this order is shown."""

    LEAVING = "leaving"
    FIRST_LIST = "firstList"
    NO_CONFIG = "noConfig"
    NO_RING_PODS = "noRingPods"
    RING = "ring"
    SERVICE_PROXY = "serviceProxy"
    POD_NETWORK = "podNetwork"
    RESPONDER_ENDED = "responderEnded"
    NO_INTERFACE = "noInterface"
    LINK_CUT = "linkCut"
    KUBE_PROXY = "kubeProxy"
    RELAY_UNAVAILABLE = "relayUnavailable"
    RELAY = "relay"
    ROUTES_MISSING = "routesMissing"
    NO_SESSION = "noSession"


class BfdFault(StrEnum):
    """What BFD has to do with a BGP session's `error`."""

    NOT_UP = "notUp"
    """BGP is established, and the error says why BFD is not up."""
    ENDED_SESSION = "endedSession"
    """The last session ended because BFD went down, on either side."""


class MemberStatus(msgspec.Struct, frozen=True):
    """One member as this speaker sees it; `self` is true for itself, `version` empty for other software.

    `rtt_ms` is the round trip of the last probe from here, null before the first; `watchers` ask it ten times a second
    (docs/internals/ring.md); `last_event` as in the log lines, empty where none was seen; `lost` are the prefixes whose segments it has lost.
    """

    name: str
    address: str
    port: int
    state: str
    incarnation: int
    version: str
    since: str
    is_self: bool = msgspec.field(name="self", default=False)
    rtt_ms: float | None = None
    watchers: tuple[str, ...] = ()
    last_event: str = ""
    last_event_at: str = ""
    lost: tuple[str, ...] = ()


class OutsiderStatus(msgspec.Struct, frozen=True):
    """A speaker pod that runs, and that this speaker cannot talk to: `problem` says why, `since` since when."""

    node: str
    address: str
    problem: str
    since: str = ""


class DoubtStatus(msgspec.Struct, frozen=True):
    """A member that this speaker watches, and that has missed its heartbeats since `since`."""

    node: str
    since: str


class RingStatus(msgspec.Struct, frozen=True):
    """The ring. `enabled` is false where the flags of the ring are not all given.

    `outsiders` are the speakers that cannot be reached or hold another secret; `order` is that of the election (--order), and
    `order_reason` who asks for it. `alive` counts the members that are alive. `missing` are the nodes that have a speaker's
    Pod and are no live members.
    """

    encrypted: bool
    members: tuple[MemberStatus, ...] = ()
    enabled: bool = True
    outsiders: tuple[OutsiderStatus, ...] = ()
    order: str = ""
    order_reason: str = ""
    alive: int = 0
    missing: tuple[str, ...] = ()
    doubts: tuple[DoubtStatus, ...] = ()
    without_echoes: tuple[str, ...] = ()
    """The watched members that get only signed heartbeats, because ICMP echoes are lost or cannot be sent."""
    loss_percent: dict[str, int] = {}
    """The watched members whose signed heartbeats often get lost, each with the share of the last 30 s."""


class ClaimStatus(msgspec.Struct, frozen=True):
    """Where this speaker's claim for an address stands: `state` and `reason` as in docs/internals/claims.md, `holder` is the member
    that answers for it or is to take it over, empty for none.

    `since` is when the claim came into this state, `mac` who answered where it is conflicted, else empty.
    """

    state: str
    reason: str
    holder: str = ""
    since: str = ""
    mac: str = ""


class VipStatus(msgspec.Struct, frozen=True):
    """One address: who should own it, best candidates first, why the other nodes are none, and this speaker's own claim,
    null where it has none.

    `owner` is what was elected, since `since`; whether this speaker answers for the address, `announcing` says, which is
    never true while its claim does not allow it.
    """

    address: str
    services: tuple[str, ...]
    owner: str | None
    announcing: bool
    since: str
    ranking: tuple[str, ...] = ()
    excluded: dict[str, str] = {}
    interfaces: tuple[str, ...] = ()
    claim: ClaimStatus | None = None


class PeerRoute(msgspec.Struct, frozen=True):
    """How one router is told of one prefix. `next_hop` is null where it is not, and `why` says why."""

    peer: str
    prefix: str
    next_hop: str | None = None
    why: str = ""


class RouteStatus(msgspec.Struct, frozen=True):
    """One address that is announced by BGP: `nodes` are those that announce it, `excluded` says why the others do not.

    `backups` are the cordoned ones among `nodes`, whose routes routers use last. `announcing` and `routes` are of this speaker.
    """

    address: str
    services: tuple[str, ...]
    nodes: tuple[str, ...]
    announcing: bool
    excluded: dict[str, str] = {}
    routes: tuple[PeerRoute, ...] = ()
    backups: tuple[str, ...] = ()


class AddressStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """One address in the view `table`. `elected`: one node announces it on layer 2, namely `owner`, since `since`.

    `routed`: it is advertised by BGP. `node_count` nodes have a peer for it, and `nodes` are the first few of them.
    If there are more, `node_set` is the place of all of them in the document's `node_sets`.
    """

    address: str
    services: tuple[str, ...] = ()
    pool: str = ""
    elected: bool = False
    owner: str | None = None
    since: str = ""
    routed: bool = False
    nodes: tuple[str, ...] = ()
    node_count: int = 0
    node_set: int | None = None


class PeerStatus(msgspec.Struct, frozen=True):
    """One router, and this speaker's session with it: `state` as in RFC 4271, `error` why the last session or attempt ended.

    `routes` is how many prefixes the router was told, `untold` how many it cannot take. `local` is this node's address in the
    session, empty without one. `bfd` is the state of the BFD session, empty where none is configured.
    """

    peer: str
    my_asn: int
    peer_asn: int
    state: str
    since: str
    error: str = ""
    local: str = ""
    routes: int = 0
    untold: int = 0
    bfd: str = ""
    router: str = ""
    """`peer` without the source address that tells a node's sessions with one router apart."""
    bfd_fault: str = ""
    """A `BfdFault`, or empty."""


class ServiceDiagnosis(msgspec.Struct, frozen=True):
    """How far one service has come; only in answers to `/status?service=ns/name`.

    `notes` are sentences on what is unusual, whether it is announced or not. `missing_family` is IPv4 or IPv6 where it has one
    address and is to have one of each family.
    """

    service: str
    problem: str | None = None
    type: str = ""
    addresses: tuple[str, ...] = ()
    pools: tuple[str, ...] = ()
    ready_endpoints: int = 0
    endpoints: int = 0
    notes: tuple[str, ...] = ()
    missing_family: str | None = None


class ConfigStatus(msgspec.Struct, frozen=True):
    """The configuration. `stale`: what is written is not what is in force; `error` says why.

    `source` is configmap or resources, and `unused` a sentence on the other one where the cluster has both.
    """

    loaded: bool
    stale: bool
    error: str | None = None
    pools: tuple[str, ...] = ()
    source: str = "configmap"
    unused: str = ""
    bgp_only: bool = False
    """Only BGP objects are invalid, and all else is applied."""
    missing: bool | None = None
    """The error only says that there is no configuration. Null before 0.3.0."""


class ApiStatus(msgspec.Struct, frozen=True):
    """Whether the API server answers; everything goes on from the last state when it does not."""

    connected: bool
    error: str | None = None


class SegmentStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """An interface of a responder, with the node's `addresses` of that IP version, each with its prefix length.

    `heard` are the lowest few addresses from which other speakers send there.
    """

    interface: str
    addresses: tuple[str, ...] = ()
    heard: tuple[str, ...] = ()


class BlockedStatus(msgspec.Struct, frozen=True):
    """An interface that cuts off the clients of these `addresses`. `reason` is down, lost, rpFilter or noReturnPath.

    Unless it is `certain`, the clients may use another interface.
    """

    interface: str
    reason: str
    certain: bool
    addresses: tuple[str, ...]


class ResponderStatus(msgspec.Struct, frozen=True):
    """The process that answers ARP, or NDP; `pid` is 0 where there is none. `lease` is valid, expired, or none before the first table."""

    pid: int = 0
    interfaces: tuple[str, ...] = ()
    lease: str = "none"
    networks: tuple[str, ...] = ()
    """The subnets of its interfaces. Hosts there ask by ARP or NDP for their addresses, and use no router."""
    missing_interfaces: dict[str, tuple[str, ...]] = {}
    """For each owned address whose L2Advertisements name none of `interfaces`, those that they name."""
    kernel_answers: bool | None = None
    """The kernel answers ARP for the addresses on kube-ipvs0, as without strictARP. Null for NDP, and if unknown."""
    segments: tuple[SegmentStatus, ...] = ()
    """One for each of `interfaces`. Empty before 0.4.0."""
    blocked: tuple[BlockedStatus, ...] = ()


class RelayNeighbourStatus(msgspec.Struct, frozen=True):
    """A probed address of another Node. `state` is probing, proven, alive or silent. `interface` is empty behind a router.

    `watched`: the node is outside the ring, and its endpoints are avoided if it stops answering. Earlier releases do not say.
    """

    node: str
    address: str
    state: str
    interface: str = ""
    watched: bool | None = None


class RelayAddressStatus(msgspec.Struct, frozen=True):
    """One address. `groups` has its relay group on each interface, `avoided` the node of each avoided endpoint.

    `shares` has, for each interface on which this node spreads the address, each node's fraction of new connections.
    `not_spread` says why the relay does not spread a Service that asks for it.
    """

    address: str
    groups: dict[str, tuple[str, ...]] = {}
    avoided: dict[str, str] = {}
    shares: dict[str, dict[str, float]] = {}
    not_spread: str = ""
    by_way_of: dict[str, str] = {}
    """For each second network in `groups`, the interface that carries its relayed packets."""


class RelayPart(StrEnum):
    """What the relay does. docs/relay.md describes the parts."""

    SECOND_CHANCE = "secondChance"
    SECOND_CHOICE = "secondChoice"
    SPREADING = "spreading"


class RelayPartStatus(msgspec.Struct, frozen=True):
    """Whether a `RelayPart` works. If not, `reason` says why, and `reason_code` is its `Reason`."""

    on: bool
    reason: str = ""
    reason_code: str = ""


class ClientListStatus(msgspec.Struct, frozen=True):
    """One list of other nodes' clients, for an IP `version`. It is `full` also if it has refused a client that may still be there."""

    namespaces: tuple[str, ...]
    version: int
    clients: int
    size: int
    full: bool = False


class BudgetReason(StrEnum):
    """Why a node's client lists share a small budget. In both cases kube-proxy runs in nftables mode."""

    SLOW_VERSION = "KubeProxyReadsLists"
    UNKNOWN_VERSION = "KubeProxyVersionUnknown"


class RelayStatus(msgspec.Struct, frozen=True):
    """The relay. `mode` is the value of --relay; `state` is active, starting, off, or unavailable with a `reason`.

    `pid` is 0 without a process. `addresses` is filled only for `/status?service=ns/name`. `connections` counts the
    open TCP connections that this node carries, and is null outside maintenance.
    """

    mode: str
    state: str
    reason: str = ""
    pid: int = 0
    neighbours: tuple[RelayNeighbourStatus, ...] = ()
    addresses: tuple[RelayAddressStatus, ...] = ()
    connections: int | None = None
    reason_code: str = ""
    """The `Reason` (announcer/relay/messages.py) of `reason`."""
    tee_versions: tuple[int, ...] = ()
    """The IP versions that are relayed with the xtables target TEE, because the kernel lacks nft_dup."""
    parts: dict[str, RelayPartStatus] = {}
    """By `RelayPart`. Empty unless the state is `active`, and from earlier releases."""
    resets: RelayPartStatus | None = None
    """Whether connections to a dead node's API server and marked Pods are reset. Null without --reset-connections."""
    reset_limits: dict[str, str] = {}
    """Why some connections to a dead node get no reset, by `ResetLimit` (announcer/relay/messages.py)."""
    client_lists: tuple[ClientListStatus, ...] = ()
    client_list_budget: str = ""
    """The `BudgetReason`. Empty if the lists have their full size."""
    kube_proxy_version: str = ""
    """Empty if it is unknown. It is read only in nftables mode."""


class Gap(StrEnum):
    """Why a relay that runs cannot keep an address's connections."""

    NO_GROUP = "noGroup"
    """The interface that announces it is no known segment of clients, or no Node lists an address on any segment."""
    NO_NEIGHBOUR = "noNeighbour"
    """No other Node lists an address on the segment that would carry its packets."""
    PROOFS_FAIL = "proofsFail"
    """No neighbour there is proven, or the next owner is not, although they answer pings."""
    PATH_FILTERED = "pathFiltered"
    """The interface is a second network, and some nodes drop its clients' packets on the nodes' own segment."""


class UnprotectedStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """Addresses that this node announces on `interface`, and that have the same `Gap`. `nodes` fail its proofs.

    Without `addresses`, it stands for all addresses of the IP version that this node announces by BGP.
    """

    reason: str
    version: int
    interface: str = ""
    nodes: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    by_way_of: str = ""
    """For PATH_FILTERED, the interface of the nodes' own segment."""


class SpreadStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """Addresses that ask for spreading, and that this node treats alike. `announced`: it receives their packets.

    `shares` and `not_spread` are those of `RelayAddressStatus`. `unreached` are the nodes of its segments that should
    have a share, but fail its proofs.
    """

    addresses: tuple[str, ...]
    announced: bool = False
    shares: dict[str, dict[str, float]] = {}
    not_spread: str = ""
    unreached: tuple[str, ...] = ()


class WireStatus(NamedTuple):
    """What an announcer does with one address; `claim` is that of layer 2."""

    announcing: bool
    interfaces: tuple[str, ...] = ()
    claim: ClaimStatus | None = None
    routes: tuple[PeerRoute, ...] = ()


KUBE_PROXY: Final = "kubeProxy"
SERVICE_PROXY: Final = "serviceProxy"
POD_NETWORK: Final = "podNetwork"
KUBE_PROXY_LOST: Final = "kubeProxyLost"
BOOT_WAIT_S: Final = 120
"""The longest wait, from the first configuration. A node may never get a kube-proxy, and a NetworkPolicy may drop every probe.
With a lower value, a node with a slow network plugin announces addresses that it cannot serve."""


class WaitStatus(msgspec.Struct, frozen=True):
    """What a speaker waits for after a boot: KUBE_PROXY, SERVICE_PROXY, or POD_NETWORK with the `nodes` whose Pods have not answered.

    `keeps_addresses`: it cannot tell the ring which layer 2 addresses it leaves to others, so it leaves none.
    KUBE_PROXY_LOST can come at any time, and has no deadline. There, `keeps_addresses` means that no node can take over.
    """

    reason: str
    nodes: tuple[str, ...] = ()
    keeps_addresses: bool = False


class SpeakerStatus(msgspec.Struct, frozen=True):
    """The whole document. `maintenance`: the node is in maintenance, so it announces only what no other can.

    `vips` are the addresses for which one node is elected, `routes` those that every node announces that can. `responder` answers
    ARP and `ndp` NDP, which a speaker of the first release did not. `not_ready` is the text of /readyz, and `now` the speaker's
    clock. `last_move` is when it last saw an address come, go or change its owner.

    `view` is empty for the full document, else BRIEF or TABLE. Only `table` fills `addresses`, and
    `unserved` with the Services that have a problem.
    """

    node: str
    version: str
    since: str
    ready: bool
    ring: RingStatus
    vips: tuple[VipStatus, ...]
    config: ConfigStatus
    api: ApiStatus
    responder: ResponderStatus
    service: ServiceDiagnosis | None = None
    maintenance: bool = False
    peers: tuple[PeerStatus, ...] = ()
    routes: tuple[RouteStatus, ...] = ()
    ndp: ResponderStatus | None = None
    relay: RelayStatus | None = None
    not_ready: str = ""
    now: str = ""
    last_move: str = ""
    view: str = ""
    addresses: tuple[AddressStatus, ...] = ()
    unserved: tuple[ServiceDiagnosis, ...] = ()
    node_sets: tuple[tuple[str, ...], ...] = ()
    routed_versions: tuple[int, ...] | None = None
    """The IP versions whose routes an established session carries."""
    spread: tuple[SpreadStatus, ...] = ()
    wait: WaitStatus | None = None
    cordoned: bool = False
    """Only its cordon puts the node into maintenance."""
    not_ready_code: str = ""
    """The `Unready` of `not_ready`."""
    unprotected: tuple[UnprotectedStatus, ...] = ()
    past_limits: dict[str, tuple[str, ...]] = {}
    """In the view `table`: for each Service, every `Limit` that it is past."""


def route_status(address: Address, decider: DecisionState, wires: Sequence[WireStatus]) -> RouteStatus | None:
    """One address as it is announced everywhere, None for one that is not. `wires` as for `vip_status`."""
    nodes = decider.everywhere(address)
    if not nodes:
        return None
    return RouteStatus(
        address=str(address),
        services=decider.users(address),
        nodes=tuple(node for node, reason in nodes.items() if reason is None),
        announcing=any(wire.announcing and wire.routes for wire in wires),
        excluded={node: str(reason) for node, reason in nodes.items() if reason is not None},
        routes=tuple(route for wire in wires for route in wire.routes),
        backups=tuple(decider.backups(address, nodes)),
    )


def vip_status(
    address: Address,
    decider: DecisionState,
    wires: Sequence[WireStatus],
    wall: Callable[[float], str],
) -> VipStatus:
    """One address. `wires` are what the announcers do with it; `wall` turns monotonic seconds into RFC 3339."""
    ranking = decider.ranking(address)
    return VipStatus(
        address=str(address),
        services=decider.users(address),
        owner=decider.owner(address),
        announcing=any(wire.announcing for wire in wires if not wire.routes),
        since=wall(decider.since[address]),
        ranking=tuple(ranking.nodes),
        excluded={node: str(reason) for node, reason in sorted(ranking.excluded.items())},
        interfaces=tuple(name for wire in wires for name in wire.interfaces),
        claim=next((wire.claim for wire in wires if wire.claim is not None), None),
    )


def briefly(vip: VipStatus) -> VipStatus:
    """An address without what grows with the number of nodes."""
    return msgspec.structs.replace(vip, ranking=vip.ranking[:RANKED], excluded={})


def address_status(
    address: Address,
    decider: DecisionState,
    known: Alike,
    node_sets: dict[frozenset[str], int],
    wall: Callable[[float], str],
) -> AddressStatus:
    """One row of the view `table`. It costs no hash, however many nodes there are. `known` as for `announcing`.

    `node_sets` collects the large sets of nodes, each with its place.
    """
    pool, elected, routed = (
        decider.pool_of(address),
        decider.is_elected(address),
        decider.goes_everywhere(address),
    )
    nodes = decider.announcing(address, known) if routed else frozenset()
    return AddressStatus(
        address=str(address),
        services=decider.users(address),
        pool=pool.name if pool is not None else "",
        elected=elected,
        owner=decider.owner(address),
        since=wall(decider.since[address]) if address in decider.since else "",
        routed=routed,
        nodes=tuple(heapq.nsmallest(RANKED, nodes)),
        node_count=len(nodes),
        node_set=node_sets.setdefault(nodes, len(node_sets)) if len(nodes) > RANKED else None,
    )


def with_neighbours(
    spread: SpreadStatus, planned: Collection[str], node: str, relay: RelayStatus
) -> SpreadStatus:
    """Add what the relay's neighbours say about the `planned` nodes, which should have a share."""
    others = [each for each in relay.neighbours if each.node in planned and each.node != node]
    if not others:
        return spread
    if not any(each.interface for each in relay.neighbours):
        return msgspec.structs.replace(spread, not_spread="no other Node has an address on the same segment")
    version = ":" in spread.addresses[0]
    failing = (each for each in others if each.interface and each.state == "alive")
    unreached = sorted({each.node for each in failing if (":" in each.address) == version})
    return msgspec.structs.replace(spread, unreached=tuple(unreached))


def service_diagnosis(diagnosis: Diagnosis) -> ServiceDiagnosis:
    """The wire form of a diagnosis."""
    return ServiceDiagnosis(
        service=diagnosis.service,
        problem=diagnosis.problem,
        type=diagnosis.type,
        addresses=diagnosis.addresses,
        pools=diagnosis.pools,
        ready_endpoints=diagnosis.ready_endpoints,
        endpoints=diagnosis.endpoints,
        notes=diagnosis.notes,
        missing_family=diagnosis.missing_family,
    )


def sorted_members(members: Sequence[MemberStatus]) -> tuple[MemberStatus, ...]:
    """Members by name, the order in which people look for them."""
    return tuple(sorted(members, key=lambda member: member.name))
