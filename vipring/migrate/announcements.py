"""What the speakers announce, by their metrics and status objects, and what is missing of it. Pure.

`vipring plan` says what vipring will announce. Before a move, all that is announced must be part of that plan.
After each node, all of the plan must be announced, except for what was already missing.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import ip_network
from typing import Final, NamedTuple

from prometheus_client.parser import text_string_to_metric_families
from typing_extensions import override

from cluster.text import few, shown
from speaker.decide import BGP, LAYER2
from speaker.diagnosis import parse
from speaker.status import SpeakerStatus
from vipring.migrate.objects import Tree
from vipring.plan import PlanResult

SESSION: Final = "session"
ANNOUNCED_METRIC: Final = "metallb_speaker_announced"
SESSION_METRIC: Final = "metallb_bgp_session_up"


class Announcement(NamedTuple):
    """The addresses of a Service that a speaker reports. A status object names them all, and means at least one."""

    protocol: str
    service: str
    addresses: tuple[str, ...]


class Report(NamedTuple):
    """What is known of one speaker. For the kinds in `complete`, what is not listed is known to be missing."""

    announced: frozenset[Announcement] = frozenset()
    sessions: Mapping[str, bool] = {}
    complete: frozenset[str] = frozenset()


class StatusTerms(NamedTuple):
    """What it takes to read status objects.

    `reliable` are the protocols for which MetalLB keeps them complete. `routers` are those of the BGPPeers, by name.
    `routed` are the routers that get routes, by node: status objects show no other session.
    """

    reliable: Collection[str] = ()
    routers: Mapping[str, str] = {}
    routed: Mapping[str, Collection[str]] = {}


class Item(NamedTuple):
    """One thing that a node provides: a SESSION with a router, a prefix by BGP, or an address on LAYER2."""

    kind: str
    node: str
    name: str

    @override
    def __str__(self) -> str:
        if self.kind == SESSION:
            return f"{self.node} has no BGP session with {self.name}"
        if self.kind == BGP:
            return f"{self.node} does not announce {self.name} by BGP"
        return f"nobody announces {self.name} on layer 2, where {self.node} should"


@dataclass(frozen=True, slots=True)
class Baseline:
    """What must be there after each node.

    `lacking` was missing at the start. It is expected only of nodes that an earlier run of this move has replaced.
    `excused` are the sessions that may be down. `services` names a Service for each address.
    """

    expected: frozenset[Item] = frozenset()
    lacking: frozenset[Item] = frozenset()
    excused: frozenset[Item] = frozenset()
    skipped_peers: frozenset[str] = frozenset()
    services: Mapping[str, str] = field(default_factory=dict)

    def excuses(self, node: str, router: str) -> bool:
        """Whether this session may be down."""
        return router in self.skipped_peers or Item(SESSION, node, router) in self.excused

    def of_node(self, node: str) -> list[Item]:
        """What is expected of one node."""
        return sorted(item for item in self.expected if item.node == node)

    def unmet(self, reports: Mapping[str, Report], replaced: Collection[str]) -> list[Item]:
        """What keeps the move from going on, sessions first. An address on layer 2 can suffer on any node."""
        due = (
            item
            for item in self.expected
            if item.node in replaced or (item.kind == LAYER2 and item not in self.lacking)
        )
        return sorted(missing(due, reports), key=lambda item: (item.kind != SESSION, item))

    def following(self, planned: PlanResult) -> Baseline:
        """The same after Services and their Pods have come, gone or moved."""
        if planned.refused:
            return self
        now = set(_planned(planned))
        nodes = {(item.kind, item.name): item.node for item in now}
        serving = _Addresses(
            address
            for each in planned.allocations.values()
            if each.problem != "noReadyEndpoint"
            for address in each.ips
        )
        expected = set()
        for item in self.expected:
            other = nodes.get((item.kind, item.name))
            if item in now or item.kind == SESSION or (other is None and serving.any_in(item.name)):
                expected.add(item)
            elif other is not None and item.kind == LAYER2:
                expected.add(item._replace(node=other))
        return replace(self, expected=frozenset(expected))

    def explained(self, item: Item) -> str:
        """A missing item in one line, with the way out."""
        if item.kind == SESSION:
            return f"{item}. {_skip_peer(item.name)}"
        service = self.services.get(item.name.partition("/")[0], "NAMESPACE/SERVICE")
        return f"{item}: see `vipring explain {service}`. --skip-address {item.name} goes on without it"


def baseline_of(
    planned: PlanResult,
    reports: Mapping[str, Report],
    *,
    replaced: Collection[str] = (),
    skipped_nodes: Collection[str] = (),
    skipped_peers: Collection[str] = (),
    skipped_addresses: Collection[str] = (),
) -> Baseline:
    """What a move must keep. `replaced` are the nodes that an earlier run of it has replaced: nothing excuses them."""
    wanted = {
        item
        for item in _planned(planned)
        if item.node not in skipped_nodes
        and (
            item.name not in skipped_peers if item.kind == SESSION else _prefix(item) not in skipped_addresses
        )
    }
    lacking = frozenset(missing(wanted, reports))
    excused = frozenset(item for item in lacking if item.node not in replaced)
    services = {address: key for key, each in planned.allocations.items() for address in each.ips}
    baseline = Baseline(frozenset(), lacking, excused, frozenset(skipped_peers), services)
    # A route that goes only to routers without a session is not announced.
    sent = {item for item, router in _routes(planned) if not baseline.excuses(item.node, router)}
    expected = frozenset(item for item in wanted - excused if item.kind != BGP or item in sent)
    return replace(baseline, expected=expected, lacking=frozenset(lacking & (expected | excused)))


def missing(items: Iterable[Item], reports: Mapping[str, Report]) -> Iterator[Item]:
    """Those that are known to be missing."""

    def addresses(protocol: str, *among: Report) -> Iterator[str]:
        announced = (each for report in among for each in report.announced if each.protocol == protocol)
        return (address for each in announced for address in each.addresses)

    answered = set(addresses(LAYER2, *reports.values()))
    sent = {node: _Addresses(addresses(BGP, report)) for node, report in reports.items()}
    all_known = all(LAYER2 in report.complete for report in reports.values())
    for item in items:
        report = reports.get(item.node)
        if report is None:
            # The node has no speaker now, so another one must answer for its addresses.
            there = item.kind != LAYER2 or item.name in answered or not all_known
        elif item.kind == SESSION:
            there = report.sessions.get(item.name, SESSION not in report.complete)
        elif item.kind == BGP:
            there = BGP not in report.complete or sent[item.node].any_in(item.name)
        else:
            there = LAYER2 not in report.complete or item.name in answered
        if not there:
            yield item


def unplanned(
    planned: PlanResult,
    reports: Mapping[str, Report],
    skipped_peers: Collection[str] = (),
    skipped_addresses: Collection[str] = (),
) -> Iterator[str]:
    """What is announced today, and would not be by vipring."""
    items = set(_planned(planned))
    kept = {
        protocol: {_prefix(item) for item in items if item.kind == protocol} for protocol in (LAYER2, BGP)
    }
    lengths = {int(prefix.partition("/")[2]) for prefix in kept[BGP]} | {32, 128}
    routers = [parse(name) for name in {item.name for item in items if item.kind == SESSION}]
    for each in sorted({each for report in reports.values() for each in report.announced}):
        allocation = planned.allocations.get(each.service)
        if allocation is None or allocation.pool is None:
            continue
        addresses = [
            address for text in each.addresses if text in allocation.ips and (address := parse(text))
        ]
        if each.protocol == BGP:
            # MetalLB also reports an address that no router gets, for lack of a session of its family.
            addresses = [
                one for one in addresses if any(not to or to.version == one.version for to in routers)
            ]
        around = {
            str(ip_network((address, length), strict=False))
            for address in addresses
            for length in lengths
            if length <= address.max_prefixlen
        }
        if (
            addresses
            and around.isdisjoint(kept.get(each.protocol, around))
            and around.isdisjoint(skipped_addresses)
        ):
            how, why = "by BGP" if each.protocol == BGP else "on layer 2", allocation.problem or "no node may"
            yield (
                f"Service {shown(each.service)}: {addresses[0]} is announced {how} today, and vipring would not announce it ({why}): "
                f"see `vipring plan --live`, or say --skip-address {addresses[0]}"
            )
    # A plan with peers leaves out the nodes that announce nothing.
    for node in sorted(node for node in reports if node in planned.routes or not planned.routes):
        for router, up in reports[node].sessions.items():
            address = parse(router)
            # FRR names an unnumbered peer by its link-local address, and the plan by its interface.
            numbered = address is not None and not address.is_link_local
            if up and numbered and router not in skipped_peers and Item(SESSION, node, router) not in items:
                yield (
                    f"{node} has a BGP session with {router} today, and vipring would have none: "
                    f"write a BGPPeer for it, or say --skip-peer {router}"
                )


def routers_down(baseline: Baseline, reports: Mapping[str, Report]) -> tuple[list[str], list[str]]:
    """Refusals for routers that no node reaches, and notes on those that only some do.

    A router that is down cannot show whether it accepts the new speakers.
    """
    nodes: dict[str, list[str]] = {}
    for item in sorted(baseline.excused):
        if item.kind == SESSION:
            nodes.setdefault(item.name, []).append(item.node)
    reached = {router for report in reports.values() for router, up in report.sessions.items() if up}
    return (
        [
            f"no node has a BGP session with {each} today. {_skip_peer(each)}"
            for each in nodes
            if each not in reached
        ],
        [
            f"the BGP session with {each} is down today on {few(nodes[each])}, so the move does not wait for it there"
            for each in nodes
            if each in reached
        ],
    )


def sessions_down(status: SpeakerStatus, node: str, baseline: Baseline) -> str:
    """The sessions that a speaker of vipring lacks, each with its last error; else empty."""
    down = [
        peer
        for peer in status.peers
        if peer.state != "established" and not baseline.excuses(node, router_of(peer.peer))
    ]
    if not down:
        return ""
    errors = "; ".join(f"{each.peer} ({shown(each.error or each.state, 500)})" for each in down)
    return f"{node} has no BGP session with {errors}. {_skip_peer(router_of(down[0].peer))}"


def from_metrics(text: str, *, ours: bool) -> Report | None:
    """What a speaker's metrics say; None where they are not a speaker's. In FRR mode another page has the sessions."""
    if "metallb_" not in text:
        return None
    lines = [line for line in text.splitlines() if line.startswith((ANNOUNCED_METRIC, SESSION_METRIC))]
    announced, sessions = set(), dict[str, bool]()
    try:
        samples = [each for one in text_string_to_metric_families("\n".join(lines)) for each in one.samples]
        for each in samples:
            if each.name == SESSION_METRIC:
                router = router_of(each.labels["peer"])
                sessions[router] = sessions.get(router, True) and bool(each.value)
            elif each.value:
                address = _normal(each.labels["ip"])
                announced.add(Announcement(each.labels["protocol"], each.labels["service"], (address,)))
    except (ValueError, KeyError):
        return None
    return Report(frozenset(announced), sessions, frozenset({LAYER2, BGP, *[SESSION] * ours}))


def from_statuses(
    node: str,
    statuses: Mapping[str, Collection[Tree]],
    addresses: Mapping[str, Collection[str]],
    terms: StatusTerms,
    *,
    ours: bool,
) -> Report:
    """What a speaker's `statuses` say, given by protocol. Only those of vipring show that a session is down."""
    announced = set()
    for protocol, found in statuses.items():
        keys = (f"{each.get('serviceNamespace')}/{each.get('serviceName')}" for each in found)
        announced |= {Announcement(protocol, key, tuple(sorted(addresses.get(key, ())))) for key in keys}
    up = {terms.routers.get(name) for each in statuses.get(BGP, ()) for name in each.get("peers") or ()}
    sessions = {each: each in up for each in terms.routed.get(node, ()) if ours and BGP in statuses}
    sessions |= dict.fromkeys(filter(None, up), True)
    return Report(
        frozenset(announced), sessions, frozenset(each for each in statuses if ours or each in terms.reliable)
    )


