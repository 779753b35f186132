"""Judges the document of `vipring timeline --json` by what really happened, in the simulator or in the lab.

The tolerances are the promises of docs/reference/timeline.md. Nothing here is imported from the product.
"""

from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

CLOSE_S = 0.35
"""Moves of one address that are closer together are contested."""
TWO_OWNERS_S = 1.25
"""When one of two owners gives way, the other's announcement may follow this much later."""
POLL_S = 0.25
"""The time without an owner may be this much too long."""
ROUNDED_S = 0.002
NOTICED_S = 1.0
"""A fault is noticed within this time, so a witness is in doubt for so long before."""
BACK_S = 3.0
"""After a fault's end, its node takes this long to start, join and prove its link."""
WITNESS_AGE_S = 5.0
RESTARTS = ("start", "die", "leave")
ISOLATES = ("cut", "deaf", "ring-cut")
RIVAL_CAUSES = ("speakerJoined", "linkRestored", "stalled", "maintenance", "maintenanceOver", "nodeChanged")
"""These may have begun a move before the owner's death was known."""


class Frame(NamedTuple):
    """An announcement. It `arrives` unless its node is cut off."""

    at: float
    address: str
    node: str
    arrives: bool = True


class Trouble(NamedTuple):
    """A fault of one node. `kind` is that of the simulator."""

    start: float
    end: float
    node: str
    kind: str


class Truth(NamedTuple):
    """`deaths` has the time, node and duration of each. `owners` has who answers for each address in the end.

    In the `unnoticed` periods a speaker without a live peer was cut off, and could not know that it was no witness.
    Only the simulator knows the `troubles`, which include each node's start. Gaps, causes and periods are judged by
    them.
    """

    frames: list[Frame]
    deaths: list[tuple[float, str, float]]
    owners: dict[str, list[str]]
    unnoticed: Sequence[tuple[float, float]] = ()
    troubles: Sequence[Trouble] = ()


