"""When a write may be sent: one at a time for each object, at a bounded rate, with growing pauses for repeats. Sans-IO."""

from __future__ import annotations

import math
from http import HTTPStatus
from typing import Final, NamedTuple

from cluster.backoff import MAX_RETRY_AFTER_S
from reporter.writes import Write

BURST: Final = 500
"""Writes that may be sent at once. A node with 110 Pods, each behind two Services, takes 330."""
WRITES_PER_S: Final = 50.0
"""The rate after the burst."""
REPEAT_S: Final = 0.25, 30.0
"""The first and the longest pause before the same write is repeated, after an error or after someone has undone it."""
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
        self._spent_until = -math.inf
        self._paused_until = -math.inf

    def is_open(self, now: float) -> bool:
        """Whether any write may be sent."""
        return now >= self._paused_until and self._spent_until - now < BURST / WRITES_PER_S

    def allows(self, write: Write, now: float) -> bool:
        """Whether this write may be sent, given `is_open`."""
        repeat = self._repeats.get(write.node, {}).get((write.path, write.pods, write.ready))
        return self._used.get(write.path) != write.version and (repeat is None or now >= repeat.not_before)

    def sent(self, write: Write, now: float) -> None:
        """A write is under way."""
        self._used[write.path] = write.version
        self._spent_until = max(self._spent_until, now) + 1 / WRITES_PER_S

    def ended(self, write: Write, status: int, retry_after_s: float, now: float) -> None:
        """A write has got this HTTP status, or NO_ANSWER."""
        if status in STALE:
            return
        if status != HTTPStatus.OK and self._used.get(write.path) == write.version:
            del self._used[write.path]
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            self._paused_until = max(self._paused_until, now + min(retry_after_s or 1.0, MAX_RETRY_AFTER_S))
            return
        repeats, key = self._repeats.setdefault(write.node, {}), (write.path, write.pods, write.ready)
        first_s, longest_s = REPEAT_S
        pause_s = min(longest_s, 2 * repeats[key].pause_s) if key in repeats else first_s
        repeats[key] = _Repeat(pause_s, now + pause_s)

    def forget(self, node: str) -> None:
        """A node's report begins or ends, so its next writes are no repeats."""
        self._repeats.pop(node, None)

    def clear(self) -> None:
        """Nothing is to be written any more."""
        self._used.clear()
        self._repeats.clear()
