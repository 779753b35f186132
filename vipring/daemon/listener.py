"""A daemon's listening socket, which answers successful kubelet probes without involving the HTTP server.

That saves CPU time, because probes arrive every second. The socket also limits the rate of new connections, so that a
burst of them does not delay the heartbeats.
"""

import contextlib
import errno
import select
import socket
from collections.abc import Callable, Mapping
from typing import Final, override

_PASSED: Final = (
    b"HTTP/1.1 200 OK\r\n"
    b"content-length: 3\r\n"
    b"content-type: text/plain; charset=utf-8\r\n"
    b"connection: close\r\n"
    b"\r\n"
    b"ok\n"
)
ACCEPTS_PER_ITERATION: Final = 4
"""The most connections that the HTTP server gets in one iteration of the event loop. Each costs about a millisecond."""
_DROPS_PER_ITERATION: Final = 256
"""The most connections, already closed by their clients, that one event loop iteration discards unread."""
_REQUEST_BYTES: Final = 1024
"""How many bytes of a request are inspected to recognize a kubelet probe. Longer requests go to the HTTP server."""
_DEFER_S: Final = 1
"""The value of TCP_DEFER_ACCEPT: how long the kernel hides a new connection from `accept` until data arrives."""
_SHORTAGES: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
"""The errors of `accept` after which asyncio waits for a second."""


class ProbeListener(socket.socket):
    """A duplicate of the socket `listener`, whose `accept` answers successful kubelet probes by itself.

    `checks` maps each probe's URL path to a function that returns an error message, or None on success.
    """

    def __init__(self, listener: socket.socket, checks: Mapping[str, Callable[[], str | None]]) -> None:
        super().__init__(fileno=listener.dup().detach())
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, _DEFER_S)
        self._checks = {f"GET {path} HTTP/1.1".encode(): check for path, check in checks.items()}
        self._accepted = 0

    @override
    def accept(self) -> tuple[socket.socket, object]:
        """Accept the next connection, unless it is a successful kubelet probe, which is answered here.

        Raises BlockingIOError after such a probe, and after ACCEPTS_PER_ITERATION connections in a row.
        The event loop calls again if more connections are waiting.
        """
        accepted = self._accepted
        self._accepted = 0
        if accepted == ACCEPTS_PER_ITERATION:
            raise BlockingIOError
        # Reaching the limit of accepts per loop iteration indicates a backlog. To shrink it, the final accept skips
        # connections that their clients have closed. Without a backlog these are served, because a half-closed client
        # may still await its response.
        try:
            if accepted == ACCEPTS_PER_ITERATION - 1:
                connection, peer = self._accept_waiting()
            else:
                connection, peer = super().accept()
        except OSError as error:
            if error.errno in _SHORTAGES:
                # End this iteration. asyncio would try as often as the backlog is long,
                # and set a timer for each failure.
                self._accepted = ACCEPTS_PER_ITERATION
            raise
        if not self._is_passing_probe(connection):
            self._accepted = accepted + 1
            return connection, peer
        with connection, contextlib.suppress(OSError):
            # Read the request first, because closing a socket with unread data sends a TCP reset.
            connection.recv(_REQUEST_BYTES)
            connection.send(_PASSED)
        raise BlockingIOError

    def _accept_waiting(self) -> tuple[socket.socket, object]:
        """Accept connections until one is found that its client has not closed, and discard the others unread."""
        for _ in range(_DROPS_PER_ITERATION):
            connection, peer = super().accept()
            closed = select.poll()
            closed.register(connection, select.POLLRDHUP)
            if not closed.poll(0):
                return connection, peer
            connection.close()
        raise BlockingIOError

    def _is_passing_probe(self, connection: socket.socket) -> bool:
        try:
            request = connection.recv(_REQUEST_BYTES, socket.MSG_PEEK | socket.MSG_DONTWAIT)
        except OSError:
            return False
        check = self._checks.get(request.partition(b"\r\n")[0])
        whole = request.endswith(b"\r\n\r\n") and b"\r\nConnection: close\r\n" in request
        return check is not None and whole and check() is None
