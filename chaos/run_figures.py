"""The facts of one run, computed from its records. Pure: no lab is needed."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from chaos.errors import MeasurementError
from chaos.instruments import (
    log_figures,
    neighbour_figures,
    observer_figures,
    probe_figures,
    recorder_figures,
)
from chaos.results import Phases, Run


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """What a run left behind. Times are monotonic seconds unless said otherwise."""

    vip: str
    victim: str
    fault: float
    end: float
    probe: probe_figures.ProbeRecord
    observer: observer_figures.ObserverRecord
    log: Sequence[log_figures.Entry]
    """Log lines of all speakers, on the wall clock."""
    nodes_by_mac: Mapping[str, str]
    detected_by: Collection[str]
    """Log events that count as detection."""
    comes_back: bool = False
    """The fault is the victim's return, so the former owner detects it, not the one that takes over."""
    victims: tuple[str, ...] = ()
    frames: recorder_figures.FrameRecord | None = None
    neighbour: neighbour_figures.NeighbourRecord | None = None
    cold: bool = False
    """The client had to forget its neighbour entry again and again."""
    owned: Mapping[str, str] = field(default_factory=dict)
    """The node that has to own each address while every node is up, by the election (chaos/planned_owners.py)."""
    right: Mapping[str, str] = field(default_factory=dict)
    """The same once all is at rest after the fault."""
    stalls: Sequence[float] = ()
    """When a victim began to stall, each time."""
    ended: Mapping[str, float] = field(default_factory=dict)
    """When another node was restarted or switched off: from then on its addresses move on purpose."""
    ways: Mapping[int, str] = field(default_factory=dict)
    """Behind a router: the node that each flow goes through before the fault, by the client's port."""
    over: float | None = None
    """When the scenario had done all that it does. What was broken may be whole again then, and addresses go back."""

    @property
    def macs(self) -> Mapping[str, str]:
        """MAC addresses by node."""
        return {node: mac for mac, node in self.nodes_by_mac.items()}


COLD_HZ = 4.0
"""So often a second at least a cold client has to forget: of ten times those count for which it had learnt again."""

TOO_BUSY = "the machine was too busy"
"""How the reason of such a failure begins (`too_busy`)."""

BLIND_S = 0.5
"""A client or an observer that stalled for so long at a stretch may have missed a whole takeover, or two owners."""
STARVED_S = 1.0
"""Where the client stalled for so long altogether while a takeover may come, times that were too long say nothing."""
TAKEOVER_S = 10.0
"""Seconds after a fault, or another event, within which a takeover may come."""

SENT_WITHIN_S = 0.001
"""Seconds that may pass between the time that the client notes for a question and its leaving."""
DELETED_WITHIN_S = 0.01
"""A neighbour entry is deleted by then; a watcher that says so later did not run, seconds."""

_OF_THE_CLIENT = ("paused_s", "starved_s", "neighbour_s", "astray_s", "waited_s", "whole_s")
"""Figures that may differ between the addresses of one Service."""

LEAD_S = 1.0
"""From how long before the fault on questions are counted as sent, seconds."""


def too_busy(run: Run) -> bool:
    """Whether the run failed since the machine was too busy: it says nothing of what was to be measured."""
    return (run.failure or "").startswith(TOO_BUSY)


def owner_node(evidence: Evidence, at: float) -> str | None:
    """The node that alone answered for the VIP at that time."""
    macs = observer_figures.owner_at(evidence.observer, evidence.vip, at)
    return evidence.nodes_by_mac.get(next(iter(macs))) if len(macs) == 1 else None


def owner_after(evidence: Evidence, before: str | None) -> str | None:
    """The first node other than `before` that answered after the fault; `before` when there was none."""
    for interval in observer_figures.intervals(evidence.observer, evidence.vip):
        if interval.end <= evidence.fault:
            continue
        for mac in sorted(interval.owners):
            node = evidence.nodes_by_mac.get(mac)
            if node is not None and node != before:
                return node
    return before


