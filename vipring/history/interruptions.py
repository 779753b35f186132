"""Finds the periods in which nodes were paused or cut off, and did not restart. Pure; times are those of sources.py.

The ring takes such a node for dead, and a node that is cut off takes the others for dead. Its own journal shows what happened.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple

from speaker.journal.journal import DEAF_S
from vipring.history.members import Departure, news
from vipring.history.model import Interruption, Silence
from vipring.history.sources import NOTICED_S, Source, Span, deaf, limited, stalls

TOGETHER_S: Final = 3.0
"""Silences that begin within this time are one interruption. A link that keeps its carrier counts as lost after up to 2.8 s."""
EDGE_S: Final = 0.5
"""An entry that is this close to either end of a silence may belong outside it."""
SHORTEST_S: Final = 1.0
"""Without a verdict, a shorter loss of all links is left out. A few lost probes look the same."""

_OF_WITHDRAWAL: Final = {"linkDown": Silence.NO_CARRIER, "linkNotProven": Silence.CUT_OFF}


class _Absence(NamedTuple):
    """The silence of one node. `end` is infinite while it lasts. Without a `kind`, it has lost a link in an unknown way."""

    start: float
    end: float
    node: str
    kind: Silence | None


class _Verdict(NamedTuple):
    at: float
    node: str
    witness: str


def interruptions(
    sources: Sequence[Source], gone: Mapping[str, Sequence[Departure]], now: float
) -> list[Interruption]:
    """The interruptions in order. `gone` has each node's departures."""
    record = _Record(sources, gone)
    own = record.own_absences()
    found = [
        *_together(each for each in own if each.kind is not Silence.PAUSED),
        *_together(each for each in own if each.kind is Silence.PAUSED),
        *_together(record.unexplained_absences(own)),
    ]
    return sorted(filter(None, (record.interruption(each, now) for each in found)), key=lambda each: each.at)


def _together(absences: Iterable[_Absence]) -> list[list[_Absence]]:
    """Groups whose absences begin at about the same time, and all overlap."""
    groups: list[list[_Absence]] = []
    for absence in sorted(absences, key=lambda each: each.start):
        last = groups[-1] if groups else []
        if last and absence.start < min(last[0].start + TOGETHER_S, *(each.end for each in last)):
            last.append(absence)
        else:
            groups.append([absence])
    return groups


