"""`vipring peers`: every node's sessions with its routers; and what `vipring explain` says of routes."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

import msgspec
import typer
from rich.console import Console

from speaker.status import PeerStatus, RouteStatus, SpeakerStatus
from vipring import render
from vipring.source import SourceError, Where, fetch_statuses
from vipring.terminal import Json, Kubeconfig, Namespace, console, examples, fail, print_json, tell

ESTABLISHED: Final = "established"
EXAMPLES: Final = examples(
    "vipring peers",
    "vipring peers --node n1",
    "vipring peers --json | jq '.nodes[][] | select(.error != \"\")'",
)


class PeersDocument(msgspec.Struct):
    """What `vipring peers --json` prints: the sessions of each node that answered."""

    nodes: dict[str, tuple[PeerStatus, ...]]


def peers(
    url: str | None = typer.Option(
        None, "--url", metavar="URL", help="Ask this speaker alone, e.g. http://10.0.0.11:7472."
    ),
    kubeconfig: Kubeconfig = None,
    namespace: Namespace = "metallb-system",
    node: str | None = typer.Option(None, "--node", help="Ask the speaker of this node alone."),
    as_json: Json = False,
) -> None:
    """List the BGP sessions of all nodes: their state, since when, the last error, and how many routes the router was told.

    Exit 1 when a session is not established.
    """
    where = Where(url=url, kubeconfig=kubeconfig, namespace=namespace, node=node)
    try:
        statuses = fetch_statuses(where, tell=tell)
    except SourceError as error:
        fail(str(error))
    if as_json:
        print_json(PeersDocument({status.node: status.peers for status in statuses}))
    else:
        show_peers(console, statuses, datetime.now(UTC))
    if any(peer.state != ESTABLISHED for status in statuses for peer in status.peers):
        raise typer.Exit(1)


def show_peers(console: Console, statuses: list[SpeakerStatus], now: datetime) -> None:
    """One line a session."""
    if not any(status.peers for status in statuses):
        render.say(
            console, "no node has a BGP peer: the configuration has no peers, or none that selects a node"
        )
        return
    rows = render.table("NODE", "PEER", "AS", "STATE", "SINCE", "ROUTES", "BFD", "LAST ERROR")
    for status in statuses:
        for peer in status.peers:
            routes = f"{peer.routes} (and {peer.untold} it cannot take)" if peer.untold else str(peer.routes)
            since = render.age(peer.since, now)
            error = "" if peer.state == ESTABLISHED else peer.error
            render.add_row(
                rows,
                status.node,
                peer.peer,
                str(peer.peer_asn or "-"),
                peer.state,
                since,
                routes,
                peer.bfd or "-",
                error or "-",
            )
    render.print_table(console, rows)


def show_route(console: Console, route: RouteStatus, node: str) -> None:
    """One address that is announced by BGP: by whom, and what this node tells its routers."""
    count = f"{len(route.nodes)} nodes" if len(route.nodes) != 1 else "1 node"
    render.say(console, f"{route.address}  by BGP from {count}: {', '.join(route.nodes) or 'none'}", "bold")
    rows = render.table("  PEER", "PREFIX", "NEXT HOP", "WHY NOT")
    for told in route.routes:
        render.add_row(rows, f"  {told.peer}", told.prefix, told.next_hop or "-", told.why or "-")
    if route.routes:
        render.say(console, f"  {node} tells its peers:")
        render.print_table(console, rows)
    elif node in route.nodes:
        render.say(
            console, f"  {node} has no peer to tell it to (node-selectors of the configuration's peers)"
        )
    render.excluded(console, route.excluded)
