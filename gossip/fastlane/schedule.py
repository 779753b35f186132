"""Sets the timers for a member's heartbeat ticks, and skips ticks while the ring is idle."""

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
        """Schedule the first tick, unless one is scheduled already."""
        if _TICK not in self._timers:
            self._timers.set(_TICK, self.rhythm.begin(now))

    def begin_tick(self, now: float, *, monitors: int) -> bool:
        """Record a tick, and return whether it carries the signed ping. `monitors`: their number for each member."""
        self._timers.cancel(_MISSED_SLOT)
        return self.slots.tick(now, self.rhythm.skipped, monitors=monitors)

    def end_tick(self, now: float) -> None:
        """Schedule the next tick."""
        self._timers.set(_TICK, self.rhythm.ticked(now))

    def postpone(self, until: float, now: float) -> bool:
        """Delay the tick that is due. Return False, and change nothing, if the delay is negligible or too long."""
        if postponed := self.rhythm.postpone(until, now):
            self._timers.set(_TICK, until)
        return postponed

    def skip_spare_ticks(self) -> None:
        """Skip the ticks that other monitors cover, but wake up if the nearest monitor's ping is overdue."""
        self._timers.set(_TICK, self.rhythm.rest(self.slots.spare_ticks))
        if (missed_at := self.slots.missed_at()) is not None:
            self._timers.set(_MISSED_SLOT, missed_at)

    def wake(self, now: float) -> None:
        """Stop skipping ticks."""
        if self.rhythm.skipped and _TICK in self._timers:
            self._timers.set(_TICK, self.rhythm.wake(now))

    def pinged(self, now: float, *, nearest: bool, follow: bool) -> float | None:
        """Record a ping from one of this node's monitors. Return the next tick's deadline if that tick may run now.

        `nearest`: the sender is the nearest monitor. `follow`: this node aligns its ticks with the sender's.
        """
        if nearest:
            self.slots.pinged(now, follow=follow)
            if self.slots.missed_at() is None:
                self._timers.cancel(_MISSED_SLOT)
        due = self.rhythm.met(now) if follow else None
        return due if due is not None and _TICK in self._timers else None

    def tick_near(self, at: float, within_s: float) -> float:
        """Return a time near `at` at which a heartbeat wakes the process anyway. See `SwimNode.tick_near`."""
        tick = self.rhythm.nearest(at, within_s)
        return at if tick == at else self.slots.awake_at(tick)
