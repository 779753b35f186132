"""Queries many Pods concurrently through the API server. Unresponsive ones cost about two seconds in total."""

import math
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from statistics import median
from typing import Final, NamedTuple

import anyio

from cluster.errors import ApiError, ClusterError
from vipring.httpapi import OTHER_POD
lazy from cluster.api.client import ApiClient

AT_ONCE: Final = 20
"""The number of concurrent requests when all Pods are queried."""
WAIT_S: Final = 1.5
"""How long a Pod may take to answer."""
SLOT_TIMEOUT_S: Final = 0.05
"""A pending request frees its concurrency slot after this time without a response from any Pod.

Requests to 200 unresponsive Pods are therefore all sent within 0.5 s.
"""
SLOW: Final = 3.0
"""A Pod's timeout is at least this multiple of the median response time, to allow for a slow API server."""
_STEP_S: Final = 0.1
_USUAL_OF: Final = 9
"""The number of recent responses from which the median response time is computed."""


async def side_by_side[K, T](
    work: Callable[[K], Awaitable[T]], keys: Iterable[K], at_once: float = math.inf
) -> dict[K, T]:
    """Run `work` for all keys, at most `at_once` concurrently, and return the results in the keys' order."""
    wanted = dict.fromkeys(keys)
    results = dict[K, T]()
    slots = anyio.CapacityLimiter(at_once)

    async def one(key: K) -> None:
        async with slots:
            results[key] = await work(key)

    async with anyio.create_task_group() as tasks:
        for key in wanted:
            tasks.start_soon(one, key)
    return {key: results[key] for key in wanted}


class RequestFailure(NamedTuple):
    """Why a Pod gave no answer, as one line. `status` is the HTTP status of a refusal, else 0.

    With `other_pod`, another Pod has answered at its address, and has refused its login.
    """

    why: str
    status: int = 0
    other_pod: bool = False


class Fanout:
    """Limits the concurrent requests to Pods. Opening 200 connections at once would make healthy Pods time out.

    `round_trip_s` is the duration of a small API request, if the caller knows it. It extends the timeout, because a
    new connection needs several round trips.
    """

    def __init__(self, client: ApiClient) -> None:
        self.round_trip_s = 0.0
        self._client = client
        self._slots = anyio.Semaphore(AT_ONCE)
        self._took_s = deque([0.0] * _USUAL_OF, maxlen=_USUAL_OF)
        self._answers = 0

    async def get[T](
        self, path: str, model: type[T], wait_s: float = WAIT_S, /, **params: str
    ) -> T | RequestFailure:
        """GET a Pod proxy path from `client.proxied`.

        Return the decoded response, or a `RequestFailure` with the error.
        """
        answer, _ = await self.timed_get(path, model, wait_s, **params)
        return answer

    async def timed_get[T](
        self, path: str, model: type[T], wait_s: float, /, **params: str
    ) -> tuple[T | RequestFailure, float]:
        """GET a Pod proxy path. Return the decoded response or the failure, and the monotonic time of sending."""
        answer: T | RequestFailure = RequestFailure(f"nothing within {wait_s:g} s")
        done = anyio.Event()

        async def ask() -> None:
            nonlocal answer
            began = anyio.current_time()
            try:
                answer = await self._client.get(path, model, **params)
                self._took_s.append(anyio.current_time() - began)
                self._answers += 1
            except ClusterError as error:
                if isinstance(error, ApiError) and error.reason == OTHER_POD:
                    answer = RequestFailure("another Pod answers at its address", other_pod=True)
                else:
                    answer = RequestFailure(str(error), error.status)
            done.set()

        async with anyio.create_task_group() as tasks:
            async with self._slots:
                sent = time.monotonic()
                tasks.start_soon(ask)
                waited_s = await self._hold_slot(done)
            # Add up the nominal length of each short wait instead of reading the clock, so that delays in this
            # process's event loop do not use up the request's timeout.
            while not done.is_set() and waited_s < self._patience_s(wait_s):
                with anyio.move_on_after(_STEP_S):
                    await done.wait()
                waited_s += _STEP_S
            tasks.cancel_scope.cancel()
        return answer, sent

    async def _hold_slot(self, done: anyio.Event) -> float:
        """Wait until a request is `done` or its Pod seems unreachable, and return the seconds waited.

        The caller holds a concurrency slot meanwhile. The wait continues while other Pods respond about as slowly: the
        API server or this process is then the bottleneck, and more connections would make that worse.
        """
        waited_s = 0.0
        while True:
            answers = self._answers
            with anyio.move_on_after(SLOT_TIMEOUT_S):
                await done.wait()
            waited_s += SLOT_TIMEOUT_S
            if done.is_set() or answers == self._answers or waited_s >= SLOW * median(self._took_s):
                return waited_s

    def _patience_s(self, wait_s: float) -> float:
        return max(wait_s + SLOW * self.round_trip_s, SLOW * median(self._took_s))
