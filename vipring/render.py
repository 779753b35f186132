"""Tables and sentences for people, from the same documents that --json prints."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from rich.console import Console
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from cluster.text import shown
from speaker.diagnosis import why_nobody
from speaker.status import ClaimStatus, ServiceDiagnosis, SpeakerStatus, VipStatus
from vipring.announcing import Announcement
from vipring.plan import Allocation, Change, OwnerPlan, PlanResult
from vipring.timeline import NEWS_S, Phase, Sighting, Timeline, moment

_FEW: Final = 3
"""Observers named one by one; of more only the first and the last are."""
_OUTSIDERS: Final = 10
"""Speakers outside the ring that are named: it may be all of them, where the one asked is cut off."""
_CELL: Final = 1000
"""Characters of a cell at most: each row is padded to the widest."""
_SENTENCE: Final = 4000
"""Characters of a line outside of tables at most."""
_UNBOUNDED: Final = 1_000_000
"""A width in characters that no table has."""

_EVERYTHING = {"0.0.0.0/0": "any IPv4 segment", "::/0": "any IPv6 segment"}
_COLOURS = {"alive": "green", "suspect": "yellow", "dead": "red", "left": "dim"}

_REASONS = {
    "notOwner": "another node ranks before it",
    "noReadyEndpoint": "no ready endpoint there",
    "noLocalEndpoints": "externalTrafficPolicy Local, and no endpoint there",
    "noEndpoints": "the Service has no endpoints",
    "nodeUnknown": "a member of the ring, but no Kubernetes node",
    "speakerNotAlive": "no live speaker there, or it may not own addresses now (its page /readyz says why)",
    "segmentLost": "no working link there to the segment of the address (its page /readyz says which)",
    "nodeNetworkUnavailable": "the node's network is not available",
    "nodeInMaintenance": "in maintenance (its label vipring.io/maintenance), or shutting down: announces only what no other node can",
    "noMatchingAdvertisement": "no advertisement of the pool selects both this node and the Service",
    "sharedIPWithServiceSelector": "the Service has allow-shared-ip, and an L2Advertisement with serviceSelectors selects it",
    "conflictingAdvertisements": "two BGPAdvertisements with different localPref select both this node and the Service",
    "addressOfAnotherNode": "the address is another Node's own",
    "nodeLabeledExcludeBalancers": "excluded by its label exclude-from-external-load-balancers (see --ignore-exclude-lb)",
}


def table(*headers: str) -> Table:
    """A borderless table, like kubectl's."""
    made = Table(box=None, pad_edge=False, header_style="bold", show_edge=False)
    for header in headers:
        made.add_column(header, no_wrap=True)
    return made


def add_row(rows: Table, *cells: str | Text) -> None:
    """A row whose cells stay on its line, whatever users have written into them."""
    rows.add_row(*(shown(cell, _CELL) if isinstance(cell, str) else cell for cell in cells))


def print_table(console: Console, rows: Table) -> None:
    """Print a table as wide as it is: like kubectl's it overflows a narrow terminal rather than lose a column or a name."""
    rows.width = Measurement.get(console, console.options.update(max_width=_UNBOUNDED), rows).maximum
    console.print(rows, crop=False)


def state(word: str) -> Text:
    """A member's state in its colour."""
    return Text(word, style=_COLOURS.get(word, ""))


def age(since: str, now: datetime) -> str:
    """How long ago an RFC 3339 moment was, in kubectl's short form (12s, 5m, 3h, 2d)."""
    try:
        moment = datetime.fromisoformat(since[:19]).replace(tzinfo=UTC)
    except ValueError:
        return since
    seconds = max(0, int((now - moment) / timedelta(seconds=1)))
    for limit, unit, size in ((120, "s", 1), (7200, "m", 60), (172800, "h", 3600)):
        if seconds < limit:
            return f"{seconds // size}{unit}"
    return f"{seconds // 86400}d"


def members(console: Console, status: SpeakerStatus, now: datetime) -> None:
    """The ring as one speaker sees it."""
    if not status.ring.enabled:
        say(console, f"speaker {status.node}: the ring is off; every known node counts as running a speaker")
        return
    rows = table(
        "NAME", "STATE", "INCARNATION", "ADDRESS", "VERSION", "RTT", "WATCHERS", "SINCE", "LAST EVENT"
    )
    for member in status.ring.members:
        add_row(
            rows,
            f"{member.name} *" if member.is_self else member.name,
            state(member.state),
            str(member.incarnation),
            f"{member.address}:{member.port}",
            member.version or "-",
            f"{member.rtt_ms:.1f}ms" if member.rtt_ms is not None else "-",
            " ".join(member.watchers) or "-",
            age(member.since, now),
            f"{member.last_event} {age(member.last_event_at, now)} ago" if member.last_event else "-",
        )
    print_table(console, rows)
    sealed = "encrypted" if status.ring.encrypted else "NOT encrypted"
    console.print()
    _outsiders(console, status, now)
    _lost(console, status)
    _note(console, f"* asked: {status.node} (vipring {status.version}); ring {sealed}")


