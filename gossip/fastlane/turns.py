"""Which of a member's ticks carries the signed ping. An idle member leaves out the tick after that one.

Each member takes its turn one pace after its nearest watcher. So neighbours leave out different ticks, and every member
still gets a heartbeat in every pace (docs/decisions/093-watchers-take-turns.md).
"""

from typing import Final

from gossip.fastconfig import FastLaneConfig

SIGNED_S: Final = 0.3
"""How often the nearest watcher adds a signed ping to its echoes.
A lower value finds a hung member sooner, but costs CPU time."""

_LEAST_PACES: Final = 3
"""Derived: in a shorter round, two neighbours in a ring of three would have the same turn."""


class Turns:
    """Counts the paces of a round, which lasts from one signed ping to the next. Times are monotonic seconds."""

    __slots__ = ("_pace_s", "_pinged_at", "_place", "_ticked_at", "_unsigned", "paces")

    def __init__(self, config: FastLaneConfig) -> None:
        self.paces: Final = max(1, config.paces(SIGNED_S))
        self._pace_s = config.pace_s
        self._place = 0
        """The latest tick's place in the round. This member's turn is place 0."""
        self._unsigned = 0
        """The paces since the latest signed ping."""
        self._ticked_at = self._pinged_at = 0.0

    def tick(self, now: float, *, rested: bool) -> bool:
        """Whether this tick carries the signed ping. `rested`: the tick before it was left out."""
        self._ticked_at = now
        self._place = (self._place + 1 + rested) % self.paces
        self._unsigned += 1 + rested
        # A turn that has moved must not delay the ping.
        if self._place == 0 or self._unsigned >= self.paces:
            self._unsigned = 0
        return self._unsigned == 0

    @property
    def may_rest(self) -> bool:
        """Whether the next tick is the one that this member may leave out."""
        return self._place == self._unsigned == 0 and self.paces >= _LEAST_PACES

    def follow(self, now: float) -> None:
        """The nearest watcher's ping has arrived. It shows that watcher's turn only if no other came for a round."""
        if round((now - self._pinged_at) / self._pace_s) == self.paces:
            self._place = (round((self._ticked_at - now) / self._pace_s) - 1) % self.paces
        self._pinged_at = now

    def awake_at(self, tick: float) -> float:
        """The time of a future tick, or of the one before it if this one may be left out."""
        place = (self._place + round((tick - self._ticked_at) / self._pace_s)) % self.paces
        return tick - self._pace_s if place == 1 and self.paces >= _LEAST_PACES else tick
