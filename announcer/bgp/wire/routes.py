"""UPDATE messages that announce and withdraw routes (RFC 4271 section 4.3, RFC 4760)."""

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from announcer.bgp.wire.attributes import FLAGS, LONG, Attribute
from announcer.bgp.wire.framing import HEADER_BYTES, MAX_BYTES, Kind, frame
from announcer.bgp.wire.opening import AS_TRANS
from announcer.bgp.wire.prefixes import UNICAST, Address, Family, Prefix, family_of, packed

type LargeCommunity = tuple[int, int, int]

ROOM: Final = MAX_BYTES - HEADER_BYTES - 4
"""Bytes of an UPDATE for withdrawn routes, attributes and prefixes together."""
COMMUNITY_ROOM: Final = ROOM - 128
"""The bytes of an UPDATE that remain for communities, after all other attributes and one prefix."""
PREPEND_BYTES: Final = 6
"""The most bytes that one prepended AS number adds to an UPDATE: two in AS_PATH, and four in AS4_PATH."""

_SEQUENCE: Final = 2
_IGP: Final = b"\x00"
_INCOMPLETE: Final = b"\x02"
_HIGH_MED: Final = (2**31 - 1).to_bytes(4)
"""A MED that makes a route lose against routes without one.

A worse ORIGIN alone is not enough, because MetalLB up to v0.12 also sends INCOMPLETE.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Path:
    """The path attributes that all routes of one UPDATE share.

    `local_as` is the AS that an eBGP peer sees, and None for iBGP. `local_pref` is for iBGP only. `communities` are
    32-bit values (RFC 1997). With `last_resort`, ORIGIN and MED make the routes lose against otherwise equal ones (RFC
    4271 section 9.1.2.2). `prepended` are further AS numbers of the path, which an iBGP peer gets too.
    """

    next_hop: Address
    local_as: int | None
    local_pref: int | None = None
    communities: frozenset[int] = frozenset()
    large_communities: frozenset[LargeCommunity] = frozenset()
    last_resort: bool = False
    prepended: tuple[int, ...] = ()

    @property
    def as_path(self) -> tuple[int, ...]:
        """The AS numbers that the peer sees."""
        return self.prepended if self.local_as is None else (self.local_as, *self.prepended)


def announce(
    path: Path, prefixes: Iterable[Prefix], family: Family, *, four_byte_asn: bool
) -> Iterator[bytes]:
    """Yield as few UPDATE messages as possible that advertise these prefixes of one family.

    IPv4 routes with an IPv4 next hop use the classic NLRI field. All others use MP_REACH_NLRI (RFC 4760).
    """
    hop = path.next_hop.packed
    if path.next_hop.version == 6 and path.next_hop.is_link_local:
        # RFC 2545 section 3 expects a global next hop before a link-local one. Like FRR, send the link-local one twice.
        hop *= 2
    plain = family is family_of(path.next_hop) is Family.IPV4
    attributes = b"".join(_attributes(path, hop if plain else None, four_byte_asn=four_byte_asn))
    if plain:
        for run in packed(prefixes, ROOM - len(attributes)):
            yield _update(b"", attributes, run)
        return
    head = struct.pack("!HBB", family, UNICAST, len(hop)) + hop + b"\x00"
    for run in packed(prefixes, ROOM - len(attributes) - len(head) - 4):
        # MP_REACH_NLRI comes first, so that a peer finds the prefixes even if it cannot parse another attribute (RFC
        # 7606).
        yield _update(b"", _attribute(Attribute.REACH, head + run) + attributes)


def withdraw(prefixes: Iterable[Prefix], family: Family) -> Iterator[bytes]:
    """Yield as few UPDATE messages as possible that withdraw these prefixes of one family."""
    for run in packed(prefixes, ROOM if family is Family.IPV4 else ROOM - 7):
        yield _withdrawal(run, family)


def end_of_routes(family: Family) -> bytes:
    """Encode End-of-RIB (RFC 4724), the empty withdrawal which signals that all routes of a family were sent."""
    return _withdrawal(b"", family)


def _withdrawal(run: bytes, family: Family) -> bytes:
    if family is Family.IPV4:
        return _update(run, b"")
    return _update(b"", _attribute(Attribute.UNREACH, struct.pack("!HB", family, UNICAST) + run))


def _update(withdrawn: bytes, attributes: bytes, prefixes: bytes = b"") -> bytes:
    body = struct.pack("!H", len(withdrawn)) + withdrawn + struct.pack("!H", len(attributes)) + attributes
    return frame(Kind.UPDATE, body + prefixes)


def _attribute(kind: Attribute, value: bytes) -> bytes:
    if len(value) < 256:
        return bytes([FLAGS[kind], kind, len(value)]) + value
    return struct.pack("!BBH", FLAGS[kind] | LONG, kind, len(value)) + value


def _attributes(path: Path, next_hop: bytes | None, *, four_byte_asn: bool) -> Iterator[bytes]:
    """Yield the encoded path attributes except MP_REACH_NLRI, ordered by type code."""
    yield _attribute(Attribute.ORIGIN, _INCOMPLETE if path.last_resort else _IGP)
    yield _attribute(Attribute.AS_PATH, _sequence(path.as_path, "!I" if four_byte_asn else "!H"))
    if next_hop is not None:
        yield _attribute(Attribute.NEXT_HOP, next_hop)
    if path.last_resort:
        yield _attribute(Attribute.MULTI_EXIT_DISC, _HIGH_MED)
    if path.local_pref is not None:
        yield _attribute(Attribute.LOCAL_PREF, struct.pack("!I", path.local_pref))
    if path.communities:
        values = b"".join(value.to_bytes(4) for value in sorted(path.communities))
        yield _attribute(Attribute.COMMUNITIES, values)
    if not four_byte_asn and any(asn >= 2**16 for asn in path.as_path):
        yield _attribute(Attribute.AS4_PATH, _sequence(path.as_path, "!I"))
    if path.large_communities:
        values = b"".join(struct.pack("!III", *parts) for parts in sorted(path.large_communities))
        yield _attribute(Attribute.LARGE_COMMUNITIES, values)


def _sequence(as_path: tuple[int, ...], form: str) -> bytes:
    """Encode an AS path as one AS_SEQUENCE, or as no bytes if it is empty. `form` is each number's struct format."""
    if not as_path:
        return b""
    numbers = (asn if form == "!I" or asn < 2**16 else AS_TRANS for asn in as_path)
    return bytes([_SEQUENCE, len(as_path)]) + b"".join(struct.pack(form, asn) for asn in numbers)
