"""The socket and the clock of one session, on asyncio."""

from __future__ import annotations

import array
import asyncio
import errno
import fcntl
import os
import socket
import struct
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Final

from typing_extensions import override

from announcer.bgp.neighbour import Neighbour
from announcer.bgp.outgoing import Route
from announcer.bgp.ownaddresses import addresses_v6, own_addresses, router_id_of
from announcer.bgp.session import Changed, Close, Connect, Oddity, Send, Session, Told
from announcer.bgp.wire.notification import Notification
from announcer.bgp.wire.prefixes import Address, Prefix

LAST_WORDS_S: Final = 5.0
"""How long a closing connection has to send what is left, such as a NOTIFICATION, and to see the peer close its side."""
MAX_PASSWORD_BYTES: Final = 80

_TCP_MD5SIG: Final = 14
_TCP_USER_TIMEOUT: Final = 18
_MD5SIG: Final = struct.Struct("=128sBBHi80s")
"""struct tcp_md5sig of linux/tcp.h."""
_SIOCGIFCONF: Final = 0x8912
_IFREQ_BYTES: Final = 40
_MAX_IFREQS: Final = 4096
_CLASS: Final = 0xC0
"""Traffic class of routing protocols (CS6, RFC 4594)."""
_HOPS: Final = 255
"""Routers with TTL security take only what cannot come from far away (RFC 5082)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Remote:
    """Where a peer listens, and how it is called. `password` is the key of TCP MD5 (RFC 2385).

    Without an `address` the peer is the router at the other end of `interface`. `vrf` is the device of the VRF that it is in.
    """

    address: Address | None
    port: int = 179
    source: Address | None = None
    password: str = field(default="", repr=False)
    interface: str = ""
    vrf: str = ""

    @property
    def device(self) -> str:
        """What the connection is bound to, empty for nothing. An interface implies its VRF."""
        return self.interface or self.vrf


News = Changed | Oddity | Told


class Peering:
    """One peer: calls it again and again, and passes its session's news on. Use it inside of a running event loop."""

    def __init__(
        self,
        remote: Remote,
        session: Session,
        *,
        node: str,
        router_id: IPv4Address | None = None,
        on_news: Callable[[News], None],
    ) -> None:
        self.remote: Final = remote
        self.session: Final = session
        self.local: Address | None = None
        """This node's address in the session."""
        self.address = remote.address
        """The peer's; None until an unnumbered one is found."""
        self._neighbour = Neighbour(remote.interface)
        self._node = node
        self._router_id = router_id
        self._on_news = on_news
        self._loop = asyncio.get_running_loop()
        self._call: asyncio.Task[None] | None = None
        self._link: _Link | None = None
        self._closing: set[_Link] = set()
        self._alarm: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Begin to call the peer."""
        self.session.start(self._loop.time())
        self.perform()

    def stop(self, why: Notification | None) -> None:
        """End for good: with a notification, or without one where the peer is to keep the routes."""
        self.session.stop(why, self._loop.time())
        self._neighbour.close()
        self.perform()

    async def closed(self) -> None:
        """Wait until the peer has closed its side of each connection that this node ended, at most LAST_WORDS_S."""
        for link in list(self._closing):
            await link.ended.wait()

    def change(self, changes: Mapping[Prefix, Route | None]) -> None:
        """Announce these prefixes so, None: not at all."""
        if changes:
            self.session.outgoing.change(changes)
            self.session.routes_changed(self._loop.time())
            self.perform()

    def path_down(self) -> None:
        """BFD says that the peer cannot be reached."""
        self.session.path_down(self._loop.time())
        self.perform()

    # Inside

    def perform(self) -> None:
        """Do what the session wants, and wake it in time."""
        while outputs := self.session.take_outputs():
            for output in outputs:
                match output:
                    case Connect():
                        self._call = self._loop.create_task(self._dial())
                    case Send():
                        if self._link is not None:
                            self._link.write(output.data)
                    case Close():
                        self._hang_up()
                    case Changed() | Oddity() | Told():
                        self._on_news(output)
        if self._alarm is not None:
            self._alarm.cancel()
        deadline = self.session.next_deadline()
        self._alarm = self._loop.call_at(deadline, self._wake) if deadline is not None else None

    def _wake(self) -> None:
        # asyncio runs timers after what has arrived, which is what a session asks for.
        self.session.handle_timer(self._loop.time())
        self.perform()

    async def _dial(self) -> None:
        try:
            address = self.address = self.remote.address or await self._neighbour.find()
            caller = _socket_to(self.remote, address)
            try:
                await self._loop.sock_connect(caller, (str(address), self.remote.port))
                if hold_time_s := self.session.config.hold_time_s:
                    # A peer that takes nothing in any more sees no sign of life either (RFC 9687).
                    caller.setsockopt(socket.IPPROTO_TCP, _TCP_USER_TIMEOUT, hold_time_s * 1000)
                local = ip_address(caller.getsockname()[0].partition("%")[0])
                link = _Link(self)
                await self._loop.create_connection(lambda: link, sock=caller)
            except BaseException:
                caller.close()
                raise
        except OSError as error:
            self._call = None
            self.session.refused(_in_words(error, self.remote), self._loop.time())
        else:
            self._call, self._link, self.local = None, link, local
            own = own_addresses(local, _interfaces())
            router_id = self._router_id or router_id_of(own, self._node)
            self.session.connected(own, router_id, self._loop.time())
        self.perform()

    def _hang_up(self) -> None:
        if self._call is not None:
            self._call.cancel()
        if self._link is not None:
            self._closing.add(self._link)
            self._link.hang_up()
        self._call = self._link = None

    def heard(self, link: _Link, data: bytes) -> None:
        """The peer has sent this."""
        if link is self._link:
            self.session.receive(data, self._loop.time())
            self.perform()

    def lost(self, link: _Link, error: Exception | None) -> None:
        """The connection has ended."""
        self._closing.discard(link)
        if link is self._link:
            self._link = None
            reason = "the peer closed the connection"
            if isinstance(error, OSError):
                reason = _in_words(error, self.remote)
            self.session.closed(reason, self._loop.time())
            self.perform()


class _Link(asyncio.Protocol):
    """One connection; an old one may still say its last words while the next one is there."""

    def __init__(self, peering: Peering) -> None:
        self.ended: Final = asyncio.Event()
        self._peering = peering
        self._transport: asyncio.Transport | None = None

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    @override
    def data_received(self, data: bytes) -> None:
        self._peering.heard(self, data)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.ended.set()
        self._peering.lost(self, exc)

    def write(self, data: bytes) -> None:
        assert self._transport is not None
        self._transport.write(data)

    def hang_up(self) -> None:
        """Send the FIN. The transport closes itself when the peer's FIN or RST comes back."""
        assert self._transport is not None
        try:
            self._transport.write_eof()
        except OSError:
            self._transport.abort()
        asyncio.get_running_loop().call_later(LAST_WORDS_S, self._transport.abort)


