"""Accumulates the reporter replicas' records of node deaths, and merges them into one per death. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from math import inf
from typing import Final

from msgspec.structs import replace

from reporter.status import ReporterStatus, ReportStatus, Spared
from vipring.history.deaths import APART_S, death_before
from vipring.history.journals import Journals, Replica
from vipring.history.model import DeathReport, JournalSource, MemberEvent, Move

UNKNOWN: Final = "unknown"
"""The `ending` of a death report whose reporter replica has restarted or no longer responds."""
KEPT: Final = 1000
"""The most death reports that are kept per reporter replica."""
CACHED_S: Final = 1.0
"""How long a reporter may cache its response to /status."""
_SPARED: Final[dict[str, str]] = {
    Spared.OPTED_OUT: "opted out by a label",
    Spared.NO_REPLICA_SET: "of no ReplicaSet",
    Spared.VOLUME: "with a volume",
    Spared.LAST_ENDPOINT: "as a Service's last",
}


def spared_in_words(spared: Mapping[str, int]) -> str:
    """Format the counts of Pods that the reporter did not mark, such as `2 with a volume, 1 of no ReplicaSet`."""
    return ", ".join(f"{count} {_SPARED.get(code, code)}" for code, count in sorted(spared.items()))


def answered(before: Replica, status: ReporterStatus, sent: float, received: float) -> Replica:
    """Update a reporter replica's record from a new status, keeping older reports that the status no longer lists."""
    first = min((_seconds(each.at) for each in status.reports), default=inf)
    forgotten = (each for each in _closed(before) if _seconds(each.at) < first - APART_S)
    reports = (*forgotten, *status.reports)[-KEPT:]
    return replace(before, now=status.now, sent=sent, received=received, reports=reports, problem="")


def _closed(replica: Replica) -> list[ReportStatus]:
    """Return the replica's reports, with open ones ended as UNKNOWN at the time of its last response."""
    return [
        each if each.ending else replace(each, ending=UNKNOWN, ended_at=replica.now)
        for each in replica.reports
    ]


def _seconds(text: str) -> float:
    """Convert an RFC 3339 time to Unix seconds, or to infinity if it is invalid."""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return inf
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def reporter_sources(journals: Journals, speakers: Iterable[JournalSource]) -> tuple[JournalSource, ...]:
    """Estimate each reporter replica's clock offset, in the order of `journals.reporters`.

    The offset of the speaker on the same node was measured more often, so it is used if it is consistent.
    """
    of_speakers = {each.node: each.clock_offset_s for each in speakers}
    found = []
    for each in journals.reporters:
        source = JournalSource(node=each.node, problem=each.problem)
        if (now := _seconds(each.now)) < inf:
            least = now - each.received - (journals.wall - journals.now)
            trip_s = each.received - each.sent
            offset = of_speakers.get(each.node) or 0.0
            if not least - 0.01 <= offset <= least + trip_s + CACHED_S:
                offset = least + trip_s / 2
            source = replace(source, clock_offset_s=round(offset, 3), uncertainty_s=round(trip_s / 2, 4))
        found.append(source)
    return tuple(found)


def reports(
    journals: Journals, clocks: Sequence[JournalSource], members: Sequence[MemberEvent], moves: Sequence[Move]
) -> list[DeathReport]:
    """Merge the replicas' reports into one per node death, in time order. `clocks` is from `reporter_sources`."""
    reported = [
        _on_our_clock(each, replica.pod, clock.clock_offset_s)
        for replica, clock in zip(journals.reporters, clocks, strict=True)
        if clock.clock_offset_s is not None
        for each in (_closed(replica) if replica.problem else replica.reports)
        if _seconds(each.at) < inf
    ]
    deaths: list[list[DeathReport]] = []
    last: dict[str, list[DeathReport]] = {}
    for report in sorted(reported, key=lambda each: each.at):
        if not any(_overlap(each, report) for each in last.get(report.node, ())):
            last[report.node] = []
            deaths.append(last[report.node])
        last[report.node].append(report)
    return [_with_death(_merged(each), members, moves) for each in deaths]


def _on_our_clock(report: ReportStatus, pod: str, offset_s: float) -> DeathReport:
    def ours(text: str) -> float | None:
        return round(seconds - offset_s, 3) if (seconds := _seconds(text)) < inf else None

    return DeathReport(
        at=round(_seconds(report.at) - offset_s, 3),
        node=report.node,
        marked=report.marked,
        marked_at=ours(report.marked_at),
        spared=report.spared,
        ending=report.ending or None,
        ended_at=ours(report.ended_at),
        reporters=(pod,),
    )


def _overlap(earlier: DeathReport, later: DeathReport) -> bool:
    """Return whether two reports of a node's death overlap in time, and so describe the same death.

    Reports from different reporter replicas also match across a gap of up to APART_S. No gap is allowed within one
    replica, which never reports a death twice.
    """
    slack_s = 0.0 if earlier.reporters == later.reporters else APART_S
    return earlier.ended_at is None or later.at < earlier.ended_at + slack_s


def _merged(alike: Sequence[DeathReport]) -> DeathReport:
    """Merge several replicas' reports of one death into one, which ends when the last replica ends it.

    The counts are not summed, because each replica counts the Pods that any replica marked.
    """
    fullest = max(alike, key=lambda each: (each.marked, sum(each.spared.values())))
    last = max(alike, key=lambda each: (each.ending != UNKNOWN, each.ended_at or inf))
    return replace(
        fullest,
        at=alike[0].at,
        marked_at=min((each.marked_at for each in alike if each.marked_at is not None), default=None),
        ending=last.ending,
        ended_at=last.ended_at,
        reporters=tuple(sorted({pod for each in alike for pod in each.reporters})),
    )


def _with_death(report: DeathReport, members: Iterable[MemberEvent], moves: Iterable[Move]) -> DeathReport:
    """Add the time of the ring's failure declaration, and the group of the resulting address moves, to a report."""
    death = death_before(report.node, report.at, members, moves)
    return replace(report, declared_dead_at=death.declared_at, group=death.group)