def _lost(console: Console, status: SpeakerStatus) -> None:
    """The segments that nodes have lost, a line each however many nodes these are."""
    nodes: dict[str, list[str]] = {}
    for member in status.ring.members:
        for prefix in member.lost:
            nodes.setdefault(prefix, []).append(member.name)
    for prefix, names in sorted(nodes.items()):
        more = f" and {len(names) - _OUTSIDERS} more" if len(names) > _OUTSIDERS else ""
        where = _EVERYTHING.get(prefix, prefix)
        say(console, f"no working link to {where}: {', '.join(names[:_OUTSIDERS])}{more}")


def _outsiders(console: Console, status: SpeakerStatus, now: datetime) -> None:
    """Speakers that run, and that the one asked cannot talk to."""
    for one in status.ring.outsiders[:_OUTSIDERS]:
        since = f", for {age(one.since, now)}" if one.since else ""
        say(
            console,
            f"cannot talk to the speaker on {one.node or one.address} ({one.address}): {one.problem}{since}",
        )
    if (others := len(status.ring.outsiders) - _OUTSIDERS) > 0:
        say(console, f"cannot talk to {others} other speakers either")


def explain(
    console: Console,
    service: str,
    status: SpeakerStatus,
    vips: list[VipStatus],
    announcements: Mapping[str, Announcement],
) -> None:
    """One service: its addresses, their owner and what it does, every node with its reason, and what is missing."""
    for vip in vips:
        _vip(console, vip, status, announcements[vip.address])
    diagnosis = status.service
    if diagnosis is not None and diagnosis.problem is not None:
        say(console, f"{service}: {missing(diagnosis, status)}")
    for note in diagnosis.notes if diagnosis is not None else ():
        say(console, f"{service}: {note}")
    _outsiders(console, status, datetime.now(UTC))
    if status.config.stale and status.config.loaded:
        say(
            console,
            f"configuration: the last good one is in force until the speakers restart; what is wrong: {status.config.error}",
        )
    if status.config.unused:
        say(console, f"configuration: {status.config.unused}")
    if not status.api.connected:
        say(console, f"API server: not connected ({status.api.error}); this is the last known state")


def _vip(console: Console, vip: VipStatus, status: SpeakerStatus, known: Announcement) -> None:
    say(console, f"{vip.address}  owner {vip.owner or 'nobody'}", "bold")
    if vip.owner is not None:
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
    "linkDown": "the link to the segment of this address is down on this node",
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
    return f", since {_clock(claim.since)} UTC" if claim.since else ""


def missing(diagnosis: ServiceDiagnosis, status: SpeakerStatus) -> str:
    """One sentence that says what keeps a service from being announced, and what to do."""
    pools = ", ".join(status.config.pools) or "none"
    addresses = ", ".join(diagnosis.addresses)
    nobody = why_nobody(diagnosis.problem, diagnosis.endpoints)
    sentences = {
        "serviceNotFound": "no such Service (or the speaker has not seen it yet)",
        "notLoadBalancer": f"spec.type is {diagnosis.type or 'ClusterIP'}; only LoadBalancer Services get an address",
        "otherLoadBalancerClass": "spec.loadBalancerClass is not that of --lb-class: the Service belongs to another load balancer",
        "noConfig": "no configuration: create ConfigMap `config` with address-pools, or an IPAddressPool, in the speakers' namespace"
        + (f" (refused: {status.config.error})" if status.config.error else ""),
        "noPools": "the configuration has no address-pools",
        "noIPAllocated": f"no address in status.loadBalancer: the controller has given none (pools: {pools}); "
        "see the events in `kubectl describe service`",
        "ipNotAllowed": f"{addresses} is in no pool of the configuration (pools: {pools})",
        "protocolNotLayer2": f"{addresses} is in a pool of another protocol than layer2",
        "noMatchingAdvertisement": f"nobody announces {addresses}: no L2Advertisement or BGPAdvertisement selects its pool and the Service",
        "noPeers": f"{addresses} is announced by BGP, but the configuration has no peers to announce it to",
        "noReadyEndpoint": f"nobody announces {addresses}: {nobody}",
        "noCandidate": f"nobody announces {addresses}: {nobody}",
    }
    return sentences.get(diagnosis.problem or "", diagnosis.problem or "nothing is missing")


