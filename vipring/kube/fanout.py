"""Asks many Pods through the API server, so that silent ones delay nothing for more than two seconds. A shell."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from statistics import median
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

import anyio

from cluster.errors import ClusterError

if TYPE_CHECKING:
    from cluster.api.client import ApiClient

T = TypeVar("T")
K = TypeVar("K")

AT_ONCE: Final = 20
"""Pods asked side by side where all are."""
WAIT_S: Final = 1.5
"""How long a Pod may take to answer."""
TURN_S: Final = 0.05
"""After this long without any answer, an open request lets the next one start. All of 200 silent Pods have thus been asked after 0.5 s."""
SLOW: Final = 3.0
"""A Pod also has this many times as long as a usual answer takes: a slow API server must not make Pods seem silent."""
_STEP_S: Final = 0.1
_USUAL_OF: Final = 9
"""A usual answer is the median of the last so many."""


async def side_by_side(
    work: Callable[[K], Awaitable[T]], keys: Iterable[K], at_once: float = math.inf
) -> dict[K, T]:
    """The result of `work` for each key, in their order. At most `at_once` are at work together."""
    wanted, results, turns = dict.fromkeys(keys), dict[K, T](), anyio.CapacityLimiter(at_once)

    async def one(key: K) -> None:
        async with turns:
            results[key] = await work(key)

    async with anyio.create_task_group() as tasks:
        for key in wanted:
            tasks.start_soon(one, key)
    return {key: results[key] for key in wanted}


class Silence(NamedTuple):
    """Why a Pod gave no answer, as one line. `status` is the HTTP status of a refusal, else 0."""

    why: str
    status: int = 0


class Fanout:
    """Paces the requests of one client: 200 at once would take so long to open that healthy Pods seem silent.

    `round_trip_s` is how long a small request to the API server takes, if the caller knows. A new connection needs several.
    """

    def __init__(self, client: ApiClient) -> None:
        self.round_trip_s = 0.0
        self._client = client
        self._turns = anyio.Semaphore(AT_ONCE)
        self._took_s = deque([0.0] * _USUAL_OF, maxlen=_USUAL_OF)
        self._answers = 0

    async def get(self, path: str, model: type[T], wait_s: float = WAIT_S, /, **params: str) -> T | Silence:
        """The answer to a path from `client.proxied`, or why there is none."""
        answer, _ = await self.timed_get(path, model, wait_s, **params)
        return answer

    async def timed_get(
        self, path: str, model: type[T], wait_s: float, /, **params: str
    ) -> tuple[T | Silence, float]:
        """As `get`, with the monotonic time at which the request left the queue."""
        answer: T | Silence = Silence(f"nothing within {wait_s:g} s")
        done = anyio.Event()

        async def ask() -> None:
            nonlocal answer
            began = anyio.current_time()
            try:
                answer = await self._client.get(path, model, **params)
                self._took_s.append(anyio.current_time() - began)
                self._answers += 1
            except ClusterError as error:
                answer = Silence(str(error), error.status)
            done.set()

        async with anyio.create_task_group() as tasks:
            async with self._turns:
                sent = time.monotonic()
                tasks.start_soon(ask)
                waited_s = await self._hold_turn(done)
            # Steps are counted, so that time in which this process was busy does not count against the Pod.
            while not done.is_set() and waited_s < self._patience_s(wait_s):
                with anyio.move_on_after(_STEP_S):
                    await done.wait()
                waited_s += _STEP_S
            tasks.cancel_scope.cancel()
        return answer, sent

    async def _hold_turn(self, done: anyio.Event) -> float:
        """Wait until the request is done, or its Pod seems silent. Returns the seconds waited.

        While other answers arrive and are as slow, the API server or this process is busy. More connections would add to that.
        """
        waited_s = 0.0
        while True:
            answers = self._answers
            with anyio.move_on_after(TURN_S):
                await done.wait()
            waited_s += TURN_S
            if done.is_set() or answers == self._answers or waited_s >= SLOW * median(self._took_s):
                return waited_s

    def _patience_s(self, wait_s: float) -> float:
        return max(wait_s + SLOW * self.round_trip_s, SLOW * median(self._took_s))
