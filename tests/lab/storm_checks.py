"""Compares `vipring timeline` with the packets and faults of a storm.

The packets show who announced, but not who gave way. So announcements in turn are compared by their result,
and all other moves one to one. docs/timeline.md states the same limit.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from operator import itemgetter
from typing import Any, NamedTuple

from announcer.layer2.claims.holders import POLL_S
from chaos.instruments.recorder_figures import FrameRecord
from vipring.history.tenures import SAME_S

WITHIN_S = 0.1
IN_TURN_S = SAME_S + WITHIN_S
"""By the speakers' clocks, moves that are this close on the wire may be within the timeline's limit."""
THIRD_FRAME_S = 0.25, 0.5
"""A new owner repeats its announcement after 0.1 s and 0.3 s."""
HEARTBEAT_S = 0.1
REJOIN_S = 0.25
"""The ring pings a dead member this often."""


class WireMove(NamedTuple):
    """`owner` announced from `at` until `last`, after `previous` had. It `stayed` if it sent the third frame on time."""

    at: float
    address: str
    previous: str | None
    owner: str
    last: float
    stayed: bool = False


def wire_moves(record: FrameRecord, nodes: Mapping[str, str], ahead: float) -> list[WireMove]:
    """Each announcement of an address by another node than the one before, in wall time."""
    assert not record.lost
    moves: list[WireMove] = []
    latest: dict[str, int] = {}
    for frame in record.frames:
        if frame.kind != "announcement":
            continue
        at, address, node = frame.at + ahead, frame.sender, nodes[frame.mac]
        before = moves[latest[address]] if address in latest else None
        if before is not None and before.owner == node:
            stayed = before.stayed or THIRD_FRAME_S[0] < at - before.at < THIRD_FRAME_S[1]
            moves[latest[address]] = before._replace(last=at, stayed=stayed)
        else:
            latest[address] = len(moves)
            moves.append(WireMove(at, address, before.owner if before else None, node, at))
    return moves


def without_dropped(
    timeline: Mapping[str, Any], wire: Sequence[WireMove], unplugged: Sequence[tuple[str, float, float]]
) -> tuple[dict[str, Any], list[WireMove], int]:
    """Leave out the takeovers whose frames the switch dropped, and count them.

    Their node has announced, and the record has that late or never. The comparison of such an address resumes after
    its first move to another node once the link is back.
    """
    spans = []
    for move in timeline["moves"]:
        mine = [each for each in wire if each.address == move["address"]]
        if any(each.owner == move["to"] and abs(each.at - move["at"]) <= WITHIN_S for each in mine):
            continue
        former = {move["from"], *[each.owner for each in mine if each.at < move["at"]][-1:]}
        for node, start, end in unplugged:
            if node == move["to"] and former != {node} and start - WITHIN_S < move["at"] < end:
                resumes = next((each.at for each in mine if each.at > end and each.owner != node), math.inf)
                spans.append((move["address"], move["at"], resumes + WITHIN_S))

    def kept(address: str, at: float) -> bool:
        return not any(address == each and start <= at <= end for each, start, end in spans)

    moves = [move for move in timeline["moves"] if kept(move["address"], move["at"])]
    return {**timeline, "moves": moves}, [each for each in wire if kept(each.address, each.at)], len(spans)


def _aligned(wire: Sequence[WireMove], told: Sequence[Any]) -> dict[WireMove, Any]:
    """Pair two series in order: as many moves as possible, and then with the least error."""

    def score(pairs):
        return len(pairs), -sum(abs(entry["at"] - move.at) for move, entry in pairs.items())

    best = [{} for _ in range(len(told) + 1)]  # by the number of entries considered
    for move in wire:
        before, best = best, [{}]
        for index, entry in enumerate(told):
            pair = {move: entry} if abs(entry["at"] - move.at) <= WITHIN_S else {}
            best.append(max(before[index + 1], best[index], before[index] | pair, key=score))
    return best[-1]


def _entries(wire: Sequence[WireMove], told: Sequence[Any]) -> dict[WireMove, Any]:
    """The timeline's entry for each of an address's moves that has one."""
    found = {}
    for node in {move.owner for move in wire}:
        same = [each for each in told if each["to"] == node]
        found |= _aligned([move for move in wire if move.owner == node], same)
    return found


class Verdict(NamedTuple):
    """`errors_s` has the error of each move that has its own entry.

    `excused` counts the moves that are missing in an unwitnessed period, and `in_turn` the witnessed ones of which
    only the result is compared.
    """

    problems: list[str]
    errors_s: list[float]
    excused: int
    in_turn: int


def compare(timeline: Mapping[str, Any], wire: Sequence[WireMove]) -> Verdict:
    """Compare every address. The last 0.5 s are left out, since the speakers answered earlier."""
    until_at = timeline["until"] - 0.5
    blind = [gap for gap in timeline["unwitnessed"] if gap["node"] is None]
    told = sorted((move for move in timeline["moves"] if move["to"] is not None), key=itemgetter("at"))
    problems, errors, excused, in_turn = [], [], 0, 0
    for address in sorted({move.address for move in wire} | {each["address"] for each in told}):
        one = _Address([each for each in told if each["address"] == address], address, wire)
        for series in _series(one.wire):
            start, end = series[0].at, series[-1].at
            if end >= until_at:
                one.ignore(series)
            elif any(gap["start"] - WITHIN_S <= end and start <= gap["end"] for gap in blind):
                excused += one.unwitnessed(series)
            elif len(series) > 1:
                in_turn += len(series)
                one.in_turn(series)
            else:
                one.single(series[0])
        invented = (each for each in one.spare if each["from"] != each["to"] and each["at"] < until_at)
        problems += (*one.problems, *(f"invented: {each}" for each in invented))
        errors += (abs(entry["at"] - move.at) for move, entry in one.entries.items())
    return Verdict(problems, errors, excused, in_turn)


def _series(wire: Sequence[WireMove]) -> Iterator[list[WireMove]]:
    """One address's moves in series. Within a series, each follows the one before within IN_TURN_S."""
    series: list[WireMove] = []
    for move in wire:
        if series and move.at - series[-1].at >= IN_TURN_S:
            yield series
            series = []
        series.append(move)
    if series:
        yield series


