"""Compares `vipring timeline` with the packets and faults of a storm."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from itertools import pairwise, takewhile
from operator import itemgetter
from typing import Any, NamedTuple

from announcer.layer2.claims.holders import POLL_S
from chaos.instruments.recorder_figures import FrameRecord

WITHIN_S = 0.1
CROSSING_S = 0.25
"""A responder that waits for the processor may repeat a frame so long after its successor's first. Then it is fenced."""
NEXT_FRAME_S = 1.25
"""A new owner repeats its announcement at least this often."""
DUEL_S = 0.5
HEARTBEAT_S = 0.1
REJOIN_S = 0.25
"""The ring pings a dead member this often."""


class WireMove(NamedTuple):
    """`crossed`: a former owner announced again, just after its successor and without a probe."""

    at: float
    address: str
    previous: str | None
    owner: str
    crossed: bool = False


def wire_moves(record: FrameRecord, nodes: Mapping[str, str], ahead: float) -> list[WireMove]:
    """Each announcement of an address by another node than the one before, in wall time."""
    assert not record.lost
    moves: list[WireMove] = []
    last: dict[str, WireMove] = {}
    asked: dict[tuple[str, str], float] = {}
    lost: dict[tuple[str, str], float] = {}
    for index, frame in enumerate(record.frames):
        at = frame.at + ahead
        if frame.kind == "probe":
            asked[frame.target, nodes.get(frame.mac, "")] = at
        if frame.kind != "announcement":
            continue
        before, node = last.get(frame.sender), nodes[frame.mac]
        # A node that really takes the address back probes for it first.
        key = frame.sender, node
        crossed = lost.get(key, 0.0) > max(asked.get(key, 0.0), at - CROSSING_S)
        if before is not None:
            if before.owner == node or (crossed and _goes_on(before, record.frames[index:], nodes)):
                continue
            lost[frame.sender, before.owner] = at
        last[frame.sender] = WireMove(at, frame.sender, before.owner if before else None, node, crossed)
        moves.append(last[frame.sender])
    return moves


def _goes_on(move: WireMove, later: Sequence[Any], nodes: Mapping[str, str]) -> bool:
    """Whether the new owner repeats its announcement without a probe. If not, it has given way to the former one."""
    for frame in takewhile(lambda each: each.at - later[0].at < NEXT_FRAME_S, later):
        if nodes.get(frame.mac) == move.owner:
            if frame.kind == "announcement" and frame.sender == move.address:
                return True
            if frame.kind == "probe" and frame.target == move.address:
                return False
    return False


class Verdict(NamedTuple):
    """`excused` counts the wire's moves that are missing within a period that the timeline calls unwitnessed."""

    problems: list[str]
    errors_s: list[float]
    excused: int


def _is_duel(move: WireMove, wire: Sequence[WireMove], timeline: Mapping[str, Any]) -> bool:
    """Whether two owners have met, and announced in turn for a moment. The timeline must then show both."""
    back = (move.address, move.owner, move.previous)
    undone = any(each[1:4] == back and abs(each.at - move.at) < DUEL_S for each in wire)
    return undone and any(
        set(period["owners"] or ()) >= {move.previous, move.owner}
        and period["start"] < move.at < period["end"] + DUEL_S
        for each in timeline["addresses"]
        if each["address"] == move.address
        for period in each["periods"]
    )


def _ambiguous(wire: Sequence[WireMove]) -> dict[WireMove, WireMove]:
    """Each takeover by a third node just after two owners' frames have crossed, and that crossing.

    The successor has no time to repeat its announcement, so the wire does not show which of the two gave way.
    """
    return {
        takeover: move
        for move, takeover in pairwise(sorted(wire, key=lambda each: each.address))
        if move.crossed
        and takeover.address == move.address
        and takeover.owner != move.previous
        and takeover.at - move.at < CROSSING_S
    }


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
    """The timeline's entry for each move on the wire that has one."""
    found = {}
    for key in {(move.address, move.owner) for move in wire}:
        same = sorted((each for each in told if (each["address"], each["to"]) == key), key=itemgetter("at"))
        found |= _aligned([move for move in wire if (move.address, move.owner) == key], same)
    return found


def _is_unwitnessed(move: WireMove, timeline: Mapping[str, Any]) -> bool:
    """Whether no speaker was watching. After a crossed frame, only the successor knows whether it gave way."""
    needed = (None, move.previous) if move.crossed else (None,)
    gaps = (gap for gap in timeline["unwitnessed"] if gap["node"] in needed)
    return any(gap["start"] - WITHIN_S <= move.at <= gap["end"] for gap in gaps)


def compare(timeline: Mapping[str, Any], wire: Sequence[WireMove]) -> Verdict:
    """Match the wire's moves one to one. The last 0.5 s are left out, since the speakers answered earlier."""
    until_at = timeline["until"] - 0.5
    told = [move for move in timeline["moves"] if move["to"] is not None]
    problems, errors, excused = [], {}, []
    ambiguous, entries = _ambiguous(wire), _entries(wire, told)
    for move in wire:
        if best := entries.get(move):
            told.remove(best)
            errors[move] = abs(best["at"] - move.at)
            former = {move.previous}
            if (crossing := ambiguous.get(move)) and _is_duel(crossing, wire, timeline):
                former.add(crossing.previous)
            elif crossing and crossing not in errors:
                former = {crossing.previous}
            after_gap = any(each.address == move.address and each.owner == move.previous for each in excused)
            if best["from"] not in former and not after_gap:
                problems.append(f"wrong former owner: {best}, on the wire {move}")
        elif _is_unwitnessed(move, timeline):
            excused.append(move)
        elif move.at < until_at and move not in ambiguous.values() and not _is_duel(move, wire, timeline):
            problems.append(f"missing: {move}")
    for move in excused:
        same = [each for each in told if (each["address"], each["to"]) == (move.address, move.owner)]
        # A witness may have heard a repetition later, and then says how much earlier the move may have been.
        late = [each for each in same if 0 < each["at"] - move.at <= each["uncertainty_s"]]
        # A restarted owner announces again. If nobody witnessed how it got the address, no former owner is named.
        ends = min(
            (each.at for each in wire if each.address == move.address and each.at > move.at), default=math.inf
        )
        # After a crossed frame, the successor is named.
        named = (None, move.previous) if move.crossed else (None,)
        late += (each for each in same if each["from"] in named and move.at < each["at"] < ends)
        told = [each for each in told if each not in late[:1]]
    problems += (f"invented: {each}" for each in told if each["from"] != each["to"] and each["at"] < until_at)
    return Verdict(problems, list(errors.values()), len(excused))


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
