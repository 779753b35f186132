"""Formats the result of a drill as a JSON document and as text. Pure."""

import shlex
from collections import Counter
from typing import Final

import msgspec

from cluster.text import shown
from vipring.drill.options import DrillOptions
from vipring.drill.replies import ANSWER, TIMEOUT, UNFOLLOWED, Wait, counted, onset
from vipring.drill.run import Played
from vipring.drill.target import Role, Target

BEGINS_MS: Final = 150.0
"""The tolerance when times in the speakers' logs are compared with the outage that the drill's client saw.

The outage can begin a little after the speaker's exit, because the client still has the node's MAC address cached.
Times that disagree by more are reported as unknown.
"""
LINGERS_MS: Final = 3000.0
"""If requests keep failing for this much longer than the complete outage, the report suspects a dead node's Pods.

The complete outage is the longest time without any reply.
"""
RETRANSMITTED_MS: Final = 900.0
"""A request that took this long may have lost its first SYN, which TCP repeats after about a second."""
_ENDINGS: Final = {
    ANSWER: "was answered",
    TIMEOUT: "had no answer when the drill gave up",
    UNFOLLOWED: "was not followed further",
    "ECONNRESET": "was reset",
}


class DrillDocument(msgspec.Struct, frozen=True):
    """The output of `vipring drill --json`. The fields' docstrings are a table of docs/reference/drill.md.

    Times are in milliseconds, and null if unknown. The phases count from the exit of the owner's speaker, or from the
    last reply if no log shows the exit. A patient client is one that waits beyond the request timeout (TCP only).
    """

    service: str
    """The Service that the drill measured."""
    address: str
    """The address to which it sent the requests."""
    owner: str | None
    """The same as `node` if that node owned the layer 2 address, and otherwise null."""
    heir: str | None
    """The node that took the address over, or null if no speaker's log shows one."""
    gap_ms: float | None
    """The line `longest time without an answer`."""
    interval_ms: float
    """The time between two requests, which is the resolution of `gap_ms`."""
    lost: int
    """How many of the `failing_requests` failed."""
    asked_anew: bool
    """Whether the drill deleted this machine's ARP or NDP entry, so that it had to ask again as new clients do."""
    noticed_ms: float | None
    """The phase until the successor detected the failure, by its own clock."""
    announced_ms: float | None
    """The phase until the successor announced the address, by its own clock."""
    served_ms: float | None = None
    """The phase until this machine got replies again, or null if it saw no gap."""
    problem: str | None = None
    """Why the drill failed, or null."""
    notes: tuple[str, ...] = ()
    """Remarks on the result, as sentences."""
    connections_survived: int = 0
    """How many of the idle TCP connections stayed open."""
    connections_broken: int = 0
    """How many of them broke."""
    url: str | None = None
    """The page that the drill requested, or null without `--url`."""
    failing_ms: float = 0.0
    """The line `requests failed for`. If the failures stop for 5 s and 300 requests and then resume, it leaves that
    pause out.
    """
    failing_periods: int = 0
    """The number of parts into which such pauses divide `failing_ms`."""
    failing_requests: int = 0
    """The number of requests that were sent during `failing_ms`."""
    failures: dict[str, int] = {}
    """The `lost` requests by reason, such as `timeout` or `HTTP 502`."""
    recovered: bool = True
    """False if requests still failed at the end. `failing_ms` is then a lower bound."""
    slowest_ms: float | None = None
    """The line `slowest request`. It is null for UDP."""
    slowest_outcome: str | None = None
    """How that request ended: `answer`, or a reason such as `HTTP 504` or `ECONNRESET`. `timeout` means no answer
    within `--hang-timeout`, and `unfollowed` that the drill dropped it. It is null for UDP.
    """
    patient_lost: int | None = None
    """The line `failed for a patient client too`. It is null for UDP."""
    patient_failures: dict[str, int] = {}
    """Those requests by reason."""
    unfollowed: int = 0
    """The line `too many requests hung at once`. Unless this is 0, `slowest_ms` and `patient_lost` are lower bounds."""
    node: str = ""
    """The node that failed, or whose speaker did."""
    node_back: bool | None = None
    """Whether the node is up again. It is null without power commands."""


