"""Opens the ring's sockets, and performs the I/O of its incoming and outgoing TCP connections.

gossip.exchange decides what is sent, to whom, and with which timeouts.
"""

import errno
import os
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Final, Protocol

import anyio
from anyio.abc import SocketAttribute, SocketListener, SocketStream, TaskGroup

from gossip.errors import ConfigError
from gossip.node import SwimNode
from gossip.outputs import OpenStream
from gossip.wire.address import Endpoint, display, packed

_RECEIVE_BUFFER: Final = 2 * 1024 * 1024
"""The UDP receive buffer size to request, as in memberlist (net_transport.go)."""
_PORT_ATTEMPTS: Final = 20
_CHUNK: Final = 65_536
_ACCEPT_PAUSE_S: Final = 0.1
_LINGER_S: Final = 1.0
_ADDRESSES_MAX: Final = 127
"""The maximum number of addresses contacted for one host name. It equals memberlist's limit of concurrent streams."""


class Ask(Protocol):
    """A function through which a TCP connection's task runs an action on the `SwimNode`, and awaits the result."""

    def __call__[T](self, action: Callable[[SwimNode, float], T], /) -> Awaitable[T]:
        """Run `action` with the node and the current time in the ring's loop, and return its result."""
        ...


@dataclass(slots=True)
class _Link:
    """Controls a stream's task: `scope` cancels it, `waiting` interrupts its read, and `reply` is the data to write."""

    scope: anyio.CancelScope
    waiting: anyio.CancelScope | None = None
    reply: bytes | None = None


@dataclass(frozen=True, slots=True)
class JoinResult:
    """The endpoints that a join has reached, and those that failed."""

    contacted: tuple[Endpoint, ...]
    failed: Mapping[Endpoint, str]
    """The error message for each endpoint that could not be joined."""


@dataclass(slots=True)
class Join:
    """The progress of a running join."""

    waiting: dict[int, Endpoint] = field(default_factory=dict)
    contacted: list[Endpoint] = field(default_factory=list)
    failed: dict[Endpoint, str] = field(default_factory=dict)
    done: anyio.Event = field(default_factory=anyio.Event)


class Connections:
    """A node's TCP connections by stream number. Each runs in its own task.

    Args:
        tasks: the task group in which the connections run.
        ask: the function through which they call the node.
        timeout_s: the timeout for writing a reply.
        udp: the node's socket. While the host lacks its address, no connection is opened.
    """

    def __init__(
        self, tasks: TaskGroup, ask: Ask, timeout_s: float, udp: socket.socket | None = None
    ) -> None:
        self._udp = udp
        self._tasks = tasks
        self._ask = ask
        self._timeout_s = timeout_s
        self._links: dict[int, _Link] = {}

    def open(self, output: OpenStream) -> None:
        """Start a task that connects, writes the request, and passes the received bytes to the node."""
        link = _Link(anyio.CancelScope())
        self._links[output.stream] = link
        self._tasks.start_soon(self._dial, output, link.scope)

    def write(self, stream: int, data: bytes) -> None:
        """Send the reply on an incoming stream, unless it has closed."""
        link = self._links.get(stream)
        if link is not None:
            link.reply = data
            # Interrupt the stream's task if it is blocked in a read, so that it sends the reply. That happens when the
            # request took several steps to decompress.
            if link.waiting is not None:
                link.waiting.cancel()

    def close(self, stream: int) -> None:
        """Close a stream if it is still open, without notifying the node."""
        if stream in self._links:
            self._links[stream].scope.cancel()

    async def serve(self, listener: SocketListener) -> None:
        """Accept incoming connections until cancelled."""
        # Avoid listener.accept(): asyncio raises in its event loop if that is cancelled just as a peer connects.
        waiting: socket.socket = listener.extra(SocketAttribute.raw_socket)  # noqa: S610 - anyio's
        while True:
            await anyio.wait_readable(waiting)
            try:
                connection, _ = waiting.accept()
            except BlockingIOError:
                continue
            except OSError:
                # Retry after a pause: file descriptors have run out, or the peer disconnected before the accept.
                await anyio.sleep(_ACCEPT_PAUSE_S)
                continue
            try:
                stream = await SocketStream.from_socket(connection)
            except OSError, ValueError:
                # Drop a connection that the peer has already reset.
                connection.close()
                continue
            except BaseException:
                connection.close()
                raise
            self._tasks.start_soon(self._answer, stream)

    async def _dial(self, output: OpenStream, scope: anyio.CancelScope) -> None:
        number = output.stream
        error = None
        with scope:
            try:
                self._check_own_address()
                async with await anyio.connect_tcp(output.to.host, output.to.port) as stream:
                    await self._report_progress(number)
                    await stream.send(output.data)
                    await self._report_progress(number)
                    while True:
                        await self._pass_on(number, await stream.receive(_CHUNK))
            except anyio.EndOfStream:
                pass
            except (OSError, ValueError, anyio.BrokenResourceError) as failure:
                error = why(failure)
        del self._links[number]
        if not scope.cancelled_caught:
            await self._ask(lambda node, now: node.stream_ended(number, error=error, now=now))

    def _check_own_address(self) -> None:
        """Raise OSError if the host no longer has the IP address to which the ring's UDP socket is bound.

        Without this check, the node would keep rejoining through another interface, and advertise an unreachable
        address.
        """
        if self._udp is not None and not _has_address_of(self._udp):
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))

    async def _report_progress(self, number: int) -> None:
        await self._ask(lambda node, now: node.stream_progressed(number, now=now))

    async def _pass_on(self, number: int, data: bytes) -> None:
        await self._ask(lambda node, now: node.receive_stream(number, data, now=now))

    async def _answer(self, stream: SocketStream) -> None:
        async with stream:
            try:
                source = endpoint_of(stream.extra(SocketAttribute.raw_socket).getpeername())  # noqa: S610 - anyio's
            except OSError:
                return
            number = await self._ask(lambda node, now: node.accept_stream(source=source, now=now))
            if number is None:
                return
            with anyio.CancelScope() as scope:
                link = _Link(scope)
                self._links[number] = link
                error = await self._converse(stream, number, link)
            del self._links[number]
            if not scope.cancelled_caught:
                await self._ask(lambda node, now: node.stream_ended(number, error=error, now=now))

    async def _converse(self, stream: SocketStream, number: int, link: _Link) -> str | None:
        """Pass received bytes to the node until it has a reply, and write that. Return the error text, or None."""
        try:
            while link.reply is None:
                data = b""
                with anyio.CancelScope() as link.waiting:
                    data = await stream.receive(_CHUNK)
                link.waiting = None
                if data:
                    await self._pass_on(number, data)
            with anyio.move_on_after(self._timeout_s):
                await stream.send(link.reply)
                await stream.send_eof()
            # Wait briefly for the peer to close first. Closing at once could discard data that it has not read yet.
            with anyio.move_on_after(_LINGER_S):
                while True:
                    await stream.receive(_CHUNK)
        except anyio.EndOfStream:
            return None
        except (OSError, anyio.BrokenResourceError) as failure:
            return why(failure)
        return None


