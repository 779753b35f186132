"""Prefixes as messages carry them (RFC 4271 section 4.3): a length in bits, and as many bytes as it needs."""

from collections.abc import Iterable, Iterator
from enum import IntEnum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from announcer.bgp.wire.notification import Code, PeerError

type Address = IPv4Address | IPv6Address
type Prefix = IPv4Network | IPv6Network

UNICAST = 1
"""The SAFI of unicast routes (RFC 4760), the only one that is supported."""


class Family(IntEnum):
    """Address families by their numbers (AFI)."""

    IPV4 = 1
    IPV6 = 2

    @property
    def longest(self) -> int:
        """The maximum prefix length of the address family."""
        return 32 if self is Family.IPV4 else 128


def family_of(what: Address | Prefix) -> Family:
    """The family of an address or a prefix."""
    return Family.IPV4 if what.version == 4 else Family.IPV6


def named(number: int, kind: int) -> Family | None:
    """The address family with the AFI `number` and the SAFI `kind`, or None if it is not supported."""
    return Family(number) if kind == UNICAST and number in (Family.IPV4, Family.IPV6) else None


def encode(prefix: Prefix) -> bytes:
    """Encode one prefix as its length in bits, followed by its significant bytes."""
    length = prefix.prefixlen
    return bytes([length]) + prefix.network_address.packed[: (length + 7) // 8]


def packed(prefixes: Iterable[Prefix], room: int) -> Iterator[bytes]:
    """Encode the prefixes, and yield them in chunks of at most `room` bytes."""
    run = bytearray()
    for prefix in prefixes:
        one = encode(prefix)
        if len(run) + len(one) > room:
            yield bytes(run)
            run.clear()
        run += one
    if run:
        yield bytes(run)


def count(data: bytes, family: Family) -> int:
    """Count the encoded prefixes, which a speaker never stores. Raises PeerError if they are malformed."""
    position = 0
    found = 0
    longest = family.longest
    while position < len(data):
        length = data[position]
        if length > longest:
            raise PeerError(Code.UPDATE, 10, f"a prefix of {length} bits")
        position += 1 + (length + 7) // 8
        found += 1
    if position > len(data):
        raise PeerError(Code.UPDATE, 10, "the last prefix is cut off")
    return found