def document(
    aim: Target, played: Played, max_outage_s: float | None = None, max_wait_s: float | None = None
) -> DrillDocument:
    """Build the drill's report. An outage over `max_outage_s` or a request over `max_wait_s` sets its `problem`."""
    heir = played.takeover
    notes = list(played.notes)
    noticed, announced, served = _phases(played) if aim.role is Role.OWNER else (None, None, None)
    if heir is not None and announced is None:
        notes.append("the clocks differ too much, or no log says when it began: the phases are not known")
    gap = played.gap
    if gap is not None and (held_up := played.answers.held_up_s(gap)):
        notes.append(f"this machine was busy: the gap may be up to {_ms(held_up * 1000)} too long")
    # A period of failures ends at about the time when the next, successful request is sent. Subtracting `half` from its
    # end keeps that request out of `failing_requests`.
    half = played.answers.interval_s / 2
    gap_ms = None if gap is None else round(gap.seconds * 1000, 1)
    failing_ms = round(sum(period.seconds for period in played.failing) * 1000, 1)
    if gap_ms is not None and failing_ms > gap_ms + LINGERS_MS:
        notes.append(_why_some_failed(aim))
    missed = aim.role is Role.NEXT_HOP and not _was_hit(played)
    if missed:
        notes.append(
            f"no request seems to have gone through {aim.node}: the router may use one next hop, "
            "or choose it without regard to ports; --node names another node"
        )
    problem = played.problem or _problem(aim, played, max(failing_ms, gap_ms or 0), max_outage_s)
    if problem is None and missed and max_outage_s is not None:
        problem = f"--max-outage cannot judge the failover, because no request seems to have gone through {aim.node}"
    found = DrillDocument(
        service=aim.service,
        address=aim.address,
        node=aim.node,
        node_back=played.back,
        owner=aim.node if aim.role is Role.OWNER else None,
        heir=heir.heir if heir else None,
        gap_ms=gap_ms,
        interval_ms=round(played.answers.interval_s * 1000, 1),
        lost=played.answers.lost(played.since, played.until),
        asked_anew=played.forgot,
        noticed_ms=noticed,
        announced_ms=announced,
        served_ms=served,
        problem=problem,
        notes=tuple(notes),
        connections_survived=played.connections.survived,
        connections_broken=played.connections.broken,
        url=aim.drill_port.website.url if aim.drill_port.website else None,
        failing_ms=failing_ms,
        failing_periods=len(played.failing),
        failing_requests=sum(
            played.answers.count(period.start, period.end - half) for period in played.failing
        ),
        failures=played.answers.failures(played.since, played.until),
        recovered=played.recovered,
    )
    return _with_waits(found, played.waits, max_wait_s) if played.waits else found


def _was_hit(played: Played) -> bool:
    """Return whether any request has failed, or was delayed as by a lost packet."""
    return bool(played.failing) or any(wait.seconds * 1000 > RETRANSMITTED_MS for wait in played.waits)


def _why_some_failed(aim: Target) -> str:
    if aim.role is Role.NEXT_HOP:
        return (
            f"some requests failed while the address answered others, as when the router keeps its route to "
            f"{aim.node}, or they go to that node's Pods: see `vipring help bgp.md#choose-how-to-fail-over`"
        )
    return (
        "some requests failed while the address answered others, as when they go to a dead node's Pods: "
        "see `vipring help docs/reference/reporter.md`"
    )


