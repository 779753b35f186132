"""Connections to a resident process: whatever clients do, the next probe is answered and memory stays bounded."""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import socket
import struct
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, cast

from typing_extensions import override
from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

MAX_CONNECTIONS: Final = 64
"""With more, clients without a login can take more memory and file descriptors."""
MAX_SLOW: Final = 8
"""Clients at once that take their answer more slowly than it is sent. Each holds a page in memory."""
IDLE_S: Final = 10.0
"""How long a connection may be open without a request.
With a higher value, idle clients hold more of MAX_CONNECTIONS."""
MAX_REQUEST_BYTES: Final = 32 * 1024
MAX_REQUEST_LINES: Final = 128
"""The most that a client may have sent and that is not parsed yet, including pipelined requests.
A token may have 16 KiB. With higher values, each connection holds more memory, and one request can delay the heartbeats."""

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

if TYPE_CHECKING:
    _Adapter = logging.LoggerAdapter[logging.Logger]
else:
    _Adapter = logging.LoggerAdapter


@dataclass(frozen=True, slots=True)
class Use:
    """What one connection is used for. `own`: it comes from this node, as the kubelet's do. `served`: an answer is on its
    way, and the client takes it. `since` is when anything last moved."""

    client: str
    own: bool
    served: bool
    since: float


def worst(uses: Sequence[Use]) -> int:
    """Which of too many connections to end, by its place in `uses`.

    It is one of the address that has most of them: first those that are not being served, then the idlest. The node's own
    are ended last.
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
    """A peer's address; a socket for both families writes IPv4 ones as IPv6."""
    try:
        found = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return None
    return getattr(found, "ipv4_mapped", None) or found


def is_own(client: str, server: str) -> bool:
    """Whether the client is the machine itself: it comes from loopback, or from the address that it asked."""
    peer = address(client)
    return peer is not None and (peer.is_loopback or peer == address(server))


def may_read(client: str, server: str, networks: Collection[Network] | None) -> bool:
    """Whether a client may read what is not for everybody; None means that everybody may."""
    if networks is None or is_own(client, server):
        return True
    peer = address(client)
    return peer is not None and any(peer in network for network in networks)


class _Told(_Adapter):
    """uvicorn's log lines, with the client that they are about."""

    @property
    def level(self) -> int:
        """The level of the logger behind it."""
        return self.logger.level


class Connection(H11Protocol):
    """A connection that is closed when for IDLE_S it has no request, or takes nothing of its answer.

    Where there are too many, or too many take their answers slowly, the worst of them is closed at once.
    """

    most = MAX_CONNECTIONS

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn has it
        super().connection_made(transport)
        self._seen: object = None
        self._used = self.loop.time()
        self._unsent = 0
        # A TLS transport forgets its socket before it reports the connection's end.
        self._socket = transport.get_extra_info("socket")
        self._next_check: asyncio.TimerHandle | None = None
        client, server = (self.client or ("", 0))[0], (self.server or ("", 0))[0]
        self._client, self._own = str(address(client) or client), is_own(client, server)
        self.logger = cast("logging.Logger", _Told(self.logger, {"client": self._client}))
        self._check()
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
        except Exception as error:  # noqa: BLE001  (whatever a request does to the library, its client is named)
            self.logger.warning("Request that cannot be answered: %r", error)
            self.give_up()

    @override
    def send_400_response(self, msg: str) -> None:
        if self.busy:
            # The fault is in the body of a request that the application has, and it must not answer as well.
            self.cycle.disconnected = True
            self.cycle.message_event.set()
        super().send_400_response(msg)

    @override
    def _unsupported_upgrade_warning(self) -> None:
        """Who asks for a WebSocket gets the page; uvicorn would tell the operator to install one."""

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        if self._next_check is not None:
            self._next_check.cancel()
        # These would hold the transport until a timer or the garbage collector comes. With TLS, it has large buffers.
        self._unset_keepalive_if_required()
        self.cycle = self._seen = None  # type: ignore[assignment]  # as uvicorn has it at first

    @override
    def pause_writing(self) -> None:
        super().pause_writing()
        self._end_worst(
            [other for other in self.connections if isinstance(other, Connection) and other.slow], MAX_SLOW
        )

    @staticmethod
    def _end_worst(connections: list[Connection], most: int) -> None:
        if len(connections) > most:
            connections[worst([each.use for each in connections])].give_up()

    @property
    def busy(self) -> bool:
        """Whether a request is being answered."""
        cycle: RequestResponseCycle | None = self.cycle
        return cycle is not None and not cycle.response_complete

    @property
    def slow(self) -> bool:
        """Whether the client takes its answer more slowly than it is sent."""
        return self.flow.write_paused

    @property
    def use(self) -> Use:
        """What it is used for now."""
        return Use(self._client, self._own, self.busy and not self.slow, self._used)

    def give_up(self) -> None:
        """End it, and do not wait for a client that does not read: the kernel forgets what it has not taken."""
        self.connections.discard(self)
        with contextlib.suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.transport.abort()

    def _check(self) -> None:
        closing, now = self.transport.is_closing(), self.loop.time()
        before, self._unsent = self._unsent, self.transport.get_write_buffer_size()
        if closing and not self._unsent:
            return
        # uvicorn closes as well, but waits until all is sent.
        moves = (self.busy or closing) and not 0 < self._unsent == before
        if moves or self.cycle is not self._seen:
            self._seen, self._used = self.cycle, now
        elif now - self._used >= IDLE_S:
            self.give_up()
            return
        self._next_check = self.loop.call_later(IDLE_S / 4, self._check)