def routed(planned: PlanResult) -> dict[str, set[str]]:
    """The routers that get routes, by node."""
    found: dict[str, set[str]] = {}
    for item, router in _routes(planned):
        found.setdefault(item.node, set()).add(router)
    return found


def router_of(place: str) -> str:
    """The address or interface in `HOST:PORT`, `[HOST]:PORT` or `HOST:PORT@VRF`."""
    host = place.partition("@")[0]
    return _normal((host.rpartition(":")[0] or host).strip("[]"))


def router_named(name: str) -> str:
    """The same for a name that may lack the port, as in a plan or a BGPPeer."""
    return _normal(name) if parse(name) else router_of(name)


def _normal(host: str) -> str:
    return str(parse(host.partition("%")[0]) or host)


def _prefix(item: Item) -> str:
    return item.name if item.kind == BGP else str(ip_network(item.name))


def _skip_peer(router: str) -> str:
    return f"If that router is known to be down, say --skip-peer {router}"


def _routes(planned: PlanResult) -> Iterator[tuple[Item, str]]:
    """Each route with its router. One without a next hop is not sent, unless only the node knows its next hop."""
    for node, peers in planned.routes.items():
        for name, routes in peers.items():
            router, any_hop = router_named(name), any(route.next_hop for route in routes)
            yield from (
                (Item(BGP, node, each.prefix), router) for each in routes if each.next_hop or not any_hop
            )


def _planned(planned: PlanResult) -> Iterator[Item]:
    # Next hops have owners too, but no Service, and so no metric.
    given = {address for each in planned.allocations.values() for address in each.ips}
    yield from (
        Item(LAYER2, each.node, one) for one, each in planned.owners.items() if each.node and one in given
    )
    yield from (item for item, _ in _routes(planned))
    for node, peers in planned.routes.items():
        yield from (Item(SESSION, node, router_named(name)) for name in peers)


class _Addresses:
    """Tells in logarithmic time whether a prefix holds one of some addresses."""

    def __init__(self, texts: Iterable[str]) -> None:
        self._sorted = sorted((each.version, int(each)) for each in map(parse, texts) if each)

    def any_in(self, prefix: str) -> bool:
        network = ip_network(prefix)
        at = bisect_left(self._sorted, (network.version, int(network[0])))
        return at < len(self._sorted) and self._sorted[at] <= (network.version, int(network[-1]))
