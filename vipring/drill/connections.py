"""TCP connections that stay open during a drill. They send only keepalives, so they suit any protocol."""

import errno
import socket
import struct
import sys
from collections import Counter
from contextlib import ExitStack, suppress
from typing import Final, NamedTuple

from vipring.drill.target import DrillPort

COUNT: Final = 5
"""The number of connections to hold open. It is small because some servers limit their idle connections."""
KEEPALIVE_S: Final = 1
JUDGED_AFTER_S: Final = 3 * KEEPALIVE_S + 1.0
"""How long to wait after a fault before checking the connections, so that three keepalives can be answered.

Before that, a hung connection looks alive.
"""
MAX_UNANSWERED: Final = 1
"""A connection with more unanswered keepalives than this is broken."""
_CONNECT_S: Final = 1.0
_TCP_INFO: Final = struct.Struct("BxxB")
"""tcpi_state and tcpi_probes of struct tcp_info."""
_ESTABLISHED: Final = 1
_CLOSED: Final = 7


class Outcome(NamedTuple):
    """Counts of connections that are still open (`survived`), and of those that were reset or hang (`broken`).

    A connection that the server closed gracefully, with a FIN, is in neither count.
    """

    survived: int
    broken: int


NO_CONNECTIONS: Final = Outcome(0, 0)


class OpenConnections(ExitStack):
    """A context manager that keeps TCP connections open. It opens none for UDP, or without Linux's TCP_INFO."""

    def __init__(self, address: str, way_in: DrillPort) -> None:
        super().__init__()
        self._target = (address, way_in.port)
        self._wanted = COUNT if way_in.protocol == "TCP" else 0
        self._sockets: list[socket.socket] = []

    def open(self) -> None:
        """Open the connections. The call blocks, and stops at the first failure."""
        if sys.platform == "linux":
            with suppress(OSError):
                for _ in range(self._wanted):
                    held = self.enter_context(socket.create_connection(self._target, _CONNECT_S))
                    held.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
                    held.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_S)
                    held.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                    self._sockets.append(held)

    def outcome(self) -> Outcome:
        """Count the surviving and the broken connections. Call it no sooner than JUDGED_AFTER_S after the fault."""
        found = Counter(map(_fate, self._sockets))
        return Outcome(found["survived"], found["broken"])


def _fate(held: socket.socket) -> str:
    if sys.platform != "linux":
        raise NotImplementedError("no connection is held here")
    state, unanswered = _TCP_INFO.unpack(held.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size))
    if state == _ESTABLISHED:
        return "broken" if unanswered > MAX_UNANSWERED else "survived"
    # EPIPE means that the server sent a FIN before its RST. That is a graceful close, not a broken connection.
    reset = state == _CLOSED and held.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != errno.EPIPE
    return "broken" if reset else "closed"
