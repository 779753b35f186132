"""`vipring peers`: every node's sessions with its routers."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

import msgspec
import typer
from rich.console import Console

from cluster.text import few
from speaker.decide.diagnosis import why_nobody
from speaker.status import ESTABLISHED as ESTABLISHED  # noqa: PLC0414 - released under this name
from speaker.status import PeerStatus, ServiceDiagnosis, SpeakerStatus
from vipring import tables
from vipring.kube.client import SourceError, Where, fetch_status, survey
from vipring.kube.installation import locate
from vipring.query import findings
from vipring.query.renderexplain import show_route as show_route  # noqa: PLC0414 - released under this name
from vipring.terminal import Context, Json, Kubeconfig, Namespace, console, examples, fail, report, tell

EXAMPLES: Final = examples(
    "vipring peers",
    "vipring peers --node n1",
    "vipring peers --json | jq '.nodes[][] | select(.error != \"\")'",
)


class PeersDocument(msgspec.Struct, omit_defaults=True):
    """What `vipring peers --json` prints: the sessions of each node that answered, and why the others did not."""

    nodes: dict[str, tuple[PeerStatus, ...]]
    unanswered: dict[str, str] = {}
    errors: list[str] = []
    remarks: list[str] = []


def peers(
    url: str | None = typer.Option(
        None, "--url", metavar="URL", help="Ask this speaker alone, e.g. http://10.0.0.11:7472."
    ),
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    node: str | None = typer.Option(None, "--node", help="Ask the speaker of this node alone."),
    as_json: Json = False,
) -> None:
    """List the BGP sessions of all nodes: their state, since when, the last error, and how many routes the router was told.

    Exit 1 when a session is not established, or is missing because the configuration is refused or a speaker does not
    answer. Also when addresses need BGP and no router gets their routes.
    """
    try:
        where = locate(Where(url=url, kubeconfig=kubeconfig, context=context, node=node), namespace)
        heard, unanswered = survey(where, tell=tell)
    except SourceError as error:
        fail(str(error))
    statuses = list(heard.values())
    found = findings.of_peers(statuses, unanswered, _without_peer(where, statuses)).reworded(where.advice)
    sessions = {status.node: status.peers for status in statuses}
    report(
        PeersDocument(sessions, unanswered, found.errors, found.remarks),
        lambda: show_peers(console, statuses, datetime.now(UTC)),
        as_json=as_json,
        shown=set(findings.sessions_down(statuses)),
    )


def _without_peer(where: Where, statuses: list[SpeakerStatus]) -> str | None:
    """A Service with an address that needs BGP and has no peer. One speaker is asked, about a few addresses of each family."""
    one = replace(where, node=max(statuses, key=lambda status: status.ready).node)
    try:
        status = fetch_status(one, tell=tell)
        owned = {vip.address for vip in status.vips}
        # The first of each sort: a node also sends no route where it leaves the address to other nodes.
        unsent = {
            (":" in each.address, status.node in each.nodes): each
            for each in reversed(status.routes)
            if each.nodes and each.address not in owned and not any(route.next_hop for route in each.routes)
        }
        for key in dict.fromkeys(key for each in unsent.values() for key in each.services[:1]):
            diagnosis = fetch_status(one, service=key, tell=tell).service or ServiceDiagnosis(key)
            if diagnosis.problem == "noPeers":
                return key
            # Where its other address is announced, a note says it.
            if any(why_nobody("noPeers", 0) in note for note in diagnosis.notes):
                return f"one address of {key}"
    except SourceError as error:
        tell(f"{one.node}: {error}")
    return None


def show_peers(console: Console, statuses: list[SpeakerStatus], now: datetime) -> None:
    """One line a session."""
    if not any(status.peers for status in statuses):
        names = [status.node for status in statuses]
        refused = any(status.config.error for status in statuses)
        why = "" if refused else ": the configuration has no peers, or none that selects them"
        tables.say(console, f"no node has a BGP peer (asked: {few(names)}){why}")
        return
    rows = tables.table("NODE", "PEER", "AS", "STATE", "SINCE", "ROUTES", "BFD", "LAST ERROR")
    for status in statuses:
        for peer in status.peers:
            routes = f"{peer.routes} (and {peer.untold} it cannot take)" if peer.untold else str(peer.routes)
            since = tables.age(peer.since, now)
            error = "" if peer.state == ESTABLISHED else peer.error
            tables.add_row(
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
    tables.print_table(console, rows)