def timeline(console: Console, told: Timeline) -> None:
    """Every member's life: who saw each phase when, and who held another state although the news must have been there."""
    rows = table("MEMBER", "STATE", "INCARNATION", "FROM", "UNTIL", "SEEN BY", "DISAGREE")
    marked = False
    for name, phases in told.members.items():
        for phase in phases:
            marked = marked or bool(phase.disagreeing)
            add_row(
                rows,
                name,
                state(phase.state),
                "-" if phase.incarnation is None else str(phase.incarnation),
                _clock(phase.start),
                _clock(phase.end) if phase.end else "-",
                _seen_by(phase),
                _disagree(phase),
            )
    print_table(console, rows)
    if marked:
        _note(console, f"! held another state {NEWS_S:g} s after the phase began")
    note = _observers(told.observers)
    _note(console, note + (f"; {told.skipped} unreadable lines" if told.skipped else ""))


def held(console: Console, ts: str, views: Mapping[str, Mapping[str, Sighting]]) -> None:
    """What each observer held of each member at a moment, and since when."""
    rows = table("MEMBER", "STATE", "SEEN BY")
    marked = False
    for name, view in sorted(views.items()):
        by_state: dict[str, dict[str, str]] = {}
        for observer, seen in view.items():
            by_state.setdefault(seen.state, {})[observer] = seen.ts
        sizes = sorted((len(observers) for observers in by_state.values()), reverse=True)
        for word, observers in sorted(by_state.items()):
            # The most of them need no mark, but where as many hold another state nobody can say who is right.
            differs = len(observers) < sizes[0] or sizes[:2].count(sizes[0]) > 1
            marked = marked or differs
            add_row(rows, name, state(word), ("! " if differs else "") + _moments(observers))
    print_table(console, rows)
    if marked:
        _note(console, "! observers disagree")
    _note(console, f"at {_clock(ts)} UTC")


def _seen_by(phase: Phase) -> str:
    """How many saw a phase, the first and the last of those that were in time, and the latest of the others."""
    late = {who: ts for who, ts in phase.seen_by.items() if who in phase.disagreeing}
    in_time = {who: ts for who, ts in phase.seen_by.items() if who not in late}
    if not late:
        return _moments(in_time)
    return f"{_moments(in_time, of=len(phase.seen_by))}, late: {_latest(late)}"


def _moments(seen: Mapping[str, str], *, of: int | None = None) -> str:
    """A count, and a few observers with their times: all, or the first and the last of many."""
    ordered = _by_time(seen)
    if len(ordered) <= _FEW:
        told = ", ".join(f"{who} {_time(ts)}" for who, ts in ordered)
    else:
        (first, begun), (last, ended) = ordered[0], ordered[-1]
        told = f"first {first} {_time(begun)}, last {last} {_time(ended)}"
    return f"{of or len(ordered)}: {told}"


def _latest(late: Mapping[str, str]) -> str:
    ordered = _by_time(late)
    shown = [f"{who} {_time(ts)}" for who, ts in ordered[-_FEW:]]
    return ", ".join(shown) + _more(len(ordered) - len(shown))


def _disagree(phase: Phase) -> str:
    """The mark: how many held another state, and a few of them."""
    if not phase.disagreeing:
        return "-"
    shown = [f"{who} {word}" for who, word in list(phase.disagreeing.items())[:_FEW]]
    return f"! {len(phase.disagreeing)}: {', '.join(shown)}{_more(len(phase.disagreeing) - len(shown))}"


def _more(count: int) -> str:
    return f" and {count} more" if count > 0 else ""


def _by_time(seen: Mapping[str, str]) -> list[tuple[str, str]]:
    return sorted(seen.items(), key=lambda pair: (moment(pair[1]) or 0, pair[0]))


def _observers(names: Sequence[str]) -> str:
    if len(names) > _FEW:
        return f"observers: {len(names)} ({names[0]} … {names[-1]})"
    return f"observers: {', '.join(names) or 'none'}"


def say(console: Console, text: str, style: str = "") -> None:
    """A line as it is: never folded, brackets kept."""
    console.print(shown(text, _SENTENCE), style=style, highlight=False, markup=False, soft_wrap=True)


def _note(console: Console, text: str) -> None:
    say(console, text, "dim")


_UNANNOUNCED: Final = {
    "noPeers": "not announced: the configuration has no peers",
    "noReadyEndpoint": "not announced: no ready endpoint",
    "noCandidate": "not announced: no node is a candidate",
    "noMatchingAdvertisement": "not announced: no advertisement selects it",
    "ipNotAllowed": "not announced: in no pool",
}


def plan(console: Console, result: PlanResult) -> None:
    """Allocations, owners, pools, remarks and errors of a plan. With an overlay its changes take the place of the tables."""
    if isinstance(result.changes, list):
        _changes(console, result.changes, result)
    elif result.allocations:
        _allocations(console, result)
    else:
        say(console, "no Service of type LoadBalancer in the files")
    if result.pools and not isinstance(result.changes, list):
        console.print()
        _pools(console, result)
    for remark in result.remarks:
        say(console, f"note: {remark}", "yellow")
    for error in result.errors:
        say(console, f"error: {error}", "red")


