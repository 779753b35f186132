"""Asks many Pods through the API server, so that silent ones delay nothing for more than two seconds. A shell."""

from __future__ import annotations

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


class Silence(NamedTuple):
    """Why a Pod gave no answer, as one line. `status` is the HTTP status of a refusal, else 0."""

    why: str
    status: int = 0


class Fanout:
    """Paces the requests of one client: 200 at once would take so long to open that healthy Pods seem silent."""

    def __init__(self, client: ApiClient) -> None:
        self._client = client
        self._turns = anyio.Semaphore(AT_ONCE)

    async def get(self, path: str, model: type[T], wait_s: float = WAIT_S, /, **params: str) -> T | Silence:
        """The answer to a path from `client.proxied`, or why there is none."""
        answer: T | Silence = Silence(f"nothing within {wait_s:g} s")
        done = anyio.Event()

        async def ask() -> None:
            nonlocal answer
            with anyio.move_on_after(wait_s):
                try:
                    answer = await self._client.get(path, model, **params)
                except ClusterError as error:
                    answer = Silence(str(error), error.status)
            done.set()

        async with anyio.create_task_group() as tasks, self._turns:
            tasks.start_soon(ask)
            with anyio.move_on_after(TURN_S):
                await done.wait()
        return answer