def _with_waits(found: DrillDocument, waits: tuple[Wait, ...], max_wait_s: float | None) -> DrillDocument:
    slowest = max(waits, key=lambda wait: wait.seconds)
    failures = Counter(wait.outcome for wait in waits if wait.outcome not in (ANSWER, UNFOLLOWED))
    problem = found.problem
    if problem is None and max_wait_s is not None and slowest.seconds > max_wait_s:
        problem = (
            f"a request took {_ms(slowest.seconds * 1000)}, "
            f"which is longer than --max-wait ({_ms(max_wait_s * 1000)})"
        )
    unfollowed = sum(wait.outcome == UNFOLLOWED for wait in waits)
    if problem is None and max_wait_s is not None and unfollowed:
        problem = f"--max-wait cannot judge {unfollowed} requests, because too many hung at once: use a lower --rate"
    return msgspec.structs.replace(
        found,
        problem=problem,
        slowest_ms=round(slowest.seconds * 1000, 1),
        slowest_outcome=slowest.outcome,
        patient_lost=failures.total(),
        patient_failures=dict(failures.most_common()),
        unfollowed=unfollowed,
    )


def _problem(aim: Target, played: Played, outage_ms: float, max_outage_s: float | None) -> str | None:
    if not played.recovered:
        return (
            f"requests to {aim.address} still fail: see `vipring status` and `vipring explain {aim.service}`; "
            "--timeout lets a drill watch for longer"
        )
    if max_outage_s is not None and outage_ms > max_outage_s * 1000:
        return f"the outage of {_ms(outage_ms)} is longer than --max-outage ({_ms(max_outage_s * 1000)})"
    return None


def before(aim: Target, how: DrillOptions) -> list[str]:
    """Return the lines that describe the planned drill to the user before it starts."""
    lines = [
        _role(aim),
        f"{len(aim.moving)} other addresses move with it:"
        if aim.moving
        else "no other address moves with it",
    ]
    for other in aim.moving:
        to = f"to {other.heir}" if other.heir else f"NOWHERE: silent until {aim.node} is back"
        lines.append(f"  {other.address}  {to}  ({', '.join(other.services) or 'a floating next hop'})")
    if aim.drill_port.website is not None:
        lines.append(
            f"requests for {aim.drill_port.website.url} go to {aim.address} port {aim.drill_port.port}"
        )
    return [*lines, *_fault(aim.node, how)]


def _role(aim: Target) -> str:
    address = f"{aim.address} ({aim.service})"
    match aim.role:
        case Role.OWNER:
            return f"{aim.node} announces {address}; {aim.successors[0]} will take it over"
        case Role.NEXT_HOP:
            return f"{aim.node} advertises {address} by BGP; others, such as {aim.successors[0]}, will take its share"
        case Role.BYSTANDER:
            return f"{aim.node} does not announce {address}, which stays with {aim.successors[0]}"


def _fault(node: str, how: DrillOptions) -> list[str]:
    if how.power is not None:
        return [
            f"{node} loses its power, and so does everything that runs on it:",
            f"  to cut it:      {shown(shlex.join(how.power.off.arguments(node)), 500)}",
            f"  to restore it:  {shown(shlex.join(how.power.on.arguments(node)), 500)}",
        ]
    if how.by_hand:
        return [f"you power off {node}, and start it again afterwards"]
    return [
        f"the speaker on {node} exits abruptly, as in a crash, and starts again; nothing else there is touched"
    ]


def after(found: DrillDocument, *, near: bool, noise_ms: float) -> list[str]:
    """Return the lines that describe the drill's result to the user.

    `near` is whether this machine is on the tested address's layer 2 segment. A pause between replies of up to
    `noise_ms` is treated as jitter.
    """
    lines = [_failing(found)]
    if found.gap_ms is None:
        lines.append(f"{found.address} has not answered since")
    else:
        lines.append(
            f"longest time without an answer: {_ms(found.gap_ms)} (asked every {_ms(found.interval_ms)})"
        )
    lines += _patient(found)
    if found.connections_survived or found.connections_broken:
        lines.append(
            f"open TCP connections: {found.connections_survived} survived, {found.connections_broken} broke"
        )
    if found.owner is None:
        return [*lines, *found.notes]
    lines.append(f"took over: {found.heir or 'no known node'}")
    phases = [
        (found.noticed_ms, f"{found.heir} knew that the speaker on {found.node} is dead"),
        (found.announced_ms, f"{found.heir} announced {found.address}"),
        (found.served_ms, "this machine was served again"),
    ]
    timed = sorted((at, what) for at, what in phases if at is not None)
    lines += [f"  {_ms(at):>8}  {what}" for at, what in timed]
    if found.gap_ms is not None and found.gap_ms <= noise_ms and not found.lost and found.node_back is None:
        lines += _unnoticed(found, near=near)
    return [*lines, *found.notes]