def _changes(console: Console, changes: Sequence[Change], result: PlanResult) -> None:
    rows = table("CHANGE", "OF", "BEFORE", "AFTER", "REASON")
    for each in changes:
        why = _reason(result.allocations[each.of]) if each.of in result.allocations else "-"
        add_row(rows, each.what, each.of, _some(each.before, ",") or "-", _some(each.after, ",") or "-", why)
    if changes:
        print_table(console, rows)
    elif result.refused:
        say(console, "this configuration would be refused")
    else:
        say(console, "no address, owner or route would change")


def _pools(console: Console, result: PlanResult) -> None:
    rows = table("POOL", "PROTOCOL", "AUTO-ASSIGN", "ADDRESSES", "IN USE", "RANGES")
    for pool in result.pools:
        automatic = "yes" if pool.auto_assign else "no"
        size, used, ranges = str(pool.capacity), str(pool.addresses), _some(pool.ranges, ", ")
        if len(pool.families) > 1:
            size = " + ".join(str(family.capacity) for family in pool.families.values())
            used = " + ".join(str(family.addresses) for family in pool.families.values())
        add_row(rows, pool.name, pool.protocol, automatic, size, used, ranges)
    print_table(console, rows)


def _allocations(console: Console, result: PlanResult) -> None:
    rows = table("SERVICE", "ADDRESS", "POOL", "REASON")
    for key, allocation in sorted(result.allocations.items()):
        add_row(rows, key, ",".join(allocation.ips) or "-", allocation.pool or "-", _reason(allocation))
    print_table(console, rows)
    console.print()
    rows = table("ADDRESS", "OWNER", "NEXT", "EXCLUDED")
    for address, owner in result.owners.items():
        add_row(rows, address, owner.node or "nobody", _some(owner.ranking[1:], ",") or "-", _excluded(owner))
    if result.owners or not result.routes:
        print_table(console, rows)
    if result.routes:
        _routes(console, result)


def _routes(console: Console, result: PlanResult) -> None:
    """The routes by BGP: which nodes announce each to a peer, and with which next hops."""
    announcing: dict[tuple[str, str], dict[str, str]] = {}
    for node, peers in result.routes.items():
        for peer, routes in peers.items():
            for route in routes:
                announcing.setdefault((route.prefix, peer), {})[node] = route.next_hop or "none"
    rows = table("ROUTE", "PEER", "FROM", "NEXT HOPS")
    for (prefix, peer), nodes in announcing.items():
        add_row(rows, prefix, peer, _some(list(nodes), ","), _some(list(dict.fromkeys(nodes.values())), ","))
    if result.owners:
        console.print()
    print_table(console, rows)


def _reason(allocation: Allocation) -> str:
    """All that is to say of a Service's address."""
    lost = f"loses {', '.join(allocation.released)}" if allocation.released else ""
    if allocation.lost:
        lost = f"{lost}: {allocation.lost}" if lost else allocation.lost
    # The word for the loss is for programs where a sentence says the same.
    reason = "" if allocation.ips and allocation.lost else allocation.reason
    if reason == "invalidRequest":
        reason = "stays: the requested address is invalid"
    problem = _UNANNOUNCED.get(allocation.problem, allocation.problem) if allocation.problem else ""
    return "; ".join(word for word in (reason, lost, problem) if word) or "-"


def _excluded(owner: OwnerPlan) -> str:
    """The nodes that cannot announce an address: each with its reason, or a few for each reason."""
    if len(owner.excluded) <= _FEW:
        return "  ".join(f"{node} {reason}" for node, reason in sorted(owner.excluded.items())) or "-"
    by_reason: dict[str, list[str]] = {}
    for node, reason in sorted(owner.excluded.items()):
        by_reason.setdefault(reason, []).append(node)
    return "  ".join(f"{_some(nodes, ',')} {reason}" for reason, nodes in by_reason.items())


def _some(texts: Sequence[str], between: str) -> str:
    return between.join(texts[:_FEW]) + _more(len(texts) - _FEW)


def _clock(ts: str) -> str:
    """Date and milliseconds of an RFC 3339 moment, in UTC; nanoseconds are for machines."""
    nanoseconds = moment(ts)
    if nanoseconds is None:
        return ts
    wall = datetime.fromtimestamp(nanoseconds // 1_000_000_000, UTC)
    return f"{wall:%Y-%m-%d %H:%M:%S}.{nanoseconds // 1_000_000 % 1000:03d}"


def _time(ts: str) -> str:
    """The time of day of a moment, where the line has the date already."""
    return _clock(ts).rpartition(" ")[2]
