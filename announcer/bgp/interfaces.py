"""Reads this node's addresses from the kernel, and again whenever it reports a change. The shell of `ownaddresses.py`."""

from __future__ import annotations

import array
import asyncio
import fcntl
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from announcer.bgp.ownaddresses import Interfaces, addresses_v6, deprecated_v6
from announcer.bgp.wire.prefixes import Address
from announcer.layer2.segment.gateways import parse_gateways, parse_gateways_ipv6

SETTLE_S: Final = 0.5
"""Changes within this time cost one reading. It is well below `session.ADDRESS_GRACE_S`."""

_SIOCGIFCONF: Final = 0x8912
_IFCONF: Final = struct.Struct("iP")
_IFREQ_BYTES: Final = 40
_ADDRESS_GROUPS: Final = 0x10 | 0x100
"""RTMGRP_IPV4_IFADDR and RTMGRP_IPV6_IFADDR."""

Subscriber = Callable[[Interfaces], None]


def read() -> Interfaces:
    """This node's addresses, IPv4 first. Raises OSError."""
    found: dict[str, list[Address]] = {}
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        # Without a buffer the kernel answers with the size that it needs.
        needed, _ = _IFCONF.unpack(fcntl.ioctl(asker, _SIOCGIFCONF, _IFCONF.pack(0, 0)))
        requests = array.array("B", bytes(2 * needed + _IFREQ_BYTES))
        place, size = requests.buffer_info()
        used, _ = _IFCONF.unpack(fcntl.ioctl(asker, _SIOCGIFCONF, _IFCONF.pack(size, place)))
    for start in range(0, used, _IFREQ_BYTES):
        one = requests[start : start + _IFREQ_BYTES].tobytes()
        name = one[:16].split(b"\0")[0].decode(errors="replace").partition(":")[0]
        found.setdefault(name, []).append(IPv4Address(one[20:24]))
    table = _table("if_inet6")
    for name, address in addresses_v6(table):
        found.setdefault(name, []).append(address)
    return Interfaces(found, deprecated_v6(table))


def gateways() -> dict[str, list[bytes]]:
    """The gateways of the default routes, packed, by interface. Raises OSError."""
    found: dict[str, list[bytes]] = {}
    for each in (parse_gateways(_table("route")), parse_gateways_ipv6(_table("ipv6_route"))):
        for name, gateway in each.items():
            found.setdefault(name, []).append(gateway)
    return found


def name_of(zone: str) -> str:
    """The interface that a zone names, by its name or its index (RFC 4007 section 11.2)."""
    with suppress(OSError, OverflowError, ValueError):
        return socket.if_indextoname(int(zone))
    return zone


def _table(name: str) -> str:
    """A table of /proc/net; empty on a kernel without its protocol."""
    try:
        return Path("/proc/net", name).read_text(encoding="ascii", errors="replace")
    except (FileNotFoundError, PermissionError):
        return ""


class _Monitor:
    """One netlink socket for all sessions. Its notices only say that something changed, so a lost one does no harm."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.subscribers: Final[dict[Subscriber, None]] = {}
        self._loop = loop
        self._alarm: asyncio.TimerHandle | None = None
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
        )
        try:
            self._socket.bind((0, _ADDRESS_GROUPS))
        except OSError:
            self._socket.close()
            raise
        loop.add_reader(self._socket, self._noticed)

    def close(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
        self._loop.remove_reader(self._socket)
        self._socket.close()

    def _noticed(self) -> None:
        self._loop.remove_reader(self._socket)
        self._alarm = self._loop.call_later(SETTLE_S, self._publish)

    def _publish(self) -> None:
        # It ends when nothing waits, or with the report of an overflow: what is left then causes another reading.
        with suppress(OSError):
            while True:
                self._socket.recv(1)
        try:
            present = read()
        except OSError:
            self._noticed()
            return
        self._loop.add_reader(self._socket, self._noticed)
        for subscriber in list(self.subscribers):
            subscriber(present)


_monitors: Final[dict[asyncio.AbstractEventLoop, _Monitor]] = {}


def subscribe(subscriber: Subscriber) -> None:
    """Call it in the running event loop after each change of an address. Where netlink is forbidden it is never called."""
    loop = asyncio.get_running_loop()
    with suppress(OSError):
        if loop not in _monitors:
            _monitors[loop] = _Monitor(loop)
        _monitors[loop].subscribers[subscriber] = None


def unsubscribe(subscriber: Subscriber) -> None:
    """Call it no more. The socket is closed with the last subscriber."""
    for loop, monitor in list(_monitors.items()):
        monitor.subscribers.pop(subscriber, None)
        if not monitor.subscribers:
            _monitors.pop(loop).close()
