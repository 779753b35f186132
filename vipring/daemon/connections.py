"""Limits a daemon's HTTP connections, so that no client can block the kubelet's probes or exhaust memory."""

import asyncio
import contextlib
import ipaddress
import logging
import socket
import struct
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, cast, override

from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

from cluster.address import parsed

MAX_CONNECTIONS: Final = 64
"""The limit on open HTTP connections. It bounds the memory and file descriptors of unauthenticated clients."""
MAX_SLOW: Final = 8
"""The maximum number of clients that read their response more slowly than it is sent. Each keeps a body in memory."""
IDLE_S: Final = 10.0
"""How long a connection may be open without a request.
With a higher value, idle clients hold more of MAX_CONNECTIONS."""
MAX_REQUEST_BYTES: Final = 32 * 1024
MAX_REQUEST_LINES: Final = 128
"""MAX_REQUEST_BYTES and MAX_REQUEST_LINES limit a connection's unparsed input, including pipelined requests.

They must leave room for a bearer token of 16 KiB. With higher values, each connection holds more memory, and parsing
one request can delay the heartbeats.
"""

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True)
class Use:
    """The activity of one connection, from which `worst` picks the connection to close at the limit.

    `own`: the client is on this node, as the kubelet is. `served`: a response is in progress, and the client is
    reading it. `since` is the time of the last activity.
    """

    client: str
    own: bool
    served: bool
    since: float


def worst(uses: Sequence[Use]) -> int:
    """Return the index in `uses` of the connection to close when there are too many.

    It belongs to the client address with the most connections. Among those, connections that are not being served are
    closed first, the longest idle first. Connections from this node are closed last.
    """
    count = Counter(use.client for use in uses)
    return min(
        range(len(uses)),
        key=lambda place: (
            uses[place].own,
            -count[uses[place].client],
            uses[place].served,
            uses[place].since,
        ),
    )


def address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse a peer's address, unwrapping the IPv4-mapped form that dual-stack sockets report. None if it is invalid."""
    return parsed(host.partition("%")[0])


def is_own(client: str, server: str) -> bool:
    """Whether the client has an address of this machine: a loopback address, or the one it connected to."""
    peer = address(client)
    return peer is not None and (peer.is_loopback or peer == address(server))


class _ClientLogger(logging.LoggerAdapter[logging.Logger]):
    """A logger adapter that adds the client's address to uvicorn's log lines."""

    @property
    def level(self) -> int:
        return self.logger.level


class Connection(H11Protocol):
    """An HTTP connection that is closed after IDLE_S in which the client sends no request or reads no response data.

    If there are too many connections, or too many slow readers, the one that `worst` picks is closed at once.
    """

    most = MAX_CONNECTIONS

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # uvicorn's signature
        super().connection_made(transport)
        self._seen: object = None
        self._used = self.loop.time()
        self._unsent = 0
        # Keep a reference to the socket, because a TLS transport drops its own before `connection_lost` is called.
        self._socket = transport.get_extra_info("socket")
        self._next_check: asyncio.TimerHandle | None = None
        client = (self.client or ("", 0))[0]
        server = (self.server or ("", 0))[0]
        self._client = str(address(client) or client)
        self._own = is_own(client, server)
        self.logger = cast("logging.Logger", _ClientLogger(self.logger, {"client": self._client}))
        self._close_when_idle()
        self._end_worst(
            [other for other in self.connections if isinstance(other, Connection) and other is not self],
            self.most - 1,
        )

    @override
    def data_received(self, data: bytes) -> None:
        unparsed = self.conn.trailing_data[0] + data
        if len(unparsed) > MAX_REQUEST_BYTES or unparsed.count(b"\n") > MAX_REQUEST_LINES:
            self.logger.warning("Request is too large.")
            self.give_up()
            return
        try:
            super().data_received(data)
        except Exception as error:  # noqa: BLE001  (log any error of uvicorn with the client's address)
            self.logger.warning("Request that cannot be answered: %r", error)
            self.give_up()

    @override
    def send_400_response(self, msg: str) -> None:
        if self.busy:
            # The application is already handling the request whose body is malformed. Keep it from also sending a
            # response.
            self.cycle.disconnected = True
            self.cycle.message_event.set()
        super().send_400_response(msg)

    @override
    def _unsupported_upgrade_warning(self) -> None:
        """Suppress uvicorn's advice to install a WebSocket library. An upgrade request gets the normal response."""

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        if self._next_check is not None:
            self._next_check.cancel()
        # The keep-alive timer and the request cycle would keep the transport, with its large TLS buffers, in memory
        # until the timer fires or the garbage collector runs.
        self._unset_keepalive_if_required()
        self.cycle = None  # type: ignore[assignment]  # None is also uvicorn's initial value
        self._seen = None

    @override
    def pause_writing(self) -> None:
        super().pause_writing()
        self._end_worst(
            [other for other in self.connections if isinstance(other, Connection) and other.slow], MAX_SLOW
        )

    @staticmethod
    def _end_worst(connections: list[Connection], most: int) -> None:
        if len(connections) > most:
            connections[worst([connection.use for connection in connections])].give_up()

    @property
    def busy(self) -> bool:
        """Whether a request is being answered."""
        cycle: RequestResponseCycle | None = self.cycle
        return cycle is not None and not cycle.response_complete

    @property
    def slow(self) -> bool:
        """Whether the client reads its response more slowly than it is sent."""
        return self.flow.write_paused

    @property
    def use(self) -> Use:
        """This connection's client and current activity, for choosing which connection to close at the limit."""
        return Use(self._client, self._own, self.busy and not self.slow, self._used)

    def give_up(self) -> None:
        """Abort the connection with a TCP reset, so that the kernel discards data that the client has not read."""
        self.connections.discard(self)
        with contextlib.suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.transport.abort()

    def _close_when_idle(self) -> None:
        closing = self.transport.is_closing()
        now = self.loop.time()
        before = self._unsent
        self._unsent = self.transport.get_write_buffer_size()
        if closing and not self._unsent:
            return
        # A connection that is responding or closing is exempt from the idle timeout, unless its write buffer is stuck
        # at the same nonzero size. Then the client has stopped reading, and could block the close for ever.
        moves = (self.busy or closing) and not 0 < self._unsent == before
        if moves or self.cycle is not self._seen:
            self._seen = self.cycle
            self._used = now
        elif now - self._used >= IDLE_S:
            self.give_up()
            return
        self._next_check = self.loop.call_later(IDLE_S / 4, self._close_when_idle)
