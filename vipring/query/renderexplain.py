"""What `vipring explain` prints of each address."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Final

from rich.console import Console

from speaker.status import ClaimStatus, RouteStatus, SpeakerStatus, VipStatus
from vipring.health.announcements import Announcement, Routing, metallb_nodes
from vipring.query.rendermembers import clock, outsiders
from vipring.tables import add_row, print_table, say, table

_METALLB: Final = "MetalLB's speaker, which cannot be asked"
_UNKNOWN: Final = "unknown: its speaker was not asked, or did not answer"
_REASONS = {
    "notOwner": "another node ranks before it",
    "noReadyEndpoint": "no ready endpoint there",
    "noLocalEndpoints": "externalTrafficPolicy Local, and no endpoint there",
    "noEndpoints": "the Service has no endpoints",
    "nodeUnknown": "a member of the ring, but no Kubernetes node",
    "speakerNotAlive": "no live speaker there, or it may not own addresses now (its page /readyz says why)",
    "segmentLost": "no working link there to the segment of the address (its page /readyz says which)",
    "nodeNetworkUnavailable": "the node's network is not available",
    "nodeInMaintenance": "in maintenance (its label vipring.io/maintenance, or a cordon), or shutting down: announces only what no other node can",
    "noMatchingAdvertisement": "no advertisement of the pool selects both this node and the Service",
    "sharedIPWithServiceSelector": "the Service has allow-shared-ip, and an L2Advertisement with serviceSelectors selects it",
    "conflictingAdvertisements": "two BGPAdvertisements with different localPref select both this node and the Service",
    "addressOfAnotherNode": "the address is another Node's own",
    "nodeLabeledExcludeBalancers": "excluded by its label exclude-from-external-load-balancers (see --ignore-exclude-lb)",
}


def explain(
    console: Console,
    service: str,
    status: SpeakerStatus,
    vips: list[VipStatus],
    announcements: Mapping[str, Announcement],
) -> None:
    """The layer 2 addresses of one Service: their owner and what it does, and every node with its reason."""
    for vip in vips:
        if service in vip.services:
            _vip(console, vip, status, announcements[vip.address])
    outsiders(console, status, datetime.now(UTC))


def show_route(
    console: Console,
    route: RouteStatus,
    node: str,
    known: Routing | None = None,
    foreign: Collection[str] = (),
) -> None:
    """One address that is announced by BGP: by which nodes, what `node` sends its peers, and why other nodes send nothing.

    `foreign` nodes run MetalLB's speaker.
    """
    count = f"{len(route.nodes)} nodes" if len(route.nodes) != 1 else "1 node"
    unknown = known.unknown if known is not None else ()
    nobody = "no node that was heard" if unknown else "no node"
    names = f"{count}: {', '.join(route.nodes)}" if route.nodes else nobody
    say(console, f"{route.address}  by BGP from {names}", "bold")
    if backups := [name for name in route.backups if name in route.nodes]:
        say(
            console,
            f"  only as a backup from {', '.join(backups)}: cordoned, so routers prefer the other nodes",
        )
    rows = table("  PEER", "PREFIX", "NEXT HOP", "WHY NOT")
    for told in route.routes:
        add_row(rows, f"  {told.peer}", told.prefix, told.next_hop or "-", told.why or "-")
    if route.routes:
        say(console, f"  {node} tells its peers:")
        print_table(console, rows)
    unheard = {name: f"unknown: it runs {_METALLB}" if name in foreign else _UNKNOWN for name in unknown}
    others = {**known.failing, **unheard} if known is not None else {}
    excluded(console, dict(sorted({**others, **route.excluded}.items())))


def _vip(console: Console, vip: VipStatus, status: SpeakerStatus, known: Announcement) -> None:
    say(console, f"{vip.address}  owner {vip.owner or 'nobody'}", "bold")
    if known.announcing is None and vip.owner in metallb_nodes(status):
        say(console, f"  the owner runs {_METALLB}")
    elif vip.owner is not None:
        say(console, f"  {_announcement(known)}")
    claim = vip.claim
    if vip.owner != status.node and claim is not None and (claim.state != "announcing" or vip.announcing):
        say(console, f"  {status.node}: {_claim(claim)}")
    if len(vip.services) > 1:
        say(console, f"  shared by {', '.join(vip.services)}")
    rows = table("  RANK", "NODE", "WHY")
    for rank, node in enumerate(vip.ranking, start=1):
        add_row(rows, f"  {rank}", node, "owner: ranks first" if node == vip.owner else _REASONS["notOwner"])
    for node, reason in vip.excluded.items():
        add_row(rows, "  -", node, _why(reason))
    print_table(console, rows)


def excluded(console: Console, nodes: Mapping[str, str]) -> None:
    """Why these nodes do not announce an address."""
    rows = table("  NODE", "WHY NOT")
    for node, reason in nodes.items():
        add_row(rows, f"  {node}", _why(reason))
    if nodes:
        print_table(console, rows)


def _why(reason: str) -> str:
    words = _REASONS.get(reason)
    return f"{reason}: {words}" if words else reason


def _announcement(known: Announcement) -> str:
    """One sentence on what the owner of an address does."""
    if known.announcing is None:
        return f"whether it announces only its own speaker knows, which was not heard (--node {known.owner})"
    if known.announcing:
        on = f"announcing on {', '.join(known.interfaces)}"
        if known.claim is None:
            return on
        if known.claim.state != "announcing":
            return f"{on}; {_claim(known.claim)}"
        # Clients go wherever the last answer came from.
        other = f"; MAC {known.claim.mac} says that it has the address too" if known.claim.mac else ""
        return on + _since(known.claim) + other
    sentences = {
        "otherOwner": f"its own speaker takes {known.other or 'nobody'} for the owner",
        "ipv6NotAnnounced": "its speaker is of a version that announces no IPv6 addresses",
        "leaseExpired": "its speaker stood still, and the responder fell silent",
        "noInterface": "it has no interface to announce on",
        "notYet": "not yet",
    }
    if known.claim is not None and known.reason == known.claim.state:
        return f"not announcing: {_claim(known.claim)}"
    return f"not announcing: {sentences.get(known.reason, known.reason)}"


_WHY_ASKED: Final = {
    "fenced": "this node stood still, and another may have it by now",
    "holderSilent": "the member that held it does not answer for it any more",
    "linkNotProven": "nobody at all answers on its segment; is the link of this node cut?",
    "linkDown": "the link to the segment of this address is down on this node, or is not among the `interfaces` of its L2Advertisement",
}
_WHY_HELD: Final = {
    "holderAnswers": "answers for it and has not let go",
    "otherAnnounces": "announces it",
    "otherAsks": "asks for it as well and ranks first",
}


def _claim(claim: ClaimStatus) -> str:
    """One sentence on a claim, with the moment since when it stands so."""
    asking = "asking the segment who answers for it"
    stranger = (
        f"answered by MAC {claim.mac}" if claim.mac else "the speaker's log names its MAC (foreignAnswer)"
    )
    sentences = {
        "announcing": "announcing",
        "asking": f"{asking}: {_WHY_ASKED.get(claim.reason, claim.reason)}"
        if claim.reason != "wanted"
        else asking,
        "held": f"held: {claim.holder or 'another'} {_WHY_HELD.get(claim.reason, 'has it')} ({claim.reason})",
        "handingOver": f"handing over to {claim.holder or 'whoever asks'}, answering until it announces",
        "conflicted": f"conflicted: something that is no speaker of this ring answers for it, {stranger}",
    }
    return sentences.get(claim.state, f"{claim.state} ({claim.reason})") + _since(claim)


def _since(claim: ClaimStatus) -> str:
    """The end of a sentence on a claim: since when it is in its state."""
    return f", since {clock(claim.since)} UTC" if claim.since else ""