class _Address:
    """Follows one address through its series of moves. `spare` has the entries that nothing explains so far."""

    def __init__(self, told: Sequence[Any], address: str, wire: Sequence[WireMove]) -> None:
        self.told = told
        self.wire = [move for move in wire if move.address == address]
        self.entries = _entries(self.wire, told)
        self.spare = [each for each in told if not any(each is paired for paired in self.entries.values())]
        self.problems: list[str] = []
        self._owners: set[str | None] = {None}
        """The nodes that the timeline may take for the owner now. If it is empty, any."""

    def single(self, move: WireMove) -> None:
        """It needs its entry, unless it only settles announcements in turn as the timeline has them."""
        settles = move.owner in self._owners and self._owner_at(move.at) == move.owner
        if move not in self.entries and not settles:
            self.problems.append(f"missing: {move}")
        self._check_former([move])
        self._check_result([move])

    def in_turn(self, series: Sequence[WireMove]) -> None:
        """Any of these moves may be missing or doubled."""
        self._check_former(series)
        self.ignore(series)
        self._check_result(series)

    def unwitnessed(self, series: Sequence[WireMove]) -> int:
        """Returns how many of these moves are missing."""
        self._check_former(series)
        if len(series) > 1:
            self.ignore(series)
        missing = [move for move in series if move not in self.entries]
        for move in missing:
            self._accept_first(partial(_is_late, move))
        self._owners = set() if missing else {move.owner for move in series}
        return len(missing)

    def ignore(self, series: Sequence[WireMove]) -> None:
        """Accept further entries for these nodes, at about the time of their frames."""
        for move in series:
            start, end = move.at - WITHIN_S, min(move.last, series[-1].at) + SAME_S
            self.spare = [
                each for each in self.spare if each["to"] != move.owner or not start <= each["at"] <= end
            ]

    def _check_former(self, series: Sequence[WireMove]) -> None:
        allowed = self._owners | ({move.owner for move in series} if len(series) > 1 else set())
        for move in series:
            if self._owners and move in self.entries and self.entries[move]["from"] not in allowed:
                self.problems.append(f"wrong former owner: {self.entries[move]}, on the wire {move}")

    def _check_result(self, series: Sequence[WireMove]) -> None:
        """The last node is the owner if it repeats its announcement. If not, it may have given way to a crossing frame."""
        last = series[-1]
        rivals = [move for move in self.wire if move.at <= last.at and last.at - IN_TURN_S < move.last]
        self._owners = {last.owner}
        if not last.stayed:
            self._owners |= {move.owner for move in (*series, *rivals)}
            self.ignore(rivals)
        shown = self._owner_at(last.at + SAME_S)
        if shown not in self._owners:
            self.problems.append(f"wrong result: {shown} after {series}")
        elif shown != last.owner:
            self._accept_first(
                lambda each: each["to"] == last.owner and last.at < each["at"] <= last.last + WITHIN_S
            )

    def _accept_first(self, fits: Callable[[Mapping[str, Any]], bool]) -> None:
        if (entry := next(filter(fits, self.spare), None)) is not None:
            self.spare.remove(entry)

    def _owner_at(self, at: float) -> str | None:
        return next((each["to"] for each in reversed(self.told) if each["at"] < at), None)