class _Record:
    """What the journals say of the contact between nodes."""

    def __init__(self, sources: Sequence[Source], gone: Mapping[str, Sequence[Departure]]) -> None:
        self._sources = sources
        self._gone = gone
        self._runs: defaultdict[str, list[Source]] = defaultdict(list)
        self._verdicts: defaultdict[str, list[_Verdict]] = defaultdict(list)
        """Under the dead node, and under the witness."""
        self._contacts: defaultdict[str, list[float]] = defaultdict(list)
        """When a node heard another, or was heard."""
        self._kernel_answers: defaultdict[str, list[float]] = defaultdict(list)
        for source in sources:
            self._add(source)
        for times in self._contacts.values():
            times.sort()

    def _add(self, source: Source) -> None:
        run, started = source.run, source.started
        self._runs[run.node].append(source)
        heard = [(each.at, each.node) for each in run.sightings.entries if each.event == "announced"]
        for entry in (each for each in news(run) if each.name != run.node):
            if entry.event in ("joined", "alive", "limited", "restored"):
                heard.append((entry.at, entry.name))
            elif entry.event == "dead":
                for node in (entry.name, run.node):
                    self._verdicts[node].append(_Verdict(started + entry.at, entry.name, run.node))
        for at, other in heard:
            for node in (other, run.node):
                self._contacts[node].append(started + at)
        for entry in run.local.entries:
            if entry.event == "lastHeard" and "kernelAnswers" in entry.detail.split():
                self._kernel_answers[entry.name].append(started + entry.at)

    # Each node's absences

    def own_absences(self) -> list[_Absence]:
        """Those that a node's own journal shows. A node's absences do not overlap."""
        signs = [(source, [*_deafness(source), *_withdrawals(source)]) for source in self._sources]
        unplugged = [each.start for _, own in signs for each in own if each.kind is Silence.NO_CARRIER]
        found = []
        for source, own in signs:
            node, reached = source.run.node, -inf
            # A node without addresses only records that it may own none. That has other causes too.
            lost = [*unplugged, *map(_silent_since, self._deaths(node))]
            own.extend(
                _Absence(*span, node, None)
                for span in limited(source)
                if any(abs(span.start - at) < NOTICED_S for at in lost)
            )
            for sign in sorted(own, key=lambda each: each.start + (EDGE_S if each.kind is None else 0.0)):
                if sign.start >= reached:
                    absence = self._dated(sign)
                    reached = absence.end
                    if absence.end <= source.covers(source.run.local).end:
                        found.append(absence)
        return found

    def _dated(self, sign: _Absence) -> _Absence:
        """After a verdict a node stops probing, so only the next contact shows that its link is back."""
        contacts = self._contacts[sign.node]
        index = bisect_right(contacts, sign.start + EDGE_S)
        contact = contacts[index] if index < len(contacts) else inf
        end = min(sign.end, contact)
        if sign.kind is Silence.PAUSED:
            return sign._replace(end=end)
        judged = any(sign.start < each.at < end + NOTICED_S for each in self._verdicts[sign.node])
        heard = (each.heard for each in self._deaths(sign.node) if each.heard is not None)
        start = next((at for at in heard if abs(at - sign.start) < EDGE_S), sign.start)
        return sign._replace(start=start, end=contact if judged else end)

    def unexplained_absences(self, own: Sequence[_Absence]) -> Iterator[_Absence]:
        """Those of which only the others know. Most witnesses must agree, and one that was absent itself has no say."""
        for node in self._gone:
            for death in self._deaths(node):
                span = Span(_silent_since(death), death.back)
                source = self._running(node, span)
                absent = {each.node for each in own if each.start < span.end and span.start < each.end}
                if source is None or span.end == inf or node in absent or _has_stalled(source, span):
                    continue
                voters = self._witnesses(span) - absent - {node}
                agree = {each.witness for each in self._verdicts_on(node, span)}
                if 2 * len(agree & voters) > len(voters):
                    yield _Absence(*span, node, Silence.UNREACHABLE)

    # Interruptions

    def interruption(self, group: Sequence[_Absence], now: float) -> Interruption | None:
        """None unless all nodes have lost their links, or the ring has declared one of these nodes dead."""
        kind = _kind(group)
        common = Span(max(each.start for each in group), min(each.end for each in group))
        others = self._runs.keys() - {each.node for each in group}
        all_nodes = (
            kind in _OF_WITHDRAWAL.values()
            and len(group) > 1
            and common.end - common.start >= SHORTEST_S
            and not any(self._running(node, Span(common.start, common.start)) for node in others)
        )
        if not all_nodes:
            group = [each for each in group if self._was_missed(each)]
            if not group:
                return None
            kind = _kind(group)
        nodes = {each.node for each in group}
        span = Span(min(each.start for each in group), max(each.end for each in group))
        first_back = min(each.end for each in group)
        verdicts = [each.at for node in nodes for each in self._verdicts_on(node, span)]
        return Interruption(
            at=round(span.start, 3),
            kind=kind,
            nodes=tuple(sorted(nodes)),
            all_nodes=all_nodes,
            seconds=round(min(span.end, now) - span.start, 3),
            first_back_at=round(first_back, 3) if first_back < inf else None,
            ended_at=round(span.end, 3) if span.end < inf else None,
            declared_dead_at=round(min(verdicts), 3) if verdicts else None,
            taken_for_dead=tuple(sorted(self._taken_for_dead(nodes, span))),
        )

    def _was_missed(self, absence: _Absence) -> bool:
        """Whether the ring has given up the node. If its kernel still answered, only its speaker was silent."""
        span = Span(absence.start, absence.end)
        answered = any(span.start - NOTICED_S < at < span.end for at in self._kernel_answers[absence.node])
        return bool(self._verdicts_on(absence.node, span)) and not answered

    def _taken_for_dead(self, nodes: set[str], span: Span) -> set[str]:
        """The other nodes that only these have declared dead, and that ran all the time."""
        verdicts = (each for node in nodes for each in self._verdicts[node] if _within(each, span))
        return {
            other
            for other in {each.node for each in verdicts} - nodes
            if self._running(other, span)
            and all(each.witness in nodes for each in self._verdicts_on(other, span))
        }

    # Look-ups

    def _deaths(self, node: str) -> list[Departure]:
        return [each for each in self._gone.get(node, ()) if each.event == "dead"]

    def _verdicts_on(self, node: str, span: Span) -> list[_Verdict]:
        return [each for each in self._verdicts[node] if each.node == node and _within(each, span)]

    def _running(self, node: str, span: Span) -> Source | None:
        """The node's speaker, if one process ran throughout."""
        runs = self._runs.get(node, ())
        return next((each for each in runs if _contains(each.covers(each.run.local), span)), None)

    def _witnesses(self, span: Span) -> set[str]:
        return {
            each.run.node
            for each in self._sources
            if each.run.members.until and _contains(each.covers(each.run.members), span)
        }


