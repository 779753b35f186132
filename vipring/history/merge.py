"""Merges the speakers' journals and the reporter's reports into one timeline. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import Final

from msgspec.structs import replace

from speaker.decide.diagnosis import parse
from speaker.journal.causes import Cause, in_words
from vipring.history.interruptions import interruptions
from vipring.history.journals import Journals
from vipring.history.members import departures, member_events, session_events
from vipring.history.model import AddressHistory, Move, Timeline
from vipring.history.moves import History
from vipring.history.reports import reporter_sources, reports
from vipring.history.resets import resets
from vipring.history.sources import Span, gaps, journal_sources, sources_of
from vipring.history.tenures import evidence, tenures
from vipring.history.waits import Waits

GROUP_S: Final = 5.0
"""The longest pause between address moves with the same cause that still keeps them in one group.

A lower value splits one slow takeover. A higher one merges separate incidents.
"""


def merge(journals: Journals, since: float) -> Timeline:
    """What happened from `since` (seconds since 1970) until the journals were collected."""
    period = Span(min(since, journals.wall), journals.wall)
    sources = sources_of(journals)
    members = member_events(sources)
    gone = departures(sources, members)
    missing = gaps(journals, sources, members, Span(-inf, period.end))
    blind = [Span(gap.start, gap.end) for gap in missing if gap.node is None]
    covered: dict[str, list[Span]] = {}
    for source in sources:
        covered.setdefault(source.run.node, []).append(source.covers(source.run.claims))
    interrupted = interruptions(sources, gone, period.end)
    waits = Waits(sources, interrupted)
    moves: list[Move] = []
    addresses = []
    for address, known in sorted(evidence(sources).items(), key=lambda item: _order(item[0])):
        history = History(address, known, tenures(known, covered, gone, blind), gone, covered, blind)
        recent = [move for move in history.moves(period.end) if move.at >= period.start]
        moves += (replace(move, waits=waits.of(move)) for move in recent)
        if (periods := history.periods(period)) or recent:
            addresses.append(AddressHistory(address, history.services, periods))
    grouped, speakers = _grouped(sorted(moves, key=lambda move: move.at)), journal_sources(journals, sources)
    reporters = reporter_sources(journals, speakers)
    return Timeline(
        since=round(period.start, 3),
        until=round(period.end, 3),
        moves=grouped,
        addresses=tuple(addresses),
        members=tuple(replace(each, at=round(each.at, 3)) for each in members if each.at >= period.start),
        sessions=tuple(
            replace(each, at=round(each.at, 3)) for each in session_events(sources) if each.at >= period.start
        ),
        unwitnessed=tuple(
            replace(gap, start=round(max(gap.start, period.start), 3), end=round(gap.end, 3))
            for gap in missing
            if gap.end > period.start
        ),
        speakers=speakers,
        reports=tuple(
            each
            for each in reports(journals, reporters, members, grouped)
            if (each.ended_at or inf) >= period.start
        ),
        reporters=reporters,
        resets=tuple(each for each in resets(sources, members, grouped) if each.at >= period.start),
        interruptions=tuple(each for each in interrupted if (each.ended_at or inf) >= period.start),
    )


def _order(address: str) -> tuple[int, int]:
    parsed = parse(address)
    return (parsed.version, int(parsed)) if parsed else (0, 0)


def _grouped(moves: Iterable[Move]) -> tuple[Move, ...]:
    """Give the address moves of each incident, such as one node's death, a common `group` number.

    Moves are compared by the text of their cause instead of its code, because the text names the responsible node.
    """
    found = []
    count = 0
    groups: dict[tuple[str, bool, float], tuple[int, float, set[str]]] = {}
    for move in moves:
        declarations = [
            each.at for each in move.phases if each.name == "declaredDead" and move.cause == Cause.NODE_DEAD
        ]
        key = (
            in_words(move.cause, move.previous, move.owner),
            move.owner is None,
            max(declarations, default=0.0),
        )
        number, last, addresses = groups.get(key, (0, -inf, set()))
        if move.at - last > GROUP_S or move.address in addresses:
            count += 1
            number, addresses = count, set()
        addresses.add(move.address)
        groups[key] = number, move.at, addresses
        found.append(replace(move, group=number))
    return tuple(found)
