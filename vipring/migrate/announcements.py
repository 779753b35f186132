"""What the speakers announce, by their metrics and status objects, and what is missing of it. Pure.

`vipring plan` says what vipring will announce. Before a move, all that is announced must be part of that plan.
After each node, all of the plan must be announced, except for what was already missing.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from ipaddress import ip_network
from typing import Final, NamedTuple

from typing_extensions import override

from _vipring_aliases import getattr_of
from cluster.text import few, shown
from speaker.decide.diagnosis import parse
from speaker.decide.protocols import BGP, LAYER2
from speaker.status import SpeakerStatus
from vipring.kube.objects import Tree
from vipring.plan.planner import PlanResult

__getattr__ = getattr_of(__name__)

SESSION: Final = "session"
ANNOUNCED_METRIC: Final = "metallb_speaker_announced"
SESSION_METRIC: Final = "metallb_bgp_session_up"
_SAMPLE: Final = re.compile(rf"^({ANNOUNCED_METRIC}|{SESSION_METRIC})\{{(.*)\}} (\S+)", re.MULTILINE)
"""The parser of prometheus_client is too slow for a line for each node and Service."""
_LABEL: Final = re.compile(r'(\w+)="([^"]*)"')


class Announcement(NamedTuple):
    """The addresses of a Service that a speaker reports. A status object names them all, and means at least one."""

    protocol: str
    service: str
    addresses: tuple[str, ...]


class SpeakerReport(NamedTuple):
    """What is known of one speaker. For the kinds in `complete`, what is not listed is known to be missing.

    `sessions` says whether any session with a router is up. Where only some are, `partial` has their number.
    """

    announced: frozenset[Announcement] = frozenset()
    sessions: Mapping[str, bool] = {}
    complete: frozenset[str] = frozenset()
    partial: Mapping[str, int] = {}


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


@dataclass(frozen=True)
class Baseline:
    """What must be there after each node.

    `lacking` was missing at the start. It is expected only of nodes that an earlier run of this move has replaced.
    `excused` may be missing. `services` names a Service for each address.
    Where only some of a node's sessions with a router were up, `partial` has their number.
    `vrfs` says in how many VRFs a node has a session with a router's address.
    """

    expected: frozenset[Item] = frozenset()
    lacking: frozenset[Item] = frozenset()
    excused: frozenset[Item] = frozenset()
    skipped_peers: frozenset[str] = frozenset()
    services: Mapping[str, str] = field(default_factory=dict)
    partial: Mapping[Item, int] = field(default_factory=dict)
    vrfs: Mapping[Item, int] = field(default_factory=dict)

    @cached_property
    def _by_node(self) -> dict[str, list[Item]]:
        found: dict[str, list[Item]] = {}
        for item in self.expected:
            found.setdefault(item.node, []).append(item)
        return found

    @cached_property
    def layer2(self) -> list[Item]:
        """The addresses that are expected on layer 2."""
        return [item for item in self.expected if item.kind == LAYER2]

    def excuses(self, node: str, router: str, up: int = 0) -> bool:
        """Whether a session with this router may be down while `up` others with it are established."""
        item = Item(SESSION, node, router)
        return router in self.skipped_peers or item in self.excused or 0 < self.partial.get(item, 0) <= up

    def fewest(self, session: Item) -> int:
        """The least number of established sessions with this router."""
        return self.partial.get(session) or self.vrfs.get(session, 1)

    def of_node(self, node: str) -> list[Item]:
        """What is expected of one node."""
        return sorted(self._by_node.get(node, ()))

    def unmet(self, reports: Mapping[str, SpeakerReport], replaced: Collection[str]) -> list[Item]:
        """What keeps the move from going on, sessions first. An address on layer 2 can suffer on any node."""
        due = {item for node in replaced for item in self._by_node.get(node, ())}
        due.update(item for item in self.layer2 if item not in self.lacking)
        fewer = {
            item
            for item, up in _partial(reports).items()
            if item in due and not self.excuses(item.node, item.name, up)
        }
        return sorted(fewer.union(missing(due, reports)), key=lambda item: (item.kind != SESSION, item))

    def following(self, planned: PlanResult) -> Baseline:
        """The same after Services and their Pods have come, gone or moved. It only shrinks: call it on the original."""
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
    reports: Mapping[str, SpeakerReport],
    *,
    replaced: Collection[str] = (),
    skipped_nodes: Collection[str] = (),
    skipped_peers: Collection[str] = (),
    skipped_addresses: Collection[str] = (),
) -> Baseline:
    """What a move must keep. `replaced` are the nodes that an earlier run of it has replaced.

    Nothing excuses them. They may also have silenced an address on layer 2 of any other node.
    """
    wanted = {
        item
        for item in _planned(planned)
        if item.node not in skipped_nodes
        and (
            item.name not in skipped_peers if item.kind == SESSION else _prefix(item) not in skipped_addresses
        )
    }
    lacking = frozenset(
        item
        for item in missing(wanted, reports)
        if item.kind != LAYER2 or not replaced or item.node in replaced
    )
    # A node that announces nothing is not in the plan, but it has sessions.
    down = (
        Item(SESSION, node, router)
        for node, report in reports.items()
        for router, up in report.sessions.items()
        if not up and node not in skipped_nodes and router not in skipped_peers
    )
    excused = frozenset(item for item in lacking.union(down) if item.node not in replaced)
    partial = {item: up for item, up in _partial(reports).items() if item.node not in replaced}
    services = {address: key for key, each in planned.allocations.items() for address in each.ips}
    baseline = Baseline(
        frozenset(), lacking, excused, frozenset(skipped_peers), services, partial, _vrfs(planned)
    )
    # A route that goes only to routers without a session is not announced.
    sent = {item for item, router in _routes(planned) if not baseline.excuses(item.node, router)}
    expected = frozenset(item for item in wanted - excused if item.kind != BGP or item in sent)
    return replace(baseline, expected=expected, lacking=frozenset(lacking & (expected | excused)))


def missing(items: Iterable[Item], reports: Mapping[str, SpeakerReport]) -> Iterator[Item]:
    """Those that are known to be missing."""

    def addresses(protocol: str, *among: SpeakerReport) -> Iterator[str]:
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
    reports: Mapping[str, SpeakerReport],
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


def routers_down(baseline: Baseline, reports: Mapping[str, SpeakerReport]) -> tuple[list[str], list[str]]:
    """Refusals for routers that no node reaches, and notes on those that only some do.

    A router that is down cannot show whether it accepts the new speakers.
    """
    nodes: dict[str, list[str]] = {}
    for item in sorted(baseline.excused):
        if item.kind == SESSION:
            nodes.setdefault(item.name, []).append(item.node)
    reached = {router for report in reports.values() for router, up in report.sessions.items() if up}
    unreached = {item.name for item in baseline.lacking & baseline.excused} - reached
    return (
        [
            f"no node has a BGP session with {each} today. {_skip_peer(each)}"
            for each in nodes
            if each in unreached
        ],
        [
            f"the BGP session with {each} is down today on {few(nodes[each])}, so the move does not wait for it there"
            for each in nodes
            if each not in unreached
        ],
    )


def excused_notes(baseline: Baseline) -> Iterator[str]:
    """Notes on what else the move does not wait for, beside those of `routers_down`."""
    for kind, how in ((LAYER2, "on layer 2"), (BGP, "by BGP")):
        if items := [item for item in baseline.excused if item.kind == kind]:
            names, nodes = sorted({each.name for each in items}), sorted({each.node for each in items})
            yield f"not announced {how} today, so the move does not wait for it: {few(names)} on {few(nodes)}"
    for router in sorted({item.name for item in baseline.partial} - baseline.skipped_peers):
        nodes = sorted(item.node for item in baseline.partial if item.name == router)
        yield (
            f"some BGP sessions with {router} are down today on {few(nodes)}, "
            "so the move waits there only for as many as are up"
        )


def sessions_down(status: SpeakerStatus, node: str, baseline: Baseline) -> str:
    """The sessions that a speaker of vipring lacks, each with its last error; else empty."""
    up = Counter(router_of(peer.peer) for peer in status.peers if peer.state == "established")
    down = [
        peer
        for peer in status.peers
        if peer.state != "established" and not baseline.excuses(node, to := router_of(peer.peer), up[to])
    ]
    if not down:
        return ""
    errors = "; ".join(f"{each.peer} ({shown(each.error or each.state, 500)})" for each in down)
    return f"{node} has no BGP session with {errors}. {_skip_peer(router_of(down[0].peer))}"


def from_metrics(text: str, *, ours: bool) -> SpeakerReport | None:
    """What a speaker's metrics say; None where they are not a speaker's. In FRR mode another page has the sessions."""
    if "metallb_" not in text:
        return None
    announced, states = set(), dict[str, list[bool]]()
    try:
        for name, inside, value in _SAMPLE.findall(text):
            labels = dict(_LABEL.findall(inside))
            if name == SESSION_METRIC:
                states.setdefault(router_of(labels["peer"]), []).append(bool(float(value)))
            elif float(value):
                announced.add(Announcement(labels["protocol"], labels["service"], (_normal(labels["ip"]),)))
    except (ValueError, KeyError):
        return None
    return SpeakerReport(
        frozenset(announced),
        {router: any(ups) for router, ups in states.items()},
        frozenset({LAYER2, BGP, *[SESSION] * ours}),
        {router: sum(ups) for router, ups in states.items() if any(ups) and not all(ups)},
    )


def from_statuses(
    node: str,
    statuses: Mapping[str, Collection[Tree]],
    addresses: Mapping[str, Collection[str]],
    terms: StatusTerms,
    *,
    ours: bool,
) -> SpeakerReport:
    """What a speaker's `statuses` say, given by protocol. Only those of vipring show that a session is down."""
    announced = set()
    for protocol, found in statuses.items():
        keys = (f"{each.get('serviceNamespace')}/{each.get('serviceName')}" for each in found)
        announced |= {Announcement(protocol, key, tuple(sorted(addresses.get(key, ())))) for key in keys}
    up = {terms.routers.get(name) for each in statuses.get(BGP, ()) for name in each.get("peers") or ()}
    sessions = {each: each in up for each in terms.routed.get(node, ()) if ours and BGP in statuses}
    sessions |= dict.fromkeys(filter(None, up), True)
    return SpeakerReport(
        frozenset(announced), sessions, frozenset(each for each in statuses if ours or each in terms.reliable)
    )