def _deafness(source: Source) -> list[_Absence]:
    """The periods in which a node's responder did not run, or got no answer from any host."""
    run, stalled = source.run, [each.start for each in stalls(source)]
    written = [source.started + each.at for log in (run.members, run.claims) for each in log.entries]
    found: list[_Absence] = []
    for start, heard in deaf(source):
        end = heard - DEAF_S
        if run.joined is None or start < source.started + run.joined:
            # A speaker records no stall that began before it joined.
            continue
        stall = next((at for at in stalled if start <= at < min(heard, start + NOTICED_S)), None)
        if stall is None:
            # On a busy node, the next probe may come too late to prolong the period.
            goes_on = bool(found) and found[-1].kind is Silence.CUT_OFF and start < found[-1].end + NOTICED_S
            found.append(_Absence(found.pop().start if goes_on else start, end, run.node, Silence.CUT_OFF))
        elif end < inf and not any(stall + EDGE_S < at < end - EDGE_S for at in written):
            found.append(_Absence(stall, end, run.node, Silence.PAUSED))
    return found


def _withdrawals(source: Source) -> Iterator[_Absence]:
    """The periods for which a node gave up its addresses for lack of a link. A hold-down time may lengthen them."""
    ends = [span.end for span in limited(source)]
    ends += (source.started + each.at for each in source.run.claims.entries if each.event == "announced")
    ends.sort()
    reached = -inf
    for entry in source.run.claims.entries:
        at = source.started + entry.at
        if entry.event == "withdrawn" and entry.reason in _OF_WITHDRAWAL and at > reached:
            index = bisect_right(ends, at)
            reached = ends[index] if index < len(ends) else inf
            yield _Absence(at, reached, source.run.node, _OF_WITHDRAWAL[entry.reason])


def _kind(group: Iterable[_Absence]) -> Silence:
    """Nodes that have lost their links in different ways count as cut off."""
    kinds = {each.kind for each in group if each.kind is not None}
    return kinds.pop() if len(kinds) == 1 else Silence.CUT_OFF


def _silent_since(death: Departure) -> float:
    return min(at for at in (death.heard, death.suspected, death.at) if at is not None)


def _has_stalled(source: Source, span: Span) -> bool:
    stalled = (source.started + each.at for each in source.run.local.entries if each.event == "stalled")
    return any(span.start - TOGETHER_S < at < span.end for at in stalled)


def _within(verdict: _Verdict, span: Span) -> bool:
    """A verdict may come just after the return."""
    return span.start <= verdict.at <= span.end + EDGE_S


def _contains(outer: Span, inner: Span) -> bool:
    return outer.start < inner.start and inner.end <= outer.end