def _failing(found: DrillDocument) -> str:
    if not found.lost:
        return "no request failed"
    periods = f", in {found.failing_periods} periods" if found.failing_periods > 1 else ""
    return (
        f"requests failed for {'' if found.recovered else 'at least '}{_ms(found.failing_ms)}{periods}: "
        f"{found.lost} of {found.failing_requests} in that time ({counted(found.failures)})"
    )


def _patient(found: DrillDocument) -> list[str]:
    """Return the report's lines about a client that keeps waiting after the request timeout."""
    if found.slowest_ms is None or found.slowest_outcome is None:
        return []
    ending = _ENDINGS.get(found.slowest_outcome, f"failed ({found.slowest_outcome})")
    lines = [f"slowest request: {_ms(found.slowest_ms)}, and it {ending}"]
    if found.lost:
        reasons = f" ({counted(found.patient_failures)})" if found.patient_lost else ""
        lines.append(
            f"failed for a patient client too: {'at least ' if found.unfollowed else ''}{found.patient_lost} "
            f"of the {found.lost} failed requests{reasons}"
        )
    if found.unfollowed:
        lines.append(
            f"too many requests hung at once, so the drill followed the oldest and dropped {found.unfollowed}: "
            "those may have taken longer, and a lower --rate drops fewer"
        )
    return lines


def _unnoticed(found: DrillDocument, *, near: bool) -> list[str]:
    """Return lines that explain why this client saw no outage, and how long other clients would have waited.

    `near` is whether this machine is on the tested address's layer 2 segment, rather than behind a router.
    """
    who = "this machine" if near else "the router on the way"
    if ":" in found.address:
        # For IPv6, name both machines that may have cached the MAC address, even if this one is on the segment.
        who = "this machine, or the router on the way,"
    lines = [
        f"{who} still knew the MAC address of {found.node}, "
        "and that node also forwards without its speaker, so there was no gap"
    ]
    if found.announced_ms is not None:
        lines.append(
            "a client that has to ask for the MAC address, "
            f"or any client if the whole node dies, waits about {_ms(found.announced_ms)}"
        )
    return lines


def _phases(played: Played) -> tuple[float | None, float | None, float | None]:
    """Return the milliseconds from the failure to its detection, the new announcement and the next reply.

    A value is None if it is unknown, or if the machines' clocks contradict each other.
    """
    gap = played.gap
    heir = played.takeover
    if gap is not None and gap.seconds <= played.answers.noise_s:
        gap = None
    began = played.died
    if began is None and gap is not None:
        began = gap.start + played.wall_s
        if heir is not None and heir.announced < began:
            began = onset(gap, played.failing) + played.wall_s
    noticed = _after(began, heir.noticed if heir else None)
    announced = _after(began, heir.announced if heir else None)
    served = _after(began, gap.end + played.wall_s if gap else None)
    if gap is not None and served is not None and abs(served - gap.seconds * 1000) > BEGINS_MS:
        served = None
    if any(at is not None and at < 0 for at in (noticed, announced)):
        return None, None, None
    if (
        played.died is None
        and announced is not None
        and served is not None
        and announced > served + BEGINS_MS
    ):
        return None, None, None
    return noticed, announced, served


def _after(since: float | None, at: float | None) -> float | None:
    return None if since is None or at is None else round((at - since) * 1000, 1)


def _ms(milliseconds: float) -> str:
    return f"{milliseconds / 1000:.2f} s" if milliseconds >= 1000 else f"{milliseconds:.0f} ms"
