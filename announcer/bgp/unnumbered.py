"""How the two ends of a link without configured addresses find each other: by router advertisements (RFC 4861). Pure.

The messages are for a raw socket of ICMPv6, where the kernel writes and checks the checksum.
"""

import struct
from ipaddress import IPv4Address, IPv4Interface, IPv6Address
from typing import Final

ALL_NODES: Final = "ff02::1"
ALL_ROUTERS: Final = "ff02::2"
HOPS: Final = 255
"""The hop limit of a message that no router has forwarded."""
ADVERTISEMENT: Final = 134
SOLICITATION: Final = struct.pack("!B7x", 133)
"""Asks routers to advertise themselves now."""

_HEADER: Final = struct.pack("!B15x", ADVERTISEMENT)
_SOURCE_MAC: Final = bytes([1, 1])
"""The type and length of the NDP option Source Link-Layer Address."""


def advertisement(mac: bytes) -> bytes:
    """Build a router advertisement from which the router learns this node's link-local address.

    It has no prefix and a lifetime of 0, so no host derives a route from it.
    """
    return _HEADER + (_SOURCE_MAC + mac if any(mac) else b"")


def is_from_router(message: bytes, source: IPv6Address, hops: int) -> bool:
    """Whether `message` is a router advertisement from this link (RFC 4861 section 6.1.2). Options are ignored."""
    whole = len(message) >= len(_HEADER) and message[:2] == _HEADER[:2]
    return whole and source.is_link_local and hops == HOPS


def other_end(own: IPv4Interface) -> IPv4Address | None:
    """The only other host of a /30 or /31, else None. On such a link FRR expects the session by IPv4."""
    if own.network.prefixlen not in (30, 31):
        return None
    return next(host for host in own.network.hosts() if host != own.ip)
