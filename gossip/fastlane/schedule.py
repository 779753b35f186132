"""Sets a member's heartbeat timers, and skips some heartbeats to save CPU time while all are answered."""

from typing import Final

from gossip.context import Context
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.rhythm import Rhythm
from gossip.fastlane.slots import HeartbeatSlots
from gossip.timers import TimerKind

_TICK: Final = (TimerKind.FAST_TICK, 0)
_MISSED_SLOT: Final = (TimerKind.MISSED_SLOT, 0)


class Schedule:
    """Applies the deadlines of `Rhythm` and `HeartbeatSlots` to the node's timers. Times are monotonic seconds."""

    def __init__(self, config: FastLaneConfig, context: Context) -> None:
        self.rhythm: Final = Rhythm(config.pace_s, context.rng)
        self.slots: Final = HeartbeatSlots(config)
        self._timers = context.timers

    def start(self, now: float) -> None:
        """Start the heartbeat timer, unless it is running already."""
        if _TICK not in self._timers:
            self._timers.set(_TICK, self.rhythm.begin(now))

    def begin_tick(self, now: float, *, monitors: int) -> bool:
        """Record that the heartbeat timer has fired. Return whether a signed ping is due besides the ICMP echoes.

        `monitors`: how many peers monitor each member.
        """
        self._timers.cancel(_MISSED_SLOT)
        return self.slots.tick(now, self.rhythm.skipped, monitors=monitors)

    def end_tick(self, now: float) -> None:
        """Set the timer for the next heartbeat."""
        self._timers.set(_TICK, self.rhythm.record_tick(now))

    def postpone(self, until: float, now: float) -> bool:
        """Delay the due heartbeat to `until`.

        Return False, and change nothing, if the delay is negligible or too long.
        """
        postponed = self.rhythm.postpone(until, now)
        if postponed:
            self._timers.set(_TICK, until)
        return postponed

    def skip_spare_ticks(self) -> None:
        """Skip this node's heartbeats in the intervals in which other monitors send theirs.

        A second timer resumes them early if the expected ping from the next member in name hash order does not arrive.
        """
        self._timers.set(_TICK, self.rhythm.rest(self.slots.spare_ticks))
        if (missed_at := self.slots.missed_at()) is not None:
            self._timers.set(_MISSED_SLOT, missed_at)

    def wake(self, now: float) -> None:
        """Resume sending a heartbeat in every interval."""
        if self.rhythm.skipped and _TICK in self._timers:
            self._timers.set(_TICK, self.rhythm.wake(now))

    def record_ping(self, now: float, *, nearest: bool, follow: bool) -> float | None:
        """Record a ping from a peer that monitors this node.

        Return the next heartbeat's deadline if it is close enough to send that heartbeat now, else None.
        `nearest`: the sender directly follows this node when the members are sorted by name hash.
        `follow`: this node aligns its heartbeat timer with the sender's.
        """
        if nearest:
            self.slots.record_ping(now, follow=follow)
            if self.slots.missed_at() is None:
                self._timers.cancel(_MISSED_SLOT)
        if not follow:
            return None
        due = self.rhythm.align_with_ping(now)
        return due if due is not None and _TICK in self._timers else None

    def tick_near(self, at: float, within_s: float) -> float:
        """Return a time near `at` at which a heartbeat wakes the process anyway. See `SwimNode.tick_near`."""
        tick = self.rhythm.nearest(at, within_s)
        return at if tick == at else self.slots.awake_at(tick)
