"""Which of a member's ticks carries the signed ping. That tick is its turn, and an idle member leaves out the others.

Each member takes its turn one pace after its nearest watcher, and rests only through that watcher's next turn.
If that watcher misses its turn, the member takes it. So three neighbours cover all paces between them
(docs/decisions/093-watchers-take-turns.md).
"""

from typing import Final

from gossip.fastconfig import MISSES_ALLOWED, FastLaneConfig
from gossip.fastlane.circle import WATCHERS

SIGNED_S: Final = 0.3
"""How often the nearest watcher adds a signed ping to its echoes.
A lower value finds a hung member sooner, but costs CPU time."""

_IN_STEP: Final = 0.08
"""How far a turn may be off, as a share of a pace. The gap between a member's heartbeats can grow by twice as much.
With a lower value, scheduling delays keep a member from resting."""

_MISSED: Final = 0.12
"""A turn is missed if its ping is late by this share of a pace.
With a lower value, scheduling delays cost more ticks. A higher one delays the verdict."""

_COVERED: Final = {1: 2, 2: 1}
"""By the paces from the nearest watcher's turn to this member's: the ticks up to that watcher's next turn.
A distance of two lasts only where the circle closes."""


class HeartbeatSlots:
    """Counts the paces of a round, which lasts from one signed ping to the next. Times are monotonic seconds."""

    __slots__ = (
        "_allowed",
        "_covered",
        "_interval_s",
        "_intervals",
        "_moved_at",
        "_pinged_at",
        "_place",
        "_ticked_at",
        "_unsigned",
    )

    def __init__(self, config: FastLaneConfig) -> None:
        self._intervals = max(1, config.paces(SIGNED_S))
        self._interval_s = config.pace_s
        # A watcher that begins two paces late must still have the fewest misses of its own when the first accuses.
        self._allowed = (
            self._intervals == WATCHERS and not config.quick and config.misses >= MISSES_ALLOWED[0] + 2
        )
        self._place = 0
        """The latest tick's place in the round. This member's turn is place 0."""
        self._unsigned = 0
        """The paces since the latest signed ping."""
        self._covered = 0
        """How many ticks after this member's turn are covered by its neighbours."""
        self._ticked_at = self._pinged_at = self._moved_at = 0.0

    def tick(self, now: float, skipped: int, *, monitors: int) -> bool:
        """Whether this tick carries the signed ping.

        `skipped`: how many ticks before it were left out. `watchers`: how many each member has.
        """
        self._ticked_at = now
        self._place = (self._place + 1 + skipped) % self._intervals
        self._unsigned += 1 + skipped
        if self._place == 0:
            behind = (now - self._pinged_at) / self._interval_s
            # After a move, the two members that follow this one need a round each to notice.
            settled = now - self._moved_at > 2 * SIGNED_S
            in_step = settled and abs(behind - round(behind)) <= _IN_STEP
            shared = self._allowed and monitors > 1
            self._covered = _COVERED.get(round(behind), 0) if shared and in_step else 0
        # A turn that has moved must not delay the ping.
        if self._place == 0 or self._unsigned >= self._intervals:
            self._unsigned = 0
        return self._unsigned == 0

    @property
    def spare_ticks(self) -> int:
        """How many ticks after the latest one may be left out."""
        return self._covered if self._place == self._unsigned == 0 else 0

    def pinged(self, now: float, *, follow: bool) -> None:
        """The nearest watcher's ping has arrived. It shows that watcher's turn only if no other came for a round."""
        if follow and round((now - self._pinged_at) / self._interval_s) == self._intervals:
            place = (round((self._ticked_at - now) / self._interval_s) - 1) % self._intervals
            if place != self._place:
                self._place, self._moved_at = place, now
        self._pinged_at = now

    def missed_at(self) -> float | None:
        """When the nearest watcher has missed its turn, which is the last of the spare ticks. None once that ping has come."""
        slot = self._ticked_at + self._covered * self._interval_s
        return None if self._pinged_at > slot - self._interval_s / 2 else slot + _MISSED * self._interval_s

    def awake_at(self, tick: float) -> float:
        """The time of a future tick, or of the turn before it if that tick may be left out."""
        place = (self._place + round((tick - self._ticked_at) / self._interval_s)) % self._intervals
        return tick - place * self._interval_s if place <= self._covered else tick