def _is_late(move: WireMove, entry: Mapping[str, Any]) -> bool:
    """Whether an entry stands for an unwitnessed move, by a later announcement of its owner."""
    late_s = entry["at"] - move.at
    # A restarted owner announces again. If nobody witnessed how it got the address, no former owner is named.
    restarted = entry["from"] is None and entry["at"] <= move.last + WITHIN_S
    return entry["to"] == move.owner and late_s > 0 and (late_s <= entry["uncertainty_s"] or restarted)


def check_deaths(storm, timeline) -> int:
    """The time without an owner begins at the last heartbeat before the power-off. Returns how many moves say so."""
    checked = 0
    started = {each["node"]: each["started"] for each in timeline["speakers"]}
    for node, cut in storm.cuts:
        for move in timeline["moves"]:
            if (
                move["from"] == node != move["to"]
                and cut + 0.2 < move["at"] < cut + 3.0
                and move["ownerless_s"] is not None
            ):
                # A node that is elected for another reason just then finds the address free before the verdict.
                phases = {phase["name"]: phase["at"] for phase in move["phases"]}
                if abs(phases.get("elected", 0.0) - phases.get("declaredDead", -1.0)) < 0.02:
                    # A speaker that has just started may hold its first election before it hears the verdict.
                    new = 0 < phases["elected"] - (started[move["to"]] or 0.0) < 1.0
                    assert move["cause"] == "nodeDead" or (new and move["cause"] == "speakerJoined"), move
                # A successor that was elected earlier, or resumes without an election, counts from its last poll.
                interval_s = POLL_S if phases.get("elected", 0.0) < cut else HEARTBEAT_S
                starts = cut, *_away_since(node, cut, storm.unplugged, timeline["members"])
                too_long = [move["ownerless_s"] - (move["at"] - start) for start in starts]
                least, most = -HEARTBEAT_S - WITHIN_S, interval_s + WITHIN_S
                assert any(least <= each <= most for each in too_long), f"too long by {too_long} s: {move}"
                checked += 1
    return checked


def _away_since(node, cut, unplugged, members):
    """The start of a disconnection after which the node had no time to rejoin before its power-off."""
    back = [each["at"] for each in members if each["node"] == node and each["event"] in ("joined", "alive")]
    for name, start, end in unplugged:
        if name == node and 0 < cut - end < REJOIN_S and not any(end < at < cut for at in back):
            yield start