def _socket_to(remote: Remote, address: Address) -> socket.socket:
    """A socket that may call the peer. Raises OSError."""
    if mistake := _mistake(remote, address):
        raise OSError(mistake)
    six = isinstance(address, IPv6Address)
    caller = socket.socket(socket.AF_INET6 if six else socket.AF_INET, socket.SOCK_STREAM)
    try:
        caller.setblocking(False)
        if remote.device:
            caller.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, remote.device.encode())
        if six:
            caller.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, _CLASS)
            caller.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS, _HOPS)
        else:
            caller.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _CLASS)
            caller.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, _HOPS)
        if remote.password:
            caller.setsockopt(socket.IPPROTO_TCP, _TCP_MD5SIG, _md5_key(remote.password, address))
        if remote.source is not None:
            caller.bind((str(remote.source), 0))
    except BaseException:
        caller.close()
        raise
    return caller


def _mistake(remote: Remote, address: Address) -> str:
    """Why nobody can be called so, empty where it is possible."""
    if remote.source is not None and remote.source.version != address.version:
        return f"the source address {remote.source} is of another IP version than the peer"
    if isinstance(address, IPv6Address) and address.is_link_local and not remote.interface:
        return "the peer's address is a link-local one, which does not say on which interface it is"
    if len(remote.password.encode()) > MAX_PASSWORD_BYTES:
        return f"the password has more than {MAX_PASSWORD_BYTES} bytes"
    return ""


def _md5_key(password: str, peer: Address) -> bytes:
    key = password.encode()
    if isinstance(peer, IPv6Address):
        address = struct.pack("=HHI16sI", socket.AF_INET6, 0, 0, peer.packed, 0)
    else:
        address = struct.pack("=HH4s", socket.AF_INET, 0, peer.packed)
    return _MD5SIG.pack(address, 0, 0, len(key), 0, key)


def _in_words(error: OSError, remote: Remote) -> str:
    """Why there is no connection."""
    said = os.strerror(error.errno) if error.errno else str(error)
    reason = said[:1].lower() + said[1:]
    if error.errno == errno.ENODEV and remote.device:
        return f"this node has no {'interface' if remote.interface else 'VRF'} {remote.device}"
    if error.errno == errno.EADDRNOTAVAIL and remote.source is not None:
        return f"this node does not have the source address {remote.source}"
    return reason


def _interfaces() -> dict[str, list[Address]]:
    """This node's addresses by interface, IPv4 first; empty where the kernel does not tell."""
    found: dict[str, list[Address]] = {}
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        requests = array.array("B", bytes(_IFREQ_BYTES * _MAX_IFREQS))
        place, _ = requests.buffer_info()
        answer = fcntl.ioctl(asker, _SIOCGIFCONF, struct.pack("iP", len(requests), place))
        used = struct.unpack("iP", answer)[0]
        for start in range(0, used, _IFREQ_BYTES):
            one = requests[start : start + _IFREQ_BYTES].tobytes()
            name = one[:16].split(b"\0")[0].decode(errors="replace").partition(":")[0]
            found.setdefault(name, []).append(IPv4Address(one[20:24]))
    with suppress(OSError):
        for name, address in addresses_v6(Path("/proc/net/if_inet6").read_text(encoding="ascii")):
            found.setdefault(name, []).append(address)
    return found
