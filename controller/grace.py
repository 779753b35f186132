"""The grace period of a Service whose pool is deleted, in case a new pool replaces it (docs/decisions/039-grace-period.md).

Every period starts again when the pools gain a range, because a Service's own pool may return last.
It lasts at most twice its length, which is less than INFERRED_S of speaker/decide/grace.py.
A Service that has lost its address already then gets a new period.
Pure; times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.address import Address
from cluster.annotations import FROM_POOL
from cluster.objects import Service
from controller.outcome import EventFact, LogFact, Outcome


class Grace:
    """The Services in their grace period. `waiting` has each one's reason, by key. A `period_s` of 0 turns it off."""

    def __init__(self, period_s: float) -> None:
        self.waiting: dict[str, str] = {}
        self._period_s = period_s
        self._until: dict[str, float] = {}
        self._latest: dict[str, float] = {}
        """When each period ends, however often it starts again."""
        self._over: set[str] = set()
        self._spent: set[str] = set()
        """The Services whose period has ended since the pools last gained a range."""

    def outcome(self, service: Service, current: Sequence[Address], why: str) -> Outcome | None:
        """The outcome that keeps a Service's addresses during its grace period; None outside it. An empty `why` ends the period."""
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
        """The Services whose period has ended. A period starts at the first call that sees it, and again after `paused`."""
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
        """The pools have gained a range, so every period starts again."""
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
