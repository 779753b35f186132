"""Runs the long tasks of the relay's process in small steps, so that they never delay a change of the rules."""

import heapq
import itertools
import math
from collections.abc import Iterator
from contextlib import suppress
from time import monotonic

type Job = Iterator[float | None]
"""A generator that pauses often, and yields how many seconds it wants to wait. With None, it only lets others run."""


class Jobs:
    """A cooperative round-robin scheduler for generators. Call `step` whenever `next_deadline` is reached."""

    def __init__(self) -> None:
        self._queue: list[tuple[float, int, Job]] = []
        self._numbers = itertools.count()

    def start(self, job: Job, after_s: float = 0.0) -> None:
        """Queue a job. It must not raise."""
        heapq.heappush(self._queue, (monotonic() + after_s, next(self._numbers), job))

    def next_deadline(self) -> float:
        """When `step` is due, in monotonic seconds. Infinite if no job is queued."""
        return self._queue[0][0] if self._queue else math.inf

    def step(self) -> None:
        """Run the job that has been due for longest, up to its next pause."""
        if self.next_deadline() <= monotonic():
            job = heapq.heappop(self._queue)[2]
            with suppress(StopIteration):
                self.start(job, next(job) or 0.0)
