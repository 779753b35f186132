"""The ring's sockets, and its conversations over TCP: those that the node opens, and those that others begin.

What is said, to whom and for how long is decided in gossip.exchange; here it is carried.
"""

import errno
import os
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Final, Protocol, TypeVar

import anyio
from anyio.abc import SocketAttribute, SocketListener, SocketStream, TaskGroup

from gossip.errors import ConfigError
from gossip.node import SwimNode
from gossip.outputs import OpenStream
from gossip.wire.address import Endpoint, display, packed

_RECEIVE_BUFFER: Final = 2 * 1024 * 1024
"""Bytes asked of the kernel for arriving datagrams, as upstream does (memberlist net_transport.go)."""
_PORT_ATTEMPTS: Final = 20
_CHUNK: Final = 65_536
_ACCEPT_PAUSE_S: Final = 0.1
_LINGER_S: Final = 1.0
_ADDRESSES_MAX: Final = 127
"""Addresses of one name that are contacted: as many as memberlist serves at once."""

T = TypeVar("T")


class Ask(Protocol):
    """How the node is reached from a task that does not own it."""

    def __call__(self, action: Callable[[SwimNode, float], T], /) -> Awaitable[T]:
        """Have the owner run something, with the node and the time now; what came of it."""
        ...


@dataclass(slots=True)
class _Link:
    """A stream's task: how to stop it, how to end its waiting for more, and what it shall still write."""

    scope: anyio.CancelScope
    waiting: anyio.CancelScope | None = None
    reply: bytes | None = None


@dataclass(frozen=True, slots=True)
class JoinResult:
    """What came of a join."""

    contacted: tuple[Endpoint, ...]
    failed: Mapping[Endpoint, str]
    """Reason by endpoint."""


@dataclass(slots=True)
class Join:
    """A join under way."""

    waiting: dict[int, Endpoint] = field(default_factory=dict)
    contacted: list[Endpoint] = field(default_factory=list)
    failed: dict[Endpoint, str] = field(default_factory=dict)
    done: anyio.Event = field(default_factory=anyio.Event)


class Connections:
    """The connections of one node, each a task of its own, by the numbers that the node gives them.

    Args:
        tasks: where they run; they end with it.
        ask: how they reach the node.
        timeout_s: for writing a reply, seconds.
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
        """Connect, write, and hand over what comes."""
        link = self._links[output.stream] = _Link(anyio.CancelScope())
        self._tasks.start_soon(self._dial, output, link.scope)

    def write(self, stream: int, data: bytes) -> None:
        """Reply on a stream that another member began, if it is still there."""
        link = self._links.get(stream)
        if link is not None:
            link.reply = data
            # A large table is expanded in slices: by now the task waits for more, and the peer for the answer.
            if link.waiting is not None:
                link.waiting.cancel()

    def close(self, stream: int) -> None:
        """Give a stream up, if it is still there; the node hears no more of it."""
        if stream in self._links:
            self._links[stream].scope.cancel()

    async def serve(self, listener: SocketListener) -> None:
        """Take what others begin, until cancelled."""
        # Not listener.accept(): asyncio's raises out of its loop when it is cancelled just as somebody connects.
        waiting: socket.socket = listener.extra(SocketAttribute.raw_socket)  # noqa: S610 - anyio's
        while True:
            await anyio.wait_readable(waiting)
            try:
                connection, _ = waiting.accept()
            except BlockingIOError:
                continue
            except OSError:
                # Out of descriptors, or the peer was gone before it was accepted.
                await anyio.sleep(_ACCEPT_PAUSE_S)
                continue
            try:
                stream = await SocketStream.from_socket(connection)
            except (OSError, ValueError):
                # Reset by the peer before it was accepted.
                connection.close()
                continue
            except BaseException:
                connection.close()
                raise
            self._tasks.start_soon(self._answer, stream)

    async def _dial(self, output: OpenStream, scope: anyio.CancelScope) -> None:
        number, error = output.stream, None
        with scope:
            try:
                self._check_own_address()
                async with await anyio.connect_tcp(output.to.host, output.to.port) as stream:
                    await self._progressed(number)
                    await stream.send(output.data)
                    await self._progressed(number)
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
        """Raises OSError. By another interface, the node would rejoin again and again with an address that nobody reaches."""
        if self._udp is not None and not _has_address_of(self._udp):
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))

    async def _progressed(self, number: int) -> None:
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
                link = self._links[number] = _Link(scope)
                error = await self._converse(stream, number, link)
            del self._links[number]
            if not scope.cancelled_caught:
                await self._ask(lambda node, now: node.stream_ended(number, error=error, now=now))

    async def _converse(self, stream: SocketStream, number: int, link: _Link) -> str | None:
        """Hand over what comes until there is a reply to write; the reason if the stream broke."""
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
            # Closing at once would throw away what the peer has not taken yet.
            with anyio.move_on_after(_LINGER_S):
                while True:
                    await stream.receive(_CHUNK)
        except anyio.EndOfStream:
            return None
        except (OSError, anyio.BrokenResourceError) as failure:
            return why(failure)
        return None


def _has_address_of(udp: socket.socket) -> bool:
    """Whether the host still has a socket's address. It asks the routes, because any bind passes with `ip_nonlocal_bind`."""
    host, *_ = own = udp.getsockname()
    if ip_address(host).is_unspecified:
        return True
    with socket.socket(udp.family, socket.SOCK_DGRAM) as trial:
        try:
            # IPv4 has no route from a foreign source. IPv6 has, but takes a local destination as the source (RFC 6724, rule 1).
            if "." in host:
                trial.bind((host, 0))
            # This sends nothing.
            trial.connect(own)
        except OSError:
            return False
        return bool(trial.getsockname()[0] == host)


async def open_sockets(bind: Endpoint) -> tuple[socket.socket, Sequence[SocketListener]]:
    """UDP and TCP on the same port; a free port for one may be taken for the other, so try some.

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
    """The endpoints with all addresses of a host in place of its name, 127 at most; never raises for unknown names.

    Args:
        endpoints: addresses or names, with their ports.
        timeout_s: for all names together, which are looked up at once, seconds.

    Returns:
        Whom to contact, and the names that have no address, with the reason.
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
    """A socket address; IPv4 seen through an IPv6 socket becomes IPv4."""
    host = address[0].partition("%")[0]
    return Endpoint(display(packed(host)) if host.startswith("::ffff:") else host, address[1])


def why(failure: BaseException) -> str:
    """A failure of a socket in the words of the system."""
    cause = failure.__cause__ or failure
    if isinstance(cause, OSError) and cause.errno and not isinstance(cause, socket.gaierror):
        return os.strerror(cause.errno)
    return str(cause) or type(cause).__name__
