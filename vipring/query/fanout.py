"""Asks many Pods through the API server, so that silent ones delay nothing for more than two seconds. A shell."""

from __future__ import annotations

from collections import deque
from statistics import median
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

import anyio

from cluster.errors import ClusterError
from vipring.query.client import AT_ONCE

if TYPE_CHECKING:
    from cluster.client import ApiClient

T = TypeVar("T")

WAIT_S: Final = 1.5
"""How long a Pod may take to answer."""
TURN_S: Final = 0.05
"""After this long, an open request lets the next one start. All of 200 silent Pods have thus been asked after 0.5 s."""
SLOW: Final = 3.0
"""Both times are at least this many times that of a usual answer: a slow API server or link must not make Pods silent."""
_STEP_S: Final = 0.1
_USUAL_OF: Final = 9
"""A usual answer is the median of the last so many."""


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

    async def get(self, path: str, model: type[T], wait_s: float = WAIT_S, /, **params: str) -> T | Silence:
        """The answer to a path from `client.proxied`, or why there is none."""
        answer: T | Silence = Silence(f"nothing within {wait_s:g} s")
        done = anyio.Event()

        async def ask() -> None:
            nonlocal answer
            began = anyio.current_time()
            try:
                answer = await self._client.get(path, model, **params)
                self._took_s.append(anyio.current_time() - began)
            except ClusterError as error:
                answer = Silence(str(error), error.status)
            done.set()

        async with anyio.create_task_group() as tasks:
            async with self._turns:
                tasks.start_soon(ask)
                waited_s = await self._wait(done, 0.0, TURN_S)
            await self._wait(done, waited_s, wait_s + SLOW * self.round_trip_s)
            tasks.cancel_scope.cancel()
        return answer

    async def _wait(self, done: anyio.Event, waited_s: float, least_s: float) -> float:
        """Go on waiting for an answer, and return the sum. It counts steps, so that time in which this process was busy is free."""
        while not done.is_set() and (left_s := max(least_s, SLOW * median(self._took_s)) - waited_s) > 0:
            step_s = min(left_s, _STEP_S) + 0.001
            with anyio.move_on_after(step_s):
                await done.wait()
            waited_s += step_s
        return waited_s
