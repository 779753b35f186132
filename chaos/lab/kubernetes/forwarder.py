"""Carries the lab's own connections to a kube-apiserver, which cannot take over a listening socket."""

from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address

import anyio
from anyio.abc import SocketStream

from chaos.lab.plan import API_PORT


class Forwarder:
    """It stays with one API server until that is lost or refuses.

    So a server that has just started gets no connection.
    """

    def __init__(self, servers: Iterable[IPv4Address], port: int = API_PORT) -> None:
        self._servers = list(servers)
        self._port = port
        self._open: dict[anyio.CancelScope, IPv4Address] = {}

    def lose(self, server: IPv4Address) -> None:
        """Close the connections to a server that is cut off, and use it last."""
        self._use_last(server)
        for scope, used in self._open.items():
            if used == server:
                scope.cancel()

    def _use_last(self, server: IPv4Address) -> None:
        self._servers.sort(key=lambda one: one == server)

    async def serve(self, client: SocketStream) -> None:
        """Carry one connection."""

        async def copy(source: SocketStream, target: SocketStream) -> None:
            with suppress(anyio.BrokenResourceError, OSError):
                async for data in source:
                    await target.send(data)
            scope.cancel()

        async with client:
            with suppress(OSError), anyio.CancelScope() as scope:
                self._open[scope] = self._servers[0]
                try:
                    async with (
                        await anyio.connect_tcp(self._servers[0], self._port) as server,
                        anyio.create_task_group() as tasks,
                    ):
                        tasks.start_soon(copy, client, server)
                        tasks.start_soon(copy, server, client)
                except OSError:
                    self._use_last(self._open[scope])
                finally:
                    del self._open[scope]
