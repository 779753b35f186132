"""The grace period in which a Service keeps its address after its pool is deleted, in case a new pool follows.

All periods restart when an address range is added to the pools, because a user may be recreating the pools one by one.
A Service that has already lost its address then waits again for its pool before it takes another address.

Restarts at most double a period. See docs/internals/controller.md#deleted-pools.

No period runs while an invalid pool holds the address, because that pool may be the new one, with a typo.

Pure; times are monotonic seconds.
"""

from collections.abc import Sequence

from cluster.address import Address
from cluster.annotations import FROM_POOL
from cluster.eventreasons import OnService
from cluster.lognames import CommonLog
from cluster.objects import Service
from cluster.text import shown
from controller.allocator.outcome import EventFact, LogFact, Outcome


class AllocationGrace:
    """Tracks the grace periods in which Services keep an address that is no longer in any pool.

    A `period_s` of 0 disables grace periods. `waiting` maps the key of each Service in a grace period to a message
    that explains why it waits for a pool.
    """

    def __init__(self, period_s: float) -> None:
        self.waiting: dict[str, str] = {}
        self._period_s = period_s
        self._held: set[str] = set()
        """The Services in `waiting` whose address an invalid pool holds."""
        self._until: dict[str, float] = {}
        self._latest: dict[str, float] = {}
        """The hard deadline of each Service's grace period, which restarts of the period cannot extend."""
        self._over: set[str] = set()
        self._spent: set[str] = set()
        """The Services whose grace period has expired since an address range was last added to the pools."""

    def apply(
        self, service: Service, current: Sequence[Address], why: str, holder: str | None = None
    ) -> Outcome | None:
        """Start or continue a Service's grace period, and return an outcome that keeps its `current` addresses.

        `why` explains to the user why the Service waits for a pool. An empty `why` ends the period. `holder` is the
        invalid pool that holds the addresses, if any. Returns None if no grace period applies, or if it has expired.
        """
        key = service.metadata.key
        if key in self._over and holder is None:
            self.forget(key)
            self._spent.add(key)
            return None
        if not why or not (self._period_s or holder) or (not current and key in self._spent):
            self._end(key)
            return None
        facts = (
            ()
            if key in self.waiting
            else (LogFact(CommonLog.WAITING_FOR_POOL, {"service": key, "why": why}),)
        )
        self.waiting[key] = why
        self._held.discard(key)
        if not current:
            text = f"{why}: the Service takes no other address for {self._period_s:g} s, in case its pool returns"
            return Outcome(
                None,
                error=text,
                events=(EventFact("Warning", OnService.WAITING_FOR_POOL, text),),
                facts=facts,
            )
        how_long = f"for {self._period_s:g} s"
        if holder is not None:
            self._held.add(key)
            self._over.discard(key)
            how_long = f"while a pool is invalid ({shown(holder)})"
        text = f"{why}: the Service keeps it {how_long}, in case a pool for it arrives"
        first, second = (*current, None)[:2]
        return Outcome(
            first,
            service.metadata.annotations.get(FROM_POOL),
            events=(EventFact("Warning", OnService.WAITING_FOR_POOL, text),),
            facts=facts,
            second=second,
        )

    def expire(self, now: float, *, paused: bool) -> list[str]:
        """Return the Services whose grace period has expired, and start the timers of new periods.

        The caller sets `paused` while the latest ConfigMap is refused, because it may contain the Services' addresses.
        Nothing expires then, and all timers are reset. That is also so for a Service whose address an invalid
        pool holds.
        """
        stopped = set(self.waiting if paused else self._held)
        for key in stopped:
            self._until.pop(key, None)
            self._latest.pop(key, None)
        for key in self.waiting.keys() - stopped - self._until.keys():
            latest = self._latest.setdefault(key, now + 2 * self._period_s)
            self._until[key] = min(now + self._period_s, latest)
        ended = [key for key in self.waiting if key not in stopped and self._until[key] <= now]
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
        self._held.discard(key)
        self._until.pop(key, None)
        self._latest.pop(key, None)
        self._over.discard(key)
