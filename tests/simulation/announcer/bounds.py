"""How long an address may be without an owner, by the faults that are near in time."""

import math
from typing import Final, NamedTuple

from tests.simulation.announcer.schedule import OF_API, OF_ONE, Fault, Kind


class Bound(NamedTuple):
    """Longest time without an owner after a fault that is alone begins or ends, and how long after its end it counts as
    near (seconds)."""

    none_s: float
    near_s: float


CALM_S: Final = 1.2
"""The bound if only the API server's objects and plain members change.

It covers three polls of a holder that has let go, a window and a contest.
"""
SEVERAL_S: Final = 3.0
"""The bound if several faults are so close that each may begin amid the effects of another.

It covers the lease of a hung speaker, a verdict, three polls and a window. Nothing is promised for that.
"""
ANOTHER_S: Final = 1.0
"""On top of the longest bound of several, if that is more: what another death takes."""
BRIEF_DEATH_S: Final = 0.85
"""A node that is back by then may come before anybody announces its addresses: a verdict, a window."""
BACK_S: Final = 1.9
"""They wait until its speaker has started then: such a death, a start, a window."""
API_S: Final = (0.0, 3.0)
"""A change at the API server is known."""
BOUNDS: Final[dict[Kind, Bound]] = {
    # chaos/scenarios, power-off and kill-speaker: outage at most 1 s.
    "die": Bound(1.0, 4.0),
    # chaos/scenarios, restart-speaker, promises more (nothing lost); a heir that is not told to take over takes its
    # time.
    "leave": Bound(1.0, 4.0),
    # chaos/scenarios, hang, hang-responder, hang-both: at most 2.5 s at a stretch.
    "stall": Bound(2.5, 4.0),
    "hang": Bound(2.5, 4.0),
    # chaos/scenarios, dead-data-path: at most 4 s; the others hear 5 s after its end that the link counts again.
    "deaf": Bound(4.0, 7.0),
    # The same; but a speaker that is restarted just before it notices begins anew, a second later.
    "deaf-restart": Bound(6.0, 7.0),
    # Not in chaos/scenarios. Who asks it at its own MAC is not heard until it has sent something, after a second at
    # most.
    "replug": Bound(1.2, 2.0),
    # No promise: the segment itself is cut, or nobody can be heard, or a stranger answers for everything.
    "cut": Bound(SEVERAL_S, 4.0),
    "gateway": Bound(SEVERAL_S, 4.0),
    "host": Bound(SEVERAL_S, 4.0),
    # All let go, and the first to find its link back takes the addresses; the others follow 5 s later.
    "outage": Bound(SEVERAL_S, 7.0),
    # No promise but that nothing moves; for up to 6 s after it some may hold a living member dead.
    "ring-cut": Bound(SEVERAL_S, 7.0),
    # Not in chaos/scenarios. An address is announced again within CALM_S; no fault for others that are near.
    **{kind: Bound(CALM_S, API_S[1]) for kind in OF_API},
}


def bound_of(fault: Fault) -> Bound:
    """What applies to a fault that is alone."""
    bound = BOUNDS[fault.kind]
    brief = fault.kind == "die" and fault.lasts < BRIEF_DEATH_S
    return bound._replace(none_s=BACK_S) if brief else bound


class Near:
    """The faults of a schedule as they are played, and what bound they leave."""

    def __init__(self) -> None:
        self._until: dict[Fault, float] = {}
        """Until when each counts as near; without end while it lasts."""
        self._bursts: list[tuple[float, float]] = []
        """When each burst of loss begins and ends."""

    def _concerns(self, fault: Fault, lan: int) -> bool:
        """What befalls one segment leaves the other alone."""
        return not (fault.kind in OF_ONE and fault.lan != lan)

    def begins(self, fault: Fault) -> None:
        """A fault that lasts begins."""
        self._until[fault] = math.inf

    def ends(self, fault: Fault, now: float) -> None:
        """A fault ends, or a change without an end is made."""
        self._until[fault] = now + BOUNDS[fault.kind].near_s

    def burst(self, begins: float, ends: float) -> None:
        """Every frame is lost at a port or on the segment."""
        self._bursts.append((begins, ends))

    def lost_s(self, since: float, now: float) -> float:
        """How much of a time without an owner was taken by bursts of loss.

        It does not count, because a node that asks during a burst hears nobody who proves that the link works, and must
        not announce.
        """
        return sum(max(0.0, min(ends, now) - max(begins, since)) for begins, ends in self._bursts)

    def none_s(self, lan: int, since: float) -> float:
        """How long an address of a segment may be without an owner that has had none since then."""
        near = [fault for fault, until in self._until.items() if until > since and self._concerns(fault, lan)]
        longest = max((bound_of(fault).none_s for fault in near), default=CALM_S)
        several = sum(fault.kind not in OF_API for fault in near) > 1
        return max(SEVERAL_S, longest + ANOTHER_S) if several else longest
