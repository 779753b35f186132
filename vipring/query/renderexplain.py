"""What `vipring explain` prints of each address."""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime

from rich.console import Console

from speaker.status import RouteStatus, SpeakerStatus, VipStatus
from vipring.health.announcements import Announcement, Routing
from vipring.health.wording.explanation import owner_lines, ranking, why, without_route
from vipring.query.rendermembers import outsiders
from vipring.tables import print_table, say, table


def explain(
    console: Console,
    service: str,
    status: SpeakerStatus,
    vips: list[VipStatus],
    announcements: Mapping[str, Announcement],
    now: datetime | None = None,
) -> None:
    """Print each layer 2 address of a Service, with its owner's state and each node's rank or reason for exclusion.

    `now` is the time of a status that was saved earlier.
    """
    for vip in vips:
        if service in vip.services:
            _vip(console, vip, status, announcements[vip.address])
    outsiders(console, status, now or datetime.now(UTC))


def show_route(
    console: Console,
    route: RouteStatus,
    node: str,
    known: Routing | None = None,
    foreign: Collection[str] = (),
) -> None:
    """Print one address that is announced by BGP.

    The lines say which nodes announce it, what `node` sends its peers, and why other nodes send nothing.
    `foreign` nodes run MetalLB's speaker.
    """
    count = f"{len(route.nodes)} nodes" if len(route.nodes) != 1 else "1 node"
    unknown = known.unknown if known is not None else ()
    nobody = "none of the nodes that answered" if unknown else "no node"
    names = f"{count}: {', '.join(route.nodes)}" if route.nodes else nobody
    say(console, f"{route.address}  by BGP from {names}", "bold")
    if backups := [name for name in route.backups if name in route.nodes]:
        say(
            console,
            f"  only as a backup from {', '.join(backups)}: cordoned, so routers prefer the other nodes",
        )
    rows = table("  PEER", "PREFIX", "NEXT HOP", "WHY NOT")
    for advertised in route.routes:
        rows.add_row(
            f"  {advertised.peer}", advertised.prefix, advertised.next_hop or "-", advertised.why or "-"
        )
    if route.routes:
        say(console, f"  {node} advertises to its peers:")
        print_table(console, rows)
    excluded(console, without_route(route, known, foreign))


def _vip(console: Console, vip: VipStatus, status: SpeakerStatus, known: Announcement) -> None:
    say(console, f"{vip.address}  owner {vip.owner or 'nobody'}", "bold")
    for line in owner_lines(vip, status, known):
        say(console, f"  {line}")
    rows = table("  RANK", "NODE", "WHY")
    for rank, node, reason in ranking(vip):
        rows.add_row(f"  {rank}", node, reason)
    print_table(console, rows)


def excluded(console: Console, nodes: Mapping[str, str]) -> None:
    """Print a table of the nodes that do not announce an address, with their reasons."""
    rows = table("  NODE", "WHY NOT")
    for node, reason in nodes.items():
        rows.add_row(f"  {node}", why(reason))
    if nodes:
        print_table(console, rows)
