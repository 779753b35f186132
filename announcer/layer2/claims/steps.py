"""The timers of all claims, under one rate limit. Sans-IO."""

import heapq
from collections.abc import Mapping
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.priority import LAST_TURN, Priorities

STEPS_PER_S: Final = 10_000.0
"""The most timer events per second that all address claims may process. A claim needs three before it announces.
A lower value slows the takeover of many addresses. A higher one sends denser bursts of broadcasts.
"""
STEPS_AT_ONCE: Final = 64
"""The burst size of the rate limit STEPS_PER_S. With a higher value, incoming ARP or NDP requests wait longer."""


class StepQueue:
    """A rate-limited timer queue for all claims. Times are monotonic seconds, and addresses are packed.

    A claim has one timer, `Claim.due`. Clearing that field, or deleting the claim, cancels it.
    """

    def __init__(self, claims: Mapping[bytes, Claim], priorities: Priorities, *, now: float) -> None:
        self._claims = claims
        self._priorities = priorities
        self._timers: list[tuple[float, bytes]] = []
        self._ready: list[tuple[int, float, bytes]] = []
        """A heap of (priority, due time, address) for the timers that have expired and wait for the rate limit.
        An address's priority applies only to its claim's first series of probes. Later timers are ordered by time, or
        a high-priority claim that keeps probing would starve the others.
        """
        self._allowed_at = now

    def schedule(self, address: bytes, claim: Claim, due: float) -> None:
        """Set the time of the claim's next step."""
        claim.due = due
        heapq.heappush(self._timers, (due, address))

    def clear(self) -> None:
        """Cancel all steps."""
        self._timers.clear()
        self._ready.clear()

    def next_deadline(self) -> float | None:
        """When the next step may run."""
        while self._timers and not self._is_current(*self._timers[0]):
            heapq.heappop(self._timers)
        while self._ready and not self._is_current(*self._ready[0][1:]):
            heapq.heappop(self._ready)
        if self._ready:
            return self._allowed_at
        return max(self._timers[0][0], self._allowed_at) if self._timers else None

    def take(self, now: float) -> bytes | None:
        """The address whose step must run now. None if no step is due, or the rate limit is reached."""
        self._allowed_at = max(self._allowed_at, now - STEPS_AT_ONCE / STEPS_PER_S)
        address = self._next_due(now) if self._allowed_at <= now else None
        if address is not None:
            self._allowed_at += 1 / STEPS_PER_S
            self._claims[address].due = None
        return address

    def _next_due(self, now: float) -> bytes | None:
        """The address whose step runs next, or None if no step is due."""
        while self._timers and self._timers[0][0] <= now:
            due, address = heapq.heappop(self._timers)
            if self._is_current(due, address):
                heapq.heappush(self._ready, (self._priority(address), due, address))
        while self._ready:
            _, due, address = heapq.heappop(self._ready)
            if self._is_current(due, address):
                return address
        return None

    def _priority(self, address: bytes) -> int:
        """The priority of the claim's timer: the address's during its first series of probes, later the lowest."""
        return self._priorities.of(address) if self._claims[address].fresh else LAST_TURN

    def _is_current(self, due: float, address: bytes) -> bool:
        claim = self._claims.get(address)
        return claim is not None and claim.due == due
