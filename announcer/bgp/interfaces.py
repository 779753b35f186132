"""Reads this node's addresses and default gateways from the kernel, as input for `ownaddresses.py`."""

import array
import fcntl
import socket
import struct
import sys
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from announcer.bgp.ownaddresses import Interfaces, addresses_v6, deprecated_v6
from announcer.bgp.wire.prefixes import Address
from announcer.host.watch import Subject
from announcer.layer2.segment.gateways import parse_gateways, parse_gateways_ipv6

_SIOCGIFCONF: Final = 0x8912
_IFCONF: Final = struct.Struct("iP")
_IFREQ_BYTES: Final = 40
_ADDRESS_NOTICES: Final = (20, 21)
"""The netlink message types for an added and a deleted address: RTM_NEWADDR and RTM_DELADDR."""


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
    """The interface name for an IPv6 zone ID, which is a name or an index (RFC 4007 section 11.2)."""
    with suppress(OSError, OverflowError, ValueError):
        return socket.if_indextoname(int(zone))
    return zone


def _table(name: str) -> str:
    """A table of /proc/net; empty on a kernel without its protocol."""
    try:
        return Path("/proc/net", name).read_text(encoding="ascii", errors="replace")
    except FileNotFoundError, PermissionError:
        return ""


def _is_about_addresses(_: Interfaces | None, datagram: bytes) -> bool:
    """Whether a netlink datagram reports an added or deleted address. Each datagram holds only one notification."""
    return int.from_bytes(datagram[4:6], sys.byteorder) in _ADDRESS_NOTICES


ADDRESSES: Final = Subject(read, _is_about_addresses)
"""Pass this to `announcer.host.watch.subscribe` to watch the node's addresses. All sessions share each read."""
