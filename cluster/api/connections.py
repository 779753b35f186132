"""Connects to a live API server when one of several may have just died with its node.

Existing connections to the dead server hang, and for some seconds so does a share of the new ones. So several
staggered connections are opened, and the first that gets a response is used.
"""

from collections.abc import Awaitable, Callable
from typing import Final, Never

import anyio

from cluster.api.client import ApiClient
from cluster.errors import ApiError, ClusterError

STAGGER_S: Final = 0.1, 5.0
"""The first and the longest delay before another parallel connection attempt starts."""
CONCURRENT_ATTEMPTS: Final = 3
"""The most connection attempts that may be pending while less than STAGGER_S[0] old. Further ones wait.

With a higher value, TLS handshakes on a busy CPU slow each other down, and each slow attempt starts another one. With a
lower one, attempts that go to a dead server hold up the others.
"""
_GROWTH: Final = 1.3
type _Work = Callable[[ApiClient], Awaitable[object]]


class Connections:
    """Runs tasks on new connections to an API server that has just responded.

    `new_client` creates a client without connections. `on_error` is called with the error of each failed attempt, and
    with "" after a success.
    """

    def __init__(self, new_client: Callable[[], ApiClient], on_error: Callable[[str], None]) -> None:
        self._new_client = new_client
        self._on_error = on_error
        self._scopes: set[anyio.CancelScope] = set()
        self._slots = anyio.Semaphore(CONCURRENT_ATTEMPTS)

    def renew(self) -> None:
        """Cancel the functions that were passed to `run`, so that each restarts on a new connection."""
        for scope in self._scopes:
            scope.cancel()

    async def run(self, work: _Work) -> Never:
        """Call `work` with a new client as soon as an API server responds to that client.

        Repeat this whenever `work` returns, or `renew` cancels it.
        """
        while True:
            with anyio.CancelScope() as scope:
                self._scopes.add(scope)
                await self.once(work, self._on_error)
            self._scopes.discard(scope)

    async def once(self, work: _Work, on_error: Callable[[str], None] = lambda _: None) -> None:
        """Open staggered connections until an API server responds, then call `work` once with that client.

        `on_error` gets the error of each failed attempt, and "" on success. `renew` does not cancel a direct call.
        """
        async with anyio.create_task_group() as tasks:
            pause_s, longest_s = STAGGER_S
            with anyio.CancelScope() as connecting:
                while True:
                    async with self._slots:
                        tasks.start_soon(self._attempt, work, on_error, connecting, tasks.cancel_scope)
                        await anyio.sleep(STAGGER_S[0])
                    await anyio.sleep(pause_s - STAGGER_S[0])
                    pause_s = min(longest_s, pause_s * _GROWTH)

    async def _attempt(
        self,
        work: _Work,
        on_error: Callable[[str], None],
        connecting: anyio.CancelScope,
        race: anyio.CancelScope,
    ) -> None:
        async with self._new_client() as client:
            try:
                await client.raw("GET", "/version")
            except ApiError:
                pass  # An HTTP error also proves that the server is alive.
            except ClusterError as error:
                if not connecting.cancel_called:
                    on_error(str(error))
                return
            if not connecting.cancel_called:
                connecting.cancel()
                on_error("")
                await work(client)
                race.cancel()
