"""The grace period in which a Service keeps its address after its pool is deleted, in case a new pool follows.

Every period restarts when the pools gain a range, because a Service's own pool may be recreated last. A Service that
has already lost its address then gets a new period. Restarts at most double a period, which keeps it shorter than
INFERRED_S of speaker/decide/grace.py. See docs/decisions/039-grace-period.md.

Pure; times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.address import Address
from cluster.annotations import FROM_POOL
from cluster.objects import Service
from controller.outcome import EventFact, LogFact, Outcome


class AllocationGrace:
    """Tracks the grace periods of Services whose address has lost its pool. A `period_s` of 0 disables them.

    `waiting` maps the key of each such Service to the reason.
    """

    def __init__(self, period_s: float) -> None:
        self.waiting: dict[str, str] = {}
        self._period_s = period_s
        self._until: dict[str, float] = {}
        self._latest: dict[str, float] = {}
        """The hard deadline of each Service's grace period, which restarts of the period cannot extend."""
        self._over: set[str] = set()
        self._spent: set[str] = set()
        """The Services whose grace period has expired since an address range was last added to the pools."""

    def outcome(self, service: Service, current: Sequence[Address], why: str) -> Outcome | None:
        """Start or continue a Service's grace period, and return an outcome that keeps its `current` addresses.

        `why` is the reason for waiting; an empty one ends the period. Returns None if the Service is not, or no
        longer, waiting.
        """
        key = service.metadata.key
        if key in self._over:
            self.forget(key)
            self._spent.add(key)
            return None
        if not why or not self._period_s or (not current and key in self._spent):
            self._end(key)
            return None
        facts = () if key in self.waiting else (LogFact("waitingForPool", {"service": key, "why": why}),)
        self.waiting[key] = why
        if not current:
            text = f"{why}: the Service takes no other address for {self._period_s:g} s, in case its pool returns"
            return Outcome(
                None, error=text, events=(EventFact("Normal", "WaitingForPool", text),), facts=facts
            )
        text = f"{why}: the Service keeps it for {self._period_s:g} s, in case a pool for it arrives"
        first, second = (*current, None)[:2]
        return Outcome(
            first,
            service.metadata.annotations.get(FROM_POOL),
            events=(EventFact("Normal", "WaitingForPool", text),),
            facts=facts,
            second=second,
        )

    def due(self, now: float, *, paused: bool) -> list[str]:
        """Return the Services whose grace period has expired, and start the timers of new periods.

        With `paused`, nothing expires and all timers are reset.
        """
        if paused:
            self._until.clear()
            self._latest.clear()
            return []
        for key in self.waiting.keys() - self._until.keys():
            self._until[key] = min(
                now + self._period_s, self._latest.setdefault(key, now + 2 * self._period_s)
            )
        ended = [key for key in self.waiting if self._until[key] <= now]
        self._over.update(ended)
        return ended

    def restart(self) -> None:
        """Restart every grace period. Call it when an address range is added to the pools."""
        self._spent.clear()
        self._until.clear()
        self._over.clear()

    def forget(self, key: str) -> None:
        """End a Service's grace period, and drop all that is known of it."""
        self._end(key)
        self._spent.discard(key)

    def _end(self, key: str) -> None:
        self.waiting.pop(key, None)
        self._until.pop(key, None)
        self._latest.pop(key, None)
        self._over.discard(key)
