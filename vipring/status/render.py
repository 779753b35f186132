"""The human-readable output of `vipring status`."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from typing import Final

from rich.console import Console

from vipring import tables
from vipring.health.checks.addresses import AddressRow
from vipring.health.overview import Overview, PeerRow, PoolRow, SpeakerRow
from vipring.health.render import show_finding, show_verdict
from vipring.health.wording.words import counted
from vipring.kube.scale import is_large

MOST: Final = 10
"""The most findings, and rows per table, that are shown without --all. Truncated tables list problems first."""
_PLANNED: Final = frozenset({"starting", "maintenance", "metallb", "moving", "notAsked"})
"""The states of table rows that are neither healthy nor faults.

In a large cluster these rows are sorted after the faults, so that the many starting speakers of a rolling update
cannot push a dead node out of a truncated table.
"""


def show(
    console: Console, known: Overview, advice: Callable[[str], str], *, everything: bool = False
) -> None:
    """Print the health summary, findings and tables.

    In a large cluster, the healthy rows of long tables are replaced by their count, unless `everything` (--all) is
    set.
    """
    most = None if everything else MOST
    summarise = is_large(len(known.speakers)) and not everything
    show_verdict(console, known.verdict, known.summary)
    for found in known.findings[:most]:
        show_finding(console, found, advice)
    _rest(console, [each.id for each in known.findings[MOST:] if most], "finding")
    if known.verdict == "unknown" and known.findings[0].severity == "error":
        return
    now = datetime.fromisoformat(known.taken[:19]).replace(tzinfo=UTC)

    def section[T](
        noun: str,
        headers: str,
        items: Sequence[T],
        cells: Callable[[T], Iterable[str]],
        state: Callable[[T], str],
        well: str,
    ) -> None:
        if not items:
            return
        count = most or len(items)
        if summarise and len(items) > tables.FEW:
            items = sorted(items, key=lambda each: (state(each) == well, state(each) in _PLANNED))
            count = min(count, sum(state(each) != well for each in items))
        elif len(items) > count:
            items = sorted(items, key=lambda each: state(each) == well)
        rows = tables.table(*headers.split())
        for each in items[:count]:
            rows.add_row(*(cell or "-" for cell in cells(each)))
        console.line()
        if count:
            tables.print_table(console, rows)
            _rest(console, [state(each) for each in items[count:]], noun)
        else:
            tables.say(console, f"{counted(len(items), noun)} ({well}); --all shows them")

    section(
        "speaker",
        "SPEAKER RING ADDRESSES RELAY VERSION AGE STATE",
        known.speakers,
        lambda each: _speaker(each, now),
        lambda each: each.state,
        "ready",
    )
    section(
        "controller",
        "CONTROLLER NODE STATE",
        known.controllers,
        lambda each: (each.pod, each.node, _because(each.state, each.reason)),
        lambda each: each.state,
        "standby",
    )
    section(
        "reporter",
        "REPORTER NODE STATE",
        known.reporters,
        lambda each: (each.pod, each.node, _because(each.state, each.reason)),
        lambda each: each.state,
        "ready",
    )
    section(
        "marked Pod",
        "MARKED-POD NODE",
        known.marked,
        lambda each: (each.pod, each.node),
        lambda each: f"on {each.node}",
        "",
    )
    section(
        "pool",
        "POOL USED SIZE SERVICES",
        known.pools,
        _pool,
        _pool_state,
        "not full",
    )
    section(
        "peer",
        "PEER AS ESTABLISHED ROUTES BFD",
        known.peers,
        _peer,
        lambda each: "up" if each.established == len(each.sessions) else "not up",
        "up",
    )
    section(
        "API address",
        "API-ADDRESS OWNER SERVERS",
        [known.api_address] if known.api_address else [],
        lambda each: (
            each.address,
            ",".join(each.owners),
            ",".join(one.node or one.address for one in each.servers),
        ),
        lambda _: "",
        "",
    )
    section(
        "address",
        "ADDRESS SERVICE PROTOCOL OWNER SUCCESSOR AGE STATE",
        known.addresses,
        lambda each: _address(each, now),
        lambda each: each.state,
        "announced",
    )


def _rest(console: Console, states: list[str], noun: str) -> None:
    if states:
        kinds = ", ".join(f"{count} {state}" for state, count in Counter(states).most_common())
        tables.footnote(console, f"and {counted(len(states), f'more {noun}')} ({kinds}); --all shows them")


def _because(state: str, reason: str) -> str:
    return f"{state}: {reason}" if reason else state


def _pool(row: PoolRow) -> Iterable[str]:
    used = ",".join(f"{family}:{usage.used}" for family, usage in row.families.items())
    size = ",".join(f"{family}:{_size(usage.capacity)}" for family, usage in row.families.items())
    return row.name, used or str(row.used), size or _size(row.capacity), str(row.services)


def _pool_state(row: PoolRow) -> str:
    has_full_family = any(usage.used >= usage.capacity > 0 for usage in row.families.values())
    return "full" if has_full_family or row.used >= row.capacity else "not full"


def _size(count: int) -> str:
    """Format a pool's size, in scientific notation for huge IPv6 pools."""
    return str(count) if count < 10**9 else f"{count:.1e}"


def _speaker(row: SpeakerRow, now: datetime) -> Iterable[str]:
    count = str(row.addresses) if row.since else ""
    carried = counted(row.connections, "open connection") if row.connections is not None else ""
    return (
        row.node,
        row.ring,
        count,
        row.relay,
        row.version,
        tables.age(row.since, now),
        _because(row.state, row.reason or carried),
    )


def _peer(row: PeerRow) -> Iterable[str]:
    watched = [each for each in row.sessions if each.bfd]
    bfd = f"{sum(each.bfd == 'up' for each in watched)}/{len(watched)}" if watched else ""
    routes = sum(each.routes for each in row.sessions)
    return row.peer, str(row.asn or ""), f"{row.established}/{len(row.sessions)}", str(routes), bfd


def _address(row: AddressRow, now: datetime) -> Iterable[str]:
    routers = ",".join(row.nodes) if row.node_count <= len(row.nodes) else counted(row.node_count, "node")
    services = row.services[0] + tables.more(len(row.services) - 1) if row.services else "(a next hop)"
    age = tables.age(row.since, now)
    return (
        row.address,
        services,
        row.protocol,
        row.owner or routers,
        row.successor or "",
        age,
        _because(row.state, row.reason),
    )
