"""What `vipring plan` prints."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final

from rich.console import Console

from speaker.bgp.plan import RoutePlan
from vipring.plan.planner import Allocation, Change, PlanResult
from vipring.tables import FEW, conclude, print_table, say, shares_line, some, table

_UNANNOUNCED: Final = {
    "noPeers": "not announced: no BGP peer gets its route",
    "noSession": "not announced: its BGP sessions are down",
    "noInterface": "not announced: its owner has none of the interfaces",
    "noReadyEndpoint": "not announced: no ready endpoint",
    "noCandidate": "not announced: no node is a candidate",
    "noMatchingAdvertisement": "not announced: no advertisement selects it",
    "ipNotAllowed": "not announced: in no pool",
}


def plan(console: Console, result: PlanResult, *, all_routes: bool = False) -> None:
    """Print a plan's allocations, owners, pools, warnings and errors. With an overlay, changes replace the tables.

    Routes are summarised by peer, unless `all_routes` is set.
    """
    if isinstance(result.changes, list):
        _changes(console, result.changes if all_routes else list(_by_peer(result.changes)), result)
    elif result.allocations:
        _allocations(console, result)
        if result.routes:
            (_routes if all_routes else _peers)(console, result)
        if result.shares:
            console.print()
            _shares(console, result.shares)
    else:
        say(console, "no Service of type LoadBalancer in the files")
    if result.pools and not isinstance(result.changes, list):
        console.print()
        _pools(console, result)
    conclude(console, result.remarks, result.errors)


def _by_peer(changes: Sequence[Change]) -> Iterator[Change]:
    """Yield the changes, and collapse many route changes for one BGP peer into a single entry."""
    routes: dict[tuple[str, str], list[Change]] = {}
    for each in changes:
        if each.what in ("route", "attributes"):
            routes.setdefault((each.what, each.of.partition(" to ")[2]), []).append(each)
        else:
            yield each
    for (what, peer), found in routes.items():
        if len(found) <= FEW:
            yield from found
            continue
        before = dict.fromkeys(node for each in found for node in each.before)
        after = dict.fromkeys(node for each in found for node in each.after)
        yield Change(what, f"{len(found)} routes to {peer}", list(before), list(after))


def _changes(console: Console, changes: Sequence[Change], result: PlanResult) -> None:
    rows = table("CHANGE", "OF", "BEFORE", "AFTER", "REASON")
    for each in changes:
        why = _reason(result.allocations[each.of]) if each.of in result.allocations else each.reason or "-"
        rows.add_row(each.what, each.of, some(each.before, ",") or "-", some(each.after, ",") or "-", why)
    if changes:
        print_table(console, rows)
    elif result.rejected:
        say(console, "this configuration would be refused")
    elif result.refused:
        say(console, "no address, owner or route would change until the invalid objects are corrected")
    else:
        say(console, "no address, owner or route would change")


def _shares(console: Console, shares: Mapping[str, Mapping[str, float]]) -> None:
    rows = table("SPREAD", "SHARES OF NEW CONNECTIONS")
    for address, each in shares.items():
        rows.add_row(address, shares_line(each))
    print_table(console, rows)


def _pools(console: Console, result: PlanResult) -> None:
    rows = table("POOL", "PROTOCOL", "AUTO-ASSIGN", "ADDRESSES", "IN USE", "RANGES")
    for pool in result.pools:
        automatic = "yes" if pool.auto_assign else "no"
        size = str(pool.capacity)
        used = str(pool.addresses)
        ranges = some(pool.ranges, ", ")
        if len(pool.families) > 1:
            size = " + ".join(str(family.capacity) for family in pool.families.values())
            used = " + ".join(str(family.addresses) for family in pool.families.values())
        rows.add_row(
            pool.name, ",".join(pool.protocols) or pool.protocol or "-", automatic, size, used, ranges
        )
    print_table(console, rows)


def _allocations(console: Console, result: PlanResult) -> None:
    rows = table("SERVICE", "ADDRESS", "POOL", "REASON")
    for key, allocation in sorted(result.allocations.items()):
        rows.add_row(key, ",".join(allocation.ips) or "-", allocation.pool or "-", _reason(allocation))
    print_table(console, rows)
    console.print()
    rows = table("ADDRESS", "OWNER", "NEXT", "EXCLUDED")
    for excluded, owners in groupby(result.owners.items(), key=lambda item: item[1].excluded):
        cell = _excluded(excluded)
        for address, owner in owners:
            rows.add_row(address, owner.node or "nobody", some(owner.ranking[1:], ",") or "-", cell)
    if result.owners or not result.routes:
        print_table(console, rows)
        if result.routes:
            console.print()


def _peers(console: Console, result: PlanResult) -> None:
    """One line for each peer: how many prefixes it gets, and from which nodes."""
    rows = table("PEER", "ROUTES", "FROM", "NEXT HOPS", "LOCAL PREF")
    for name, peer in (result.peers or {}).items():
        cells = (peer.nodes, [hop or "none" for hop in peer.next_hops], list(map(str, peer.localprefs)))
        rows.add_row(name, str(peer.routes), *(some(each, ",") or "-" for each in cells))
    print_table(console, rows)


def _routes(console: Console, result: PlanResult) -> None:
    """The routes by BGP: which nodes announce each to a peer, and with which next hops."""
    announcing: dict[tuple[str, str], dict[str, RoutePlan]] = {}
    for node, peers in result.routes.items():
        for peer, routes in peers.items():
            for route in routes:
                announcing.setdefault((route.prefix, peer), {})[node] = route
    internal = {name for name, peer in (result.peers or {}).items() if peer.localprefs}
    rows = table("ROUTE", "PEER", "FROM", "NEXT HOPS", "LOCAL PREF")
    for (prefix, peer), nodes in announcing.items():
        hops = dict.fromkeys(each.next_hop or "none" for each in nodes.values())
        preferences = dict.fromkeys(str(each.localpref) for each in nodes.values() if peer in internal)
        rows.add_row(prefix, peer, *(some(list(each), ",") or "-" for each in (nodes, hops, preferences)))
    print_table(console, rows)


def _reason(allocation: Allocation) -> str:
    """Return a Service's REASON cell: why its address is missing, lost or not announced."""
    lost = f"loses {', '.join(allocation.released)}" if allocation.released else ""
    if allocation.lost:
        lost = f"{lost}: {allocation.lost}" if lost else allocation.lost
    # Omit the reason code if the sentence in `lost` already explains the loss of the address.
    reason = (
        ""
        if allocation.lost and (allocation.ips or allocation.reason == allocation.lost)
        else allocation.reason
    )
    if reason == "invalidRequest":
        reason = "stays: the requested address is invalid"
    problem = _UNANNOUNCED.get(allocation.problem, allocation.problem) if allocation.problem else ""
    return "; ".join(word for word in (reason, lost, problem) if word) or "-"


def _excluded(excluded: Mapping[str, str]) -> str:
    """Format the nodes that cannot announce an address with their reasons. Many nodes are grouped by reason."""
    if len(excluded) <= FEW:
        return "  ".join(f"{node} {reason}" for node, reason in sorted(excluded.items())) or "-"
    by_reason: dict[str, list[str]] = {reason: [] for reason in dict.fromkeys(excluded.values())}
    for node, reason in excluded.items():
        by_reason[reason].append(node)
    return "  ".join(f"{some(nodes, ',')} {reason}" for reason, nodes in by_reason.items())