def routed(planned: PlanResult) -> dict[str, set[str]]:
    """The routers that get routes, by node."""
    found: dict[str, set[str]] = {}
    for item, router in _routes(planned):
        found.setdefault(item.node, set()).add(router)
    return found


def router_of(place: str) -> str:
    """The address or interface in `HOST:PORT`, `[HOST]:PORT` or `HOST:PORT@VRF`. ` from SOURCE` may follow."""
    host = place.partition(" ")[0].partition("@")[0]
    return _normal((host.rpartition(":")[0] or host).strip("[]"))


def router_named(name: str) -> str:
    """The same for a name that may lack the port, as in a plan or a BGPPeer."""
    return _normal(name) if parse(name) else router_of(name)


def _partial(reports: Mapping[str, SpeakerReport]) -> dict[Item, int]:
    return {
        Item(SESSION, node, router): up
        for node, each in reports.items()
        for router, up in each.partial.items()
    }


def _vrfs(planned: PlanResult) -> Counter[Item]:
    """FRR has one session with an address in each VRF, whatever the BGPPeers' ports and sources."""
    found = {
        (Item(SESSION, node, router_named(name)), name.partition(" ")[0].partition("@")[2])
        for node, peers in planned.routes.items()
        for name in peers
    }
    return Counter(item for item, _ in found)


@lru_cache(maxsize=1 << 16)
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
        self._texts = set(texts)

    @cached_property
    def _sorted(self) -> list[tuple[int, int]]:
        return sorted((each.version, int(each)) for each in map(parse, self._texts) if each)

    def any_in(self, prefix: str) -> bool:
        if prefix.partition("/")[0] in self._texts:
            return True
        network = ip_network(prefix)
        at = bisect_left(self._sorted, (network.version, int(network[0])))
        return at < len(self._sorted) and self._sorted[at] <= (network.version, int(network[-1]))