def _has_address_of(udp: socket.socket) -> bool:
    """Whether the host still has the IP address to which `udp` is bound.

    The test is a route lookup. A trial bind is not enough, since it succeeds for any address with `ip_nonlocal_bind`.
    """
    own = udp.getsockname()
    host, *_ = own
    if ip_address(host).is_unspecified:
        return True
    with socket.socket(udp.family, socket.SOCK_DGRAM) as trial:
        try:
            # With IPv4, bind to the address: the connect below then fails unless it is local. With IPv6 that would not
            # fail, so let the kernel choose the source address. It chooses the destination itself if that is local (RFC
            # 6724, rule 1).
            if "." in host:
                trial.bind((host, 0))
            # Connecting a UDP socket sends no packet.
            trial.connect(own)
        except OSError:
            return False
        return bool(trial.getsockname()[0] == host)


async def open_sockets(bind: Endpoint) -> tuple[socket.socket, Sequence[SocketListener]]:
    """Bind UDP and TCP to the same port. With port 0, retry if the free UDP port is taken for TCP.

    Raises:
        ConfigError: the address cannot be bound.
    """
    attempts = 1 if bind.port else _PORT_ATTEMPTS
    both = bind.host == "::"
    while True:
        attempts -= 1
        udp = socket.socket(socket.AF_INET6 if ":" in bind.host else socket.AF_INET, socket.SOCK_DGRAM)
        try:
            udp.setblocking(False)
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER)
            if udp.family == socket.AF_INET6:
                udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, not both)
            udp.bind(bind)
            port = udp.getsockname()[1]
            tcp = await anyio.create_tcp_listener(local_host=None if both else bind.host, local_port=port)
        except OSError as error:
            udp.close()
            if attempts <= 0:
                raise ConfigError(f"bind: {bind.text}: {why(error)}") from error
        except BaseException:
            udp.close()
            raise
        else:
            return udp, [listener for listener in tcp.listeners if isinstance(listener, SocketListener)]


async def resolved(
    endpoints: Sequence[tuple[str, int]], timeout_s: float
) -> tuple[list[Endpoint], dict[Endpoint, str]]:
    """Resolve host names to at most 127 addresses each. An unknown name never raises.

    Args:
        endpoints: addresses or names, with their ports.
        timeout_s: the timeout for all lookups, which run concurrently.

    Returns:
        The resolved endpoints, and the error for each name that could not be resolved.
    """
    found: dict[Endpoint, list[Endpoint]] = {}
    failed: dict[Endpoint, str] = {}

    async def look_up(name: Endpoint) -> None:
        try:
            answers = await anyio.getaddrinfo(name.host, name.port, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as failure:
            failed[name] = why(failure)
        else:
            addresses = dict.fromkeys(Endpoint(*address[:2]) for *_, address in answers)
            found[name] = list(addresses)[:_ADDRESSES_MAX]

    wanted = [Endpoint(*endpoint) for endpoint in endpoints]
    with anyio.move_on_after(timeout_s):
        async with anyio.create_task_group() as tasks:
            for endpoint in dict.fromkeys(wanted):
                try:
                    packed(endpoint.host)
                except ValueError:
                    tasks.start_soon(look_up, endpoint)
                else:
                    found[endpoint] = [endpoint]
    failed |= {name: "timed out" for name in wanted if name not in found and name not in failed}
    return [address for name in wanted for address in found.get(name, ())], failed


def endpoint_of(address: tuple[str, int] | tuple[str, int, int, int]) -> Endpoint:
    """Convert a socket address to an Endpoint. An IPv4-mapped IPv6 address becomes IPv4."""
    host = address[0].partition("%")[0]
    return Endpoint(display(packed(host)) if host.startswith("::ffff:") else host, address[1])


def why(failure: BaseException) -> str:
    """Return the operating system's message for a socket error."""
    cause = failure.__cause__ or failure
    if isinstance(cause, OSError) and cause.errno and not isinstance(cause, socket.gaierror):
        return os.strerror(cause.errno)
    return str(cause) or type(cause).__name__