class Judge:
    """Times may be off by `within_s`. `counts` says how much was compared, and how much was not."""

    def __init__(self, timeline, truth, within_s):
        self.timeline = timeline
        self.truth = truth
        self.within_s = within_s
        self.blind = [(gap["start"], gap["end"]) for gap in timeline["unwitnessed"] if gap["node"] is None]
        self.blind += truth.unnoticed
        self.counts = Counter()

    def compare(self):
        """Add to `counts`, and yield one line for each difference. It begins with its kind."""
        periods = {each["address"]: each["periods"] for each in self.timeline["addresses"]}
        for address in sorted({*self.truth.owners, *periods}):
            frames = [each for each in self.truth.frames if each.address == address]
            moves = [each for each in self.timeline["moves"] if each["address"] == address and each["to"]]
            yield from self._compare_frames(frames, moves)
            for move in moves:
                yield from (f"{kind}: {move}" for kind in self._compare_move(move, frames, moves))
            shown = periods[address][-1]["owners"] if periods.get(address) else ()
            if list(shown or ()) != self.truth.owners.get(address):
                yield f"wrong owner in the end: {shown} for {address}"
        if self.truth.troubles:
            yield from self._invented_gaps()
            yield from self._invented_interruptions()
            for move in self.timeline["moves"]:
                yield from (f"{kind}: {move}" for kind in self._unexplained(move, periods[move["address"]]))

    def _invented_interruptions(self):
        """A pause needs a stall. A cut needs a lost link, unless no other node was left to answer."""
        nodes = {each.node for each in self.truth.troubles}
        for told in self.timeline["interruptions"]:
            start = told["at"] - BACK_S
            end = told["at"] + told["seconds"]
            during = [each for each in self.truth.troubles if each.start < end and start < each.end]
            for node in told["nodes"]:
                own = {each.kind for each in during if each.node == node}
                alone = {each.node for each in during} >= nodes - {node}
                supported = {
                    "paused": "stall" in own,
                    "cutOff": own & {"cut", "deaf"} or alone,
                    "unreachable": during,
                }
                if not supported.get(told["kind"]):
                    yield f"invented interruption: {told}"

    def _invented_gaps(self):
        """A period without a witness needs a lost journal, and a reason why each node was no witness."""
        troubles = self.truth.troubles
        restarted = max(each.end for each in troubles if each.kind in RESTARTS)
        # An isolated speaker declares the others dead. The timeline doubts them until it is back, or has restarted.
        isolated = {each.node for each in troubles if each.kind in ISOLATES}
        of_all = [each for each in troubles if each.node in isolated and each.kind in (*ISOLATES, *RESTARTS)]
        for gap in (each for each in self.timeline["unwitnessed"] if each["node"] is None):
            for node in sorted({each.node for each in troubles}):
                excused = gap["start"]
                for each in (each for each in troubles if each.node == node or each in of_all):
                    lost = each.node == node and each.kind in RESTARTS
                    if each.kind != "maintenance" and (lost or each.start - NOTICED_S <= excused):
                        excused = max(excused, each.end + BACK_S + WITNESS_AGE_S)
                if gap["end"] > min(excused, restarted + BACK_S):
                    yield f"invented gap: {node} witnessed {gap}"

    def _troubled(self, node, at, after_s):
        """The faults of this node that are about to begin, last, or have ended within `after_s`."""
        own = (each for each in self.truth.troubles if each.node == node and each.kind != "start")
        return [each for each in own if each.start - POLL_S <= at <= each.end + after_s]

    def _unexplained(self, move, periods):
        at, node = move["at"], move["to"]
        if node is None:
            if not self._troubled(move["from"], at, BACK_S):
                yield "invented outage"
        elif not move["contested"] and not self._unwitnessed(at, at + self.within_s):
            shown = next((each["owners"] for each in periods if each["end"] > at + ROUNDED_S), None)
            # An outage counts from the last heartbeat, which may precede a dying node's announcement.
            if node not in (shown or ()) and not any(
                each.start > at for each in self._troubled(node, at, 0.0)
            ):
                yield "wrong period"

    def _has_rival_cause(self, move):
        """Whether another fault of the two nodes explains a move that was under way when the owner died."""
        near = [
            each for node in (move["from"], move["to"]) for each in self._troubled(node, move["at"], BACK_S)
        ]
        return move["cause"] in RIVAL_CAUSES and len(near) > 1

    def _unwitnessed(self, start, end):
        return any(since - self.within_s <= end and start <= until for since, until in self.blind)

    def _compare_frames(self, frames, moves):
        """The timeline follows each change of the announcer. Of a contest, only its result is compared."""
        heard = [each for each in frames if each.arrives]
        for frame in [*heard[:1], *(new for old, new in pairwise(heard) if old.node != new.node)]:
            close = _is_contested(frame.at, frames, self.within_s)
            wait_s = CLOSE_S if close else self.within_s
            later = [each for each in frames[frames.index(frame) :] if each.at < frame.at + 2 * CLOSE_S]
            wins = {each.node for each in later} == {frame.node} and later[-1].at > frame.at + CLOSE_S
            if self._unwitnessed(frame.at - wait_s, frame.at + wait_s):
                self.counts["unwitnessed"] += 1
            elif close and not wins:
                self.counts["contested"] += 1
            else:
                self.counts["compared"] += 1
                if [each["to"] for each in moves if each["at"] <= frame.at + wait_s][-1:] != [frame.node]:
                    yield f"missing: {frame}"

    def _compare_move(self, move, frames, moves):
        at, node = move["at"], move["to"]
        ahead_s = TWO_OWNERS_S if move["cause"] == "twoOwners" else self.within_s
        own = [each.at - at for each in frames if each.node == node]
        if not any(-self.within_s <= each <= ahead_s for each in own):
            yield "invented"
        close_s = min((abs(each["at"] - at) for each in moves if each is not move), default=CLOSE_S * 2)
        if move["contested"]:
            if close_s > CLOSE_S and not _is_contested(at, frames, self.within_s):
                yield "wrongly called contested"
            return
        if close_s < CLOSE_S - ROUNDED_S:
            yield "not called contested"
        earlier = [each for each in frames if each.at < at - self.within_s]
        heard = [each for each in earlier if each.arrives]
        if self._unwitnessed(heard[-1].at - WITNESS_AGE_S if heard else at, at):
            return
        former = {each.node for each in earlier if not heard or each.at > heard[-1].at - CLOSE_S}
        # The last move may have been seen only behind a partition, so that the client never heard its frame.
        for last in [each["at"] for each in moves if each["at"] < at][-1:]:
            former |= {
                each.node for each in earlier if not each.arrives and abs(each.at - last) <= self.within_s
            }
        if move["from"] not in (former or {None}):
            yield "wrong former owner"
        for start, victim, lasts in self.truth.deaths if move["ownerless_s"] is not None else ():
            if victim == move["from"] != node and start < at < start + lasts:
                self.counts["deaths"] += 1
                if not -self.within_s <= move["ownerless_s"] - (at - start) <= POLL_S + self.within_s:
                    yield "wrong time without an owner"
                if self.truth.troubles and move["cause"] != "nodeDead" and not self._has_rival_cause(move):
                    yield "wrong cause"


def _is_contested(at, frames, within_s):
    """Whether the announcer changes twice within CLOSE_S about this time, or the clocks cannot order two frames."""
    changes = [frames[0].at, *(new.at for old, new in pairwise(frames) if old.node != new.node)]
    twice = ((a, b) for a, b in pairwise(changes) if b - a < CLOSE_S + within_s)
    at_once = {each.node for each in frames if abs(each.at - at) <= within_s}
    return len(at_once) > 1 or any(a - within_s <= at <= b + CLOSE_S for a, b in twice)
