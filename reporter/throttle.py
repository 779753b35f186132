"""Throttles the reporter's API writes: one at a time for each object, with rate limits and backoff. Sans-IO.

Each namespace has its own limits, so that it cannot exhaust those of the whole replica.
"""

import math
from collections import Counter
from collections.abc import Iterable
from http import HTTPStatus
from typing import Final, NamedTuple

from cluster.api.backoff import MAX_RETRY_AFTER_S
from reporter.writes import Write

BURST: Final = 500
"""The burst size for one namespace's API writes. A node with 110 Pods, each behind two Services, needs 330."""
WRITES_PER_S: Final = 50.0
"""The sustained rate of API writes for one namespace, once its BURST is used up.

A lower value marks a dead rack's Pods later. A higher one lets a namespace put more load on the API server.
"""
SHARES: Final = 2
"""The write limits of all namespaces together, as a multiple of one namespace's burst and rate.

With 1, a single namespace could starve the others.
"""
WRITERS: Final = 6
"""The number of concurrent API writes, each on its own connection. Retries open additional connections.

It must exceed NAMESPACE_WRITERS, or one namespace's slow writes could block all others.
"""
NAMESPACE_WRITERS: Final = 4
"""The most concurrent API writes for one namespace, whose writes may all be slow."""
STEPS: Final = 300_000
"""How much CPU time the reporter may spend in one burst on computing a namespace's API writes.

The unit is that of the work counter `ClusterView.steps`, about a microsecond.
"""
STEPS_PER_S: Final = 100_000
"""The rate at which a namespace's CPU budget for planning writes (STEPS) refills.

With a higher value, one namespace can take more of the reporter's CPU time.
"""
REPEAT_S: Final = 0.25, 30.0
"""The first and the longest pause before the same write is repeated, after an error or after someone has undone it.
Lower values load a failing API server more. Higher ones leave a dead Pod in its Services for longer."""
NO_ANSWER: Final = 0
"""The pseudo HTTP status of a request that got no response."""
STALE: Final = (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND)
"""The HTTP statuses of a write whose object has changed or was deleted. The watch will deliver that change."""


class _Repeat(NamedTuple):
    pause_s: float
    not_before: float


class Throttle:
    """The rate limits and retry delays for writes to Pods and EndpointSlices. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._used: dict[str, str] = {}
        """For each object's path, the resourceVersion that a write has already used. It prevents duplicate writes."""
        self._repeats: dict[str, dict[tuple[str, frozenset[str], bool], _Repeat]] = {}
        """The backoff state of each earlier write, by node and then by (path, Pod UIDs, readiness)."""
        self._under_way: Counter[str] = Counter()
        self._written_until: dict[str, float] = {}
        """When each namespace's budget of writes will have refilled completely."""
        self._planned_until: dict[str, float] = {}
        """When each namespace's CPU budget for planning writes will have refilled completely."""
        self._spent_until = -math.inf
        self._paused_until = -math.inf

    def is_paused(self, now: float) -> bool:
        """Whether the API server has asked for a pause."""
        return now < self._paused_until

    def is_open(self, now: float) -> bool:
        """Whether any write may be sent."""
        return not self.is_paused(now) and self._spent_until - now < BURST / WRITES_PER_S

    def by_priority(self, namespaces: Iterable[str], now: float) -> list[str]:
        """Return the namespaces whose limits allow another API write, those with the fewest writes in flight first."""
        loads = (
            (self._under_way[name], self._written_until.get(name, now), name)
            for name in namespaces
            if self.has_budget(name, now)
        )
        return [name for writers, _, name in sorted(loads) if writers < NAMESPACE_WRITERS]

    def has_budget(self, namespace: str, now: float) -> bool:
        """Whether a namespace is within both its CPU budget for planning and its rate limit for writes."""
        return (
            self._planned_until.get(namespace, now) - now < STEPS / STEPS_PER_S
            and self._written_until.get(namespace, now) - now < BURST / WRITES_PER_S
        )

    def charge_planning(self, namespace: str, steps: int, now: float) -> None:
        """Charge `steps` units of planning work to a namespace's CPU budget."""
        self._planned_until[namespace] = (
            max(self._planned_until.get(namespace, now), now) + steps / STEPS_PER_S
        )

    def allows(self, write: Write, now: float) -> bool:
        """Whether an API write is neither a duplicate of an earlier write nor waiting for its retry delay.

        Rate limits are not checked here. The caller does that first, with `is_open` and `by_priority`.
        """
        repeat = self._repeats.get(write.node, {}).get((write.path, write.pods, write.ready))
        return self._used.get(write.path) != write.version and (repeat is None or now >= repeat.not_before)

    def record_sent(self, write: Write, now: float) -> None:
        """Record that a write is in flight, and charge it to the rate limits."""
        self._used[write.path] = write.version
        self._under_way[write.namespace] += 1
        self.spend(write.namespace, now)

    def spend(self, name: str, now: float) -> None:
        """Charge one request to the rate limit of the namespace `name`, and to the overall limit."""
        self._written_until[name] = max(self._written_until.get(name, now), now) + 1 / WRITES_PER_S
        self._spent_until = max(self._spent_until, now) + 1 / (SHARES * WRITES_PER_S)

    def pause(self, retry_after_s: float, now: float) -> None:
        """Pause all writes after a 429 from the API server."""
        self._paused_until = max(self._paused_until, now + min(retry_after_s or 1.0, MAX_RETRY_AFTER_S))

    def record_end(self, write: Write, status: int, now: float) -> None:
        """Record a write's final HTTP status or NO_ANSWER, and set the backoff before an identical write."""
        self._under_way -= Counter([write.namespace])
        if status in STALE:
            return
        if status != HTTPStatus.OK and self._used.get(write.path) == write.version:
            del self._used[write.path]
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            return
        repeats = self._repeats.setdefault(write.node, {})
        key = (write.path, write.pods, write.ready)
        first_s, longest_s = REPEAT_S
        pause_s = min(longest_s, 2 * repeats[key].pause_s) if key in repeats else first_s
        repeats[key] = _Repeat(pause_s, now + pause_s)

    def forget(self, node: str) -> None:
        """Reset the backoff of all writes for a node, when its failure begins or ends."""
        self._repeats.pop(node, None)

    def clear(self, now: float) -> None:
        """Drop the state of past writes once no node is suspected. Write budgets that are still refilling are kept."""
        self._used.clear()
        self._repeats.clear()
        self._planned_until.clear()
        self._written_until = {name: until for name, until in self._written_until.items() if until > now}
