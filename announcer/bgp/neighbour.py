"""Discovers the router of an unnumbered BGP link, with the messages of `unnumbered.py`. Needs CAP_NET_RAW."""

import asyncio
import errno
import fcntl
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface, IPv6Address
from typing import Final

from announcer.bgp import unnumbered
from announcer.bgp.faults import ConnectError, Fault
from announcer.bgp.wire.prefixes import Address

ADVERTISE_S: Final = 10.0
"""The interval between this node's router advertisements. FRR uses the same on unnumbered links."""
FIRST_PAUSES_S: Final = (0.5, 1.0, 1.0, 2.0, 2.0)
"""The shorter intervals between the first router advertisements of each connection attempt.

A router that is just starting misses the first advertisements.
"""
ANSWER_S: Final = 4.0
"""How long to wait for a solicited router advertisement. It may be delayed by 3.5 s (RFC 4861 section 6.2.6)."""

_ICMP6_FILTER: Final = 1
_SIOCGIFADDR: Final = 0x8915
_SIOCGIFNETMASK: Final = 0x891B
_SIOCGIFHWADDR: Final = 0x8927
_MESSAGE_BYTES: Final = 1500


class InterfaceRouter:
    """Discovers the router on one interface. It exchanges router advertisements from `find` until `close`."""

    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._loop = asyncio.get_running_loop()
        self._socket: socket.socket | None = None
        self._alarm: asyncio.TimerHandle | None = None
        self._address: IPv6Address | None = None
        self._heard = asyncio.Event()

    async def find(self) -> Address:
        """Return the router's address. Raises OSError.

        It is the other host of an IPv4 /30 or /31, or else the source of the latest router advertisement.
        """
        # Reopen the socket, because the interface may have been recreated since the last call.
        self.close()
        if (numbered := _other_end(self._interface)) is not None:
            return numbered
        opened = _open(self._interface)
        self._socket = opened
        self._loop.add_reader(opened, self._read, opened)
        self._advertise(opened, iter(FIRST_PAUSES_S))
        try:
            opened.sendto(unnumbered.SOLICITATION, (unnumbered.ALL_ROUTERS, 0))
        except OSError as error:
            if error.errno not in (errno.EADDRNOTAVAIL, errno.ENETUNREACH):
                raise
            raise ConnectError(
                f"{self._interface} is down, or has no link-local IPv6 address", Fault.INTERFACE
            ) from None
        with suppress(TimeoutError):
            async with asyncio.timeout(ANSWER_S):
                await self._heard.wait()
        if self._address is None:
            raise ConnectError(f"no router advertisement has come on {self._interface}", Fault.INTERFACE)
        return self._address

    def close(self) -> None:
        """Stop listening and advertising."""
        if self._alarm is not None:
            self._alarm.cancel()
        if self._socket is not None:
            self._loop.remove_reader(self._socket)
            self._socket.close()
        self._socket = None
        self._alarm = None

    def _advertise(self, opened: socket.socket, pauses: Iterator[float]) -> None:
        self._alarm = self._loop.call_later(next(pauses, ADVERTISE_S), self._advertise, opened, pauses)
        with suppress(OSError):  # `find` reports send errors.
            mac = _ask(self._interface, _SIOCGIFHWADDR)[:6]
            opened.sendto(unnumbered.advertisement(mac), (unnumbered.ALL_NODES, 0))

    def _read(self, opened: socket.socket) -> None:
        with suppress(OSError):
            message, extras, _, (host, _, _, index) = opened.recvmsg(_MESSAGE_BYTES, socket.CMSG_SPACE(4))
            source = IPv6Address(host)
            hops = struct.unpack("=i", extras[0][2])[0] if extras else 0
            # Packets from other interfaces may have been queued before the socket was bound.
            here = index == socket.if_nametoindex(self._interface)
            if here and unnumbered.is_from_router(message, source, hops):
                self._address = source
                self._heard.set()


def _open(interface: str) -> socket.socket:
    """Open a raw ICMPv6 socket that receives other hosts' router advertisements on one interface."""
    blocked = [0xFFFFFFFF] * 8
    blocked[unnumbered.ADVERTISEMENT // 32] ^= 1 << unnumbered.ADVERTISEMENT % 32
    opened = socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMPV6)
    try:
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        opened.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, struct.pack("=8I", *blocked))
        opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT, 1)
        opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, unnumbered.HOPS)
        opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
    except OSError:
        opened.close()
        raise
    return opened


def _other_end(interface: str) -> IPv4Address | None:
    try:
        own, mask = (IPv4Address(_ask(interface, what)[2:6]) for what in (_SIOCGIFADDR, _SIOCGIFNETMASK))
    except OSError:
        return None
    return unnumbered.other_end(IPv4Interface(f"{own}/{mask}"))


def _ask(interface: str, what: int) -> bytes:
    """Run the ioctl `what` on an interface, and return the data of the resulting sockaddr (netdevice(7))."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        return fcntl.ioctl(asker, what, struct.pack("16s24x", interface.encode()))[18:]