def assess(evidence: Evidence, *, failure: str | None = None) -> Run:
    """The facts of one run.

    A run counts as failed in three cases. The client got no answer before or after the fault. Client or observer stood
    still for BLIND_S when addresses may have moved. The packet record has gaps.
    """
    gap: probe_figures.Gap | None = None
    try:
        gap = probe_figures.longest_gap(evidence.probe, fault=evidence.fault)
    except MeasurementError as error:
        failure = failure or str(error)
    if evidence.frames is not None and evidence.frames.lost:
        failure = failure or f"{TOO_BUSY}: {evidence.frames.lost} frames passed the tap unread"
    failure = failure or _blind(evidence) or _remembered(evidence)
    noticed = gap is not None and gap.seconds > probe_figures.noise_s(evidence.probe)
    probe = _delivered(evidence)
    sent, lost = probe_figures.sent_and_lost(probe, since=evidence.fault - LEAD_S)
    before = owner_node(evidence, evidence.fault - 0.1)
    after = owner_after(evidence, before)
    since = evidence.fault
    until = evidence.end
    suspected, detected, elected = _logged(evidence, before, after)
    mac = evidence.macs.get(after or "", "")
    announced = observer_figures.first_announcement(evidence.observer, evidence.vip, mac, since=since)
    run = Run(
        vip=evidence.vip,
        victim=evidence.victim,
        outage_s=gap.seconds if gap else None,
        sent=sent,
        lost=lost,
        owner_before=before,
        owner_after=after,
        two_owners_s=observer_figures.two_owners_s(evidence.observer, since=since, until=until),
        no_owner_s=observer_figures.no_owner_s(evidence.observer, since=since, until=until),
        phases=Phases(
            detected_s=detected,
            elected_s=elected,
            announced_s=None if announced is None else announced - since,
            answered_s=gap.end - since if gap and noticed else None,
        ),
        suspected_s=suspected,
        paused_s=probe_figures.paused_s(evidence.probe, since=since - LEAD_S),
        starved_s=_starved_s(evidence),
        held_up_s=probe_figures.held_up_s(evidence.probe, gap) if gap and noticed else 0.0,
        failure=failure,
        victims=evidence.victims,
        silent_s=observer_figures.longest_silence_s(evidence.observer, since=since, until=until),
        waited_s=probe_figures.longest_wait_s(evidence.probe, since=since - LEAD_S),
        whole_s=probe_figures.whole_s(probe, since=since),
    )
    return _from_frames(evidence, _settled(evidence, _by_flow(evidence, run)))


def together(runs: Sequence[Run]) -> Run:
    """One run, measured through each address of a Service: the worst of what the client noticed, and each outage.

    What was lost is counted over all of them.
    """
    if len(runs) == 1:
        return runs[0]

    def longest(name: str) -> float | None:
        found = [getattr(run, name) for run in runs]
        return None if None in found else max(found)

    worst = max(runs, key=lambda run: float("inf") if run.outage_s is None else run.outage_s)
    outages = {f"outage_{'ipv6' if ':' in run.vip else 'ipv4'}_s": run.outage_s for run in runs}
    return msgspec.structs.replace(
        worst,
        sent=sum(run.sent for run in runs),
        lost=sum(run.lost for run in runs),
        failure=next((run.failure for run in runs if run.failure is not None), None),
        facts={name: seconds for name, seconds in outages.items() if seconds is not None},
        **{name: longest(name) for name in _OF_THE_CLIENT},
    )


def _by_flow(evidence: Evidence, run: Run) -> Run:
    """Behind a router, the outage is over when all flows are answered again.

    Some may be silent while others are answered.
    """
    back = probe_figures.flows_back(evidence.probe, since=evidence.fault) if evidence.ways else {}
    if not back:
        return run
    after = None if None in back.values() else max(filter(None, back.values()))
    return msgspec.structs.replace(
        run,
        outage_s=after,
        phases=msgspec.structs.replace(run.phases, answered_s=after),
        flows={f"{port} by {evidence.ways[port]}": seconds for port, seconds in back.items()},
    )


def _moments(evidence: Evidence) -> list[float]:
    """When something happened after which addresses may move."""
    over = evidence.fault if evidence.over is None else evidence.over
    return [evidence.fault, *evidence.stalls, *evidence.ended.values(), over]


def _blind(evidence: Evidence) -> str | None:
    """Whether client or observer stalled when addresses may have moved, in words; None when neither did."""
    for at in _moments(evidence):
        until = at + TAKEOVER_S
        pauses = {
            "client": probe_figures.longest_pause_s(evidence.probe, since=at, until=until),
            "observer": observer_figures.longest_pause_s(evidence.observer, since=at, until=until),
        }
        for who, seconds in pauses.items():
            if seconds > BLIND_S:
                return f"{TOO_BUSY}: the {who} stalled for {seconds:.2f} s"
    return None


