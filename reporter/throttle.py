"""When a write may be sent: one at a time for each object, at a bounded rate, with growing pauses for repeats. Sans-IO.

Each namespace has budgets of its own, and cannot use up those of the replica.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable
from http import HTTPStatus
from typing import Final, NamedTuple

from cluster.api.backoff import MAX_RETRY_AFTER_S
from reporter.writes import Write

BURST: Final = 500
"""Writes that one namespace may get at once. A node with 110 Pods, each behind two Services, takes 330."""
WRITES_PER_S: Final = 50.0
"""The rate after the burst.
A lower value marks a dead rack's Pods later. A higher one lets a namespace put more load on the API server."""
SHARES: Final = 2
"""All namespaces together get this many times the burst and the rate.
With one, a single namespace could use up the writes of all."""
WRITERS: Final = 6
"""Writes under way at once, each on its own connection. Their repeats take further ones.
It must exceed NAMESPACE_WRITERS, or one namespace's slow writes could block all others."""
NAMESPACE_WRITERS: Final = 4
"""The most of them for one namespace, whose writes may all be slow."""
STEPS: Final = 300_000
"""The burst for planning one namespace's writes, in `ClusterView.steps`."""
STEPS_PER_S: Final = 100_000
"""The rate after that burst.
With a higher value, one namespace can take more of the reporter's CPU time."""
REPEAT_S: Final = 0.25, 30.0
"""The first and the longest pause before the same write is repeated, after an error or after someone has undone it.
Lower values load a failing API server more. Higher ones leave a dead Pod in its Services for longer."""
NO_ANSWER: Final = 0
"""In place of an HTTP status."""
STALE: Final = (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND)
"""The object has changed, and the watch will bring its new version."""


class _Repeat(NamedTuple):
    pause_s: float
    not_before: float


class Throttle:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._used: dict[str, str] = {}
        """By path, the version that a write is under way for, or has replaced."""
        self._repeats: dict[str, dict[tuple[str, frozenset[str], bool], _Repeat]] = {}
        """By node."""
        self._under_way: Counter[str] = Counter()
        self._written_until: dict[str, float] = {}
        """By namespace, when its burst of writes is whole again."""
        self._planned_until: dict[str, float] = {}
        """The same for its planning."""
        self._spent_until = -math.inf
        self._paused_until = -math.inf

    def is_paused(self, now: float) -> bool:
        """Whether the API server has asked for a pause."""
        return now < self._paused_until

    def is_open(self, now: float) -> bool:
        """Whether any write may be sent."""
        return not self.is_paused(now) and self._spent_until - now < BURST / WRITES_PER_S

    def in_turn(self, namespaces: Iterable[str], now: float) -> list[str]:
        """Those that may get a write, the one that has had the least first."""
        loads = (
            (self._under_way[name], self._written_until.get(name, now), name)
            for name in namespaces
            if self.has_budget(name, now)
        )
        return [name for writers, _, name in sorted(loads) if writers < NAMESPACE_WRITERS]

    def has_budget(self, namespace: str, now: float) -> bool:
        """Whether a namespace has used up neither its planning nor its writes."""
        return (
            self._planned_until.get(namespace, now) - now < STEPS / STEPS_PER_S
            and self._written_until.get(namespace, now) - now < BURST / WRITES_PER_S
        )

    def planned(self, namespace: str, steps: int, now: float) -> None:
        """Planning for a namespace has taken so many steps."""
        self._planned_until[namespace] = (
            max(self._planned_until.get(namespace, now), now) + steps / STEPS_PER_S
        )

    def allows(self, write: Write, now: float) -> bool:
        """Whether this write may be sent, given `is_open` and `in_turn`."""
        repeat = self._repeats.get(write.node, {}).get((write.path, write.pods, write.ready))
        return self._used.get(write.path) != write.version and (repeat is None or now >= repeat.not_before)

    def sent(self, write: Write, now: float) -> None:
        """A write is under way."""
        self._used[write.path] = write.version
        self._under_way[write.namespace] += 1
        self.spend(write.namespace, now)

    def spend(self, name: str, now: float) -> None:
        """One request for this namespace is sent."""
        self._written_until[name] = max(self._written_until.get(name, now), now) + 1 / WRITES_PER_S
        self._spent_until = max(self._spent_until, now) + 1 / (SHARES * WRITES_PER_S)

    def pause(self, retry_after_s: float, now: float) -> None:
        """The API server has answered 429."""
        self._paused_until = max(self._paused_until, now + min(retry_after_s or 1.0, MAX_RETRY_AFTER_S))

    def ended(self, write: Write, status: int, now: float) -> None:
        """A write has got this HTTP status, or NO_ANSWER."""
        self._under_way -= Counter([write.namespace])
        if status in STALE:
            return
        if status != HTTPStatus.OK and self._used.get(write.path) == write.version:
            del self._used[write.path]
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            return
        repeats, key = self._repeats.setdefault(write.node, {}), (write.path, write.pods, write.ready)
        first_s, longest_s = REPEAT_S
        pause_s = min(longest_s, 2 * repeats[key].pause_s) if key in repeats else first_s
        repeats[key] = _Repeat(pause_s, now + pause_s)

    def forget(self, node: str) -> None:
        """A node's report begins or ends, so its next writes are no repeats."""
        self._repeats.pop(node, None)

    def clear(self, now: float) -> None:
        """Nothing is to be written any more."""
        self._used.clear()
        self._repeats.clear()
        self._planned_until.clear()
        self._written_until = {name: until for name, until in self._written_until.items() if until > now}
