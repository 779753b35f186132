"""Addresses as text and as the bytes that travel in messages."""

import ipaddress
from functools import lru_cache
from typing import NamedTuple


class Endpoint(NamedTuple):
    """An IP address as text and a port; equal to the plain tuple of both."""

    host: str
    port: int

    @property
    def text(self) -> str:
        """`host:port`, with an IPv6 host in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def display(addr: bytes) -> str:
    """Format 4 or 16 address bytes as text. IPv4-mapped addresses appear as IPv4, and other lengths as hexadecimal.

    The 4-byte and 16-byte forms of an IPv4 address give the same text. Messages must still keep the original form,
    because peers compare the bytes.
    """
    if len(addr) == 4:
        return str(ipaddress.IPv4Address(addr))
    if len(addr) == 16:
        address = ipaddress.IPv6Address(addr)
        return str(address.ipv4_mapped or address)
    return addr.hex() or "none"


@lru_cache(maxsize=16384)
def endpoint(addr: bytes, port: int) -> Endpoint:
    """Convert an advertised address of 4 or 16 bytes and a port to an Endpoint."""
    return Endpoint(display(addr), port)


def is_address(addr: bytes) -> bool:
    """Whether `addr` has the length of an IPv4 or IPv6 address."""
    return len(addr) in (4, 16)


def packed(host: str) -> bytes:
    """The bytes of an IP address given as text: 4 for IPv4, 16 for IPv6.

    Raises:
        ValueError: the text is no IP address.
    """
    return ipaddress.ip_address(host.partition("%")[0]).packed
