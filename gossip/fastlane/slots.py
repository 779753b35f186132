"""Chooses a member's heartbeat slot: the tick that carries its signed ping. An idle member skips the other ticks.

Each member's slot is one heartbeat interval after that of its nearest monitor, and it skips ticks only up to that
monitor's next slot. If the monitor misses its slot, the member ticks in its place. So three neighbours together cover
every interval (docs/decisions/093-watchers-take-turns.md).
"""

from typing import Final

from gossip.fastconfig import MISSES_ALLOWED, FastLaneConfig
from gossip.fastlane.circle import WATCHERS

SIGNED_S: Final = 0.3
"""How often a member's nearest monitor adds a signed ping to its ICMP echoes. A lower value detects a hung process
sooner, but costs CPU time.
"""

_IN_STEP: Final = 0.08
"""The tolerated misalignment of neighbours' heartbeat slots, as a fraction of the interval. The gap between heartbeats
can grow by twice as much. With a lower value, scheduling delays keep an idle member from skipping ticks.
"""

_MISSED: Final = 0.12
"""A monitor has missed its heartbeat slot if its ping is late by this fraction of the interval. With a lower value,
scheduling delays cause extra ticks. A higher one delays failure detection.
"""

_COVERED: Final = {1: 2, 2: 1}
"""How many heartbeat ticks an idle member may skip, because its neighbours send heartbeats then.

The key is the number of intervals from its nearest monitor's signed ping to its own. That is normally 1, and stays 2
only where the hash order wraps around.
"""


class HeartbeatSlots:
    """Tracks this member's position in the round of ticks between two signed pings. Times are monotonic seconds."""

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
        # Decide whether heartbeats may be skipped. A monitor that skipped two must still have time to count the minimum
        # of missed heartbeats before another monitor asks it to confirm a failure.
        self._allowed = (
            self._intervals == WATCHERS and not config.quick and config.misses >= MISSES_ALLOWED[0] + 2
        )
        self._place = 0
        """The latest tick's index in the round. Index 0 is this member's heartbeat slot."""
        self._unsigned = 0
        """The heartbeat intervals since the latest signed ping."""
        self._covered = 0
        """How many ticks this member may skip after its heartbeat slot, because its neighbours send heartbeats then."""
        self._ticked_at = self._pinged_at = self._moved_at = 0.0

    def tick(self, now: float, skipped: int, *, monitors: int) -> bool:
        """Record a tick, and return whether it carries the signed ping.

        `skipped`: how many ticks before it were skipped. `monitors`: how many monitors each member has.
        """
        self._ticked_at = now
        self._place = (self._place + 1 + skipped) % self._intervals
        self._unsigned += 1 + skipped
        if self._place == 0:
            behind = (now - self._pinged_at) / self._interval_s
            # Skip no heartbeats for two rounds after this member has shifted its signed ping. The two members that
            # align their timing with it need one round each to adapt.
            settled = now - self._moved_at > 2 * SIGNED_S
            in_step = settled and abs(behind - round(behind)) <= _IN_STEP
            shared = self._allowed and monitors > 1
            self._covered = _COVERED.get(round(behind), 0) if shared and in_step else 0
        # Send a signed ping at least once per round, even if the slot has moved.
        if self._place == 0 or self._unsigned >= self._intervals:
            self._unsigned = 0
        return self._unsigned == 0

    @property
    def spare_ticks(self) -> int:
        """How many heartbeat ticks after the latest one may be skipped, because other monitors cover them."""
        return self._covered if self._place == self._unsigned == 0 else 0

    def pinged(self, now: float, *, follow: bool) -> None:
        """Record the nearest monitor's ping. With `follow`, place this member's slot one interval after it.

        The slot moves only if the previous ping came a whole round earlier. More frequent pings do not reveal the
        monitor's slot.
        """
        if follow and round((now - self._pinged_at) / self._interval_s) == self._intervals:
            place = (round((self._ticked_at - now) / self._interval_s) - 1) % self._intervals
            if place != self._place:
                self._place, self._moved_at = place, now
        self._pinged_at = now

    def missed_at(self) -> float | None:
        """Return when the nearest monitor's next signed ping is overdue, or None if it has arrived."""
        slot = self._ticked_at + self._covered * self._interval_s
        return None if self._pinged_at > slot - self._interval_s / 2 else slot + _MISSED * self._interval_s

    def awake_at(self, tick: float) -> float:
        """Return the future time `tick`, or that of the preceding heartbeat slot if this tick may be skipped."""
        place = (self._place + round((tick - self._ticked_at) / self._interval_s)) % self._intervals
        return tick - place * self._interval_s if place <= self._covered else tick
