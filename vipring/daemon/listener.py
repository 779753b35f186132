"""The listening socket of a resident process. It answers the kubelet's passing probes itself, because they come every second."""

import contextlib
import socket
from collections.abc import Callable, Mapping
from typing import Final

from typing_extensions import override

_PASSED: Final = b"HTTP/1.1 200 OK\r\ncontent-length: 3\r\ncontent-type: text/plain; charset=utf-8\r\nconnection: close\r\n\r\nok\n"
_REQUEST_BYTES: Final = 1024
"""A longer request goes to the HTTP server."""
_DEFER_S: Final = 1
"""How long the kernel holds a new connection back while its request has not arrived."""


class ProbeListener(socket.socket):
    """A duplicate of `listener`, whose `accept` returns only the connections that need the HTTP server.

    `checks` has the check of each probe's path, which returns None if it passes.
    """

    def __init__(self, listener: socket.socket, checks: Mapping[str, Callable[[], str | None]]) -> None:
        super().__init__(fileno=listener.dup().detach())
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, _DEFER_S)
        self._checks = {f"GET {path} HTTP/1.1".encode(): check for path, check in checks.items()}

    @override
    def accept(self) -> tuple[socket.socket, object]:
        """After a probe it raises BlockingIOError. The event loop calls again if more connections wait."""
        connection, peer = super().accept()
        if not self._is_passing_probe(connection):
            return connection, peer
        with connection, contextlib.suppress(OSError):
            # Closing with unread data would send a reset.
            connection.recv(_REQUEST_BYTES)
            connection.send(_PASSED)
        raise BlockingIOError

    def _is_passing_probe(self, connection: socket.socket) -> bool:
        try:
            request = connection.recv(_REQUEST_BYTES, socket.MSG_PEEK | socket.MSG_DONTWAIT)
        except OSError:
            return False
        check = self._checks.get(request.partition(b"\r\n")[0])
        whole = request.endswith(b"\r\n\r\n") and b"\r\nConnection: close\r\n" in request
        return check is not None and whole and check() is None
