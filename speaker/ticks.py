"""When the main loop does its periodic work. An idle speaker does it rarely, and only renews its leases in between."""

import asyncio
import time
from collections.abc import Callable
from typing import Final

import anyio

RENEW_S: Final = 0.3
"""The interval at which the responders' leases are renewed, and that of a busy speaker's ticks.
It must stay well below their LEASE_S, or one late renewal withdraws all addresses. A lower value costs CPU time at rest."""
RENEW_MOVED_S: Final = 0.06
"""How much later a renewal may come, to share a wake-up with the ring: just over half the heartbeat interval of 100 ms."""
BUSY_S: Final = 16.0
"""How long a speaker counts as busy after a change. Derived: it outlasts the longest wait for kube-proxy, LAG_S."""
IDLE_TICK_S: Final = 1.5
"""The interval of an idle speaker's ticks. Timers longer than BUSY_S end late by up to this time."""


class TickSchedule:
    """Says whether a renewal needs a whole tick. Sans-IO; times are monotonic seconds."""

    def __init__(self) -> None:
        self._busy_until = self._tick_at = float("-inf")

    def changed(self, now: float) -> None:
        """Something has happened that may have started a timer, or the speaker waits for something."""
        self._busy_until = now + BUSY_S

    def passed(self, now: float, *, had_input: bool) -> None:
        """The main loop has run. Any input is followed by one tick, which may notice a change."""
        self._tick_at = now if had_input else now + IDLE_TICK_S - RENEW_S / 2

    def is_due(self, now: float) -> bool:
        """Whether the main loop must run for this renewal."""
        return not self._busy_until <= now < self._tick_at


class Ticker:
    """The main loop sleeps here. Leases are renewed only while it does, so they still end when it hangs.

    `tick_near` is as `SwimNode.tick_near`.
    """

    def __init__(self, renew: Callable[[], None], tick_near: Callable[[float, float], float]) -> None:
        self.schedule: Final = TickSchedule()
        self.renewal_at = 0.0
        self._renew = renew
        self._tick_near = tick_near
        self._alarm: asyncio.TimerHandle

    def renewed(self, now: float) -> None:
        """Set the time of the next renewal."""
        self.renewal_at = self._tick_near(now + RENEW_S, RENEW_MOVED_S)

    async def sleep(self, wake: anyio.Event) -> None:
        """Return when `wake` is set, or a tick is due."""
        self._arm(wake)
        try:
            await wake.wait()
        finally:
            self._alarm.cancel()

    def _arm(self, wake: anyio.Event) -> None:
        self._alarm = asyncio.get_running_loop().call_at(self.renewal_at, self._fire, wake)

    def _fire(self, wake: anyio.Event) -> None:
        now = time.monotonic()
        if self.schedule.is_due(now):
            wake.set()
            return
        self.renewed(now)
        self._arm(wake)
        self._renew()