def _starved_s(evidence: Evidence) -> float:
    """For how long altogether the client did not run within TAKEOVER_S of what happened; the most of all that did."""
    return max(
        probe_figures.paused_s(evidence.probe, since=at, until=at + TAKEOVER_S) for at in _moments(evidence)
    )


def _delivered(evidence: Evidence) -> probe_figures.ProbeRecord:
    """The client's record without the questions that its own kernel threw away.

    What is sent through a neighbour entry while that is deleted goes with it (Linux, net/core/neighbour.c).
    """
    if not evidence.cold or evidence.neighbour is None:
        return evidence.probe
    spans = (
        (began - SENT_WITHIN_S, min(at, began + DELETED_WITHIN_S)) for began, at in evidence.neighbour.deleted
    )
    return probe_figures.without_lost_in(evidence.probe, spans)


def _remembered(evidence: Evidence) -> str | None:
    """Why a client that had to be cold was not, None when it was."""
    if not evidence.cold or evidence.neighbour is None:
        return None
    found = neighbour_figures.forgotten_hz(evidence.neighbour, since=evidence.fault, until=evidence.end)
    if found >= COLD_HZ:
        return None
    return f"the client forgot its neighbour entry {found:.1f} times a second only, not {COLD_HZ:g}"


def _settled(evidence: Evidence, run: Run) -> Run:
    """When the right owners were there, and when the client knew."""
    if not evidence.right:
        return run
    macs = evidence.macs
    since = evidence.fault
    asked = set(evidence.observer.vips)
    reached = [
        observer_figures.alone_since(evidence.observer, vip, macs[node])
        for vip, node in evidence.right.items()
        if vip in asked
    ]
    known = [at for at in reached if at is not None]
    settled_s = max(0.0, max(known) - since) if len(known) == len(reached) else None
    neighbour_s: float | None = None
    astray_s: float | None = None
    if evidence.neighbour is not None and evidence.vip in evidence.right:
        mac = macs[evidence.right[evidence.vip]]
        said = observer_figures.last_word(evidence.observer, evidence.vip, mac, since=since)
        neighbour_s = neighbour_figures.right_s(
            evidence.neighbour, mac, since=since if said is None else said
        )
        answered = observer_figures.intervals(evidence.observer, evidence.vip)
        astray_s = neighbour_figures.astray_s(evidence.neighbour, answered, since=since, until=evidence.end)
    return msgspec.structs.replace(run, settled_s=settled_s, neighbour_s=neighbour_s, astray_s=astray_s)


def _from_frames(evidence: Evidence, run: Run) -> Run:
    """What the packet record says: who announced what at last, and where that is no return, of the way there."""
    if evidence.frames is None:
        return run
    macs = evidence.macs
    since = evidence.fault
    until = evidence.end
    owned = {vip: macs[node] for vip, node in evidence.owned.items()}
    # Where no address has an owner, none can have a wrong one.
    if evidence.right or not evidence.owned:
        right = {vip: macs[node] for vip, node in evidence.right.items()}
        misplaced = recorder_figures.misplaced(evidence.frames, right, owned, until=until)
        run = msgspec.structs.replace(run, misplaced=len(misplaced))
    if evidence.comes_back:
        return run
    hit = {vip: mac for vip, mac in owned.items() if evidence.owned[vip] in evidence.victims}
    return msgspec.structs.replace(
        run,
        back_s=recorder_figures.back_s(evidence.frames, hit, since=since),
        strays=recorder_figures.strays(evidence.frames, hit, since=since, stalls=evidence.stalls),
        moves=len(recorder_figures.moved(evidence.frames, owned, since=since, until=until)),
    )


def _logged(
    evidence: Evidence, before: str | None, after: str | None
) -> tuple[float | None, float | None, float | None]:
    """When the victim was suspected, when detected and when the owner elected, seconds after the fault."""
    start = evidence.probe.start
    fault = evidence.fault + log_figures.wall_clock_offset(start.monotonic, start.wall)

    def after_fault(entry: log_figures.Entry | None) -> float | None:
        return None if entry is None else entry.at - fault

    suspected = log_figures.first(evidence.log, {"memberSuspect"}, since=fault, member=evidence.victim)
    detected = log_figures.first(
        evidence.log,
        evidence.detected_by,
        since=fault,
        node=before if evidence.comes_back else after,
        member=evidence.victim,
    )
    elected = log_figures.first(
        evidence.log, {"ownerChanged"}, since=fault, node=after, ip=evidence.vip, owner=after
    )
    return after_fault(suspected), after_fault(detected), after_fault(elected)
