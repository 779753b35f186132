"""OPEN messages (RFC 4271 section 4.2) and the capabilities in them (RFC 5492)."""

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from ipaddress import IPv4Address
from typing import Final

from announcer.bgp.wire.framing import Kind, frame
from announcer.bgp.wire.notification import Code, PeerError
from announcer.bgp.wire.prefixes import UNICAST, Family, named

VERSION: Final = 4
AS_TRANS: Final = 23456
"""The placeholder for a four-byte AS number in a two-byte field (RFC 6793)."""
MAX_RESTART_S: Final = 4095

_FIXED: Final = struct.Struct("!BHH4sB")
_CAPABILITIES: Final = 2
"""The type code of Capabilities, the only optional parameter of an OPEN that is still in use."""
_EXTENDED: Final = 255
"""As both length and type, this value marks optional parameters with two-byte lengths (RFC 9072)."""

_RESTARTING: Final = 0x8000
_NOTIFICATIONS: Final = 0x4000
_KEPT: Final = 0x80
_V4_BY_V6: Final = struct.pack("!HHH", Family.IPV4, UNICAST, Family.IPV6)
"""The entry of the Extended Next Hop capability for IPv4 routes with IPv6 next hops."""


class Capability(IntEnum):
    """The codes of the BGP capabilities that this implementation supports."""

    MULTIPROTOCOL = 1
    ROUTE_REFRESH = 2
    EXTENDED_NEXT_HOP = 5
    GRACEFUL_RESTART = 64
    FOUR_BYTE_ASN = 65


@dataclass(frozen=True, slots=True, kw_only=True)
class GracefulRestart:
    """The Graceful Restart capability (RFC 4724).

    `restarting`: the sender has just restarted.
    `time_s`: how long its routes should be kept while the session is down.
    `kept`: the address families whose forwarding state it has preserved.
    `notifications`: routes are also kept after a NOTIFICATION (RFC 8538).
    """

    restarting: bool = False
    time_s: int = 0
    kept: frozenset[Family] = frozenset()
    notifications: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Open:
    """A BGP OPEN message. `asn` is the full AS number, taken from the four-byte capability if that is present.

    With `next_hops_v6`, IPv4 routes may have IPv6 next hops (RFC 8950).
    """

    asn: int
    hold_time_s: int
    router_id: IPv4Address
    families: frozenset[Family] = frozenset({Family.IPV4})
    four_byte_asn: bool = True
    route_refresh: bool = True
    next_hops_v6: bool = False
    graceful_restart: GracefulRestart | None = None

    def encode(self) -> bytes:
        """Encode the OPEN message, including its header."""
        capabilities = b"".join(bytes([code, len(value)]) + value for code, value in self._capabilities())
        parameters = bytes([_CAPABILITIES, len(capabilities)]) + capabilities if capabilities else b""
        asn = self.asn if self.asn < 2**16 else AS_TRANS
        fixed = _FIXED.pack(VERSION, asn, self.hold_time_s, self.router_id.packed, len(parameters))
        return frame(Kind.OPEN, fixed + parameters)

    def _capabilities(self) -> Iterator[tuple[int, bytes]]:
        for family in sorted(self.families):
            yield Capability.MULTIPROTOCOL, struct.pack("!HBB", family, 0, UNICAST)
        if self.route_refresh:
            yield Capability.ROUTE_REFRESH, b""
        if self.next_hops_v6:
            yield Capability.EXTENDED_NEXT_HOP, _V4_BY_V6
        restart = self.graceful_restart
        if restart is not None:
            flags = _RESTARTING * restart.restarting | _NOTIFICATIONS * restart.notifications
            families = b"".join(
                struct.pack("!HBB", family, UNICAST, _KEPT * (family in restart.kept))
                for family in sorted(self.families)
            )
            yield Capability.GRACEFUL_RESTART, struct.pack("!H", flags | restart.time_s) + families
        if self.four_byte_asn:
            yield Capability.FOUR_BYTE_ASN, struct.pack("!I", self.asn)


def decode_open(body: bytes) -> Open:
    """Decode the body of an OPEN, which must have at least 10 bytes. Raises PeerError.

    Unknown capabilities are ignored. The caller checks whether the AS number is the expected one.
    """
    version, asn, hold_time_s, router_id, length = _FIXED.unpack_from(body)
    if version != VERSION:
        raise PeerError(Code.OPEN, 1, f"BGP version {version}", struct.pack("!H", VERSION))
    if hold_time_s in (1, 2):
        raise PeerError(Code.OPEN, 6, f"a hold time of {hold_time_s} s")
    if not any(router_id):
        raise PeerError(Code.OPEN, 3, "the router ID is 0.0.0.0")
    found = _Found(asn)
    for code, value in _read_capabilities(body[_FIXED.size :], length):
        found.take(code, value)
    if found.asn == 0:
        raise PeerError(Code.OPEN, 2, "AS number 0")
    return Open(
        asn=found.asn,
        hold_time_s=hold_time_s,
        router_id=IPv4Address(router_id),
        # A peer without the multiprotocol capability supports only IPv4 (RFC 4760 section 8).
        families=frozenset(found.families) if found.multiprotocol else frozenset({Family.IPV4}),
        four_byte_asn=found.four_byte_asn,
        route_refresh=found.route_refresh,
        next_hops_v6=found.next_hops_v6,
        graceful_restart=found.graceful_restart,
    )


class _Found:
    """Collects the capabilities while an OPEN is decoded."""

    def __init__(self, asn: int) -> None:
        self.asn = asn
        self.four_byte_asn = False
        self.multiprotocol = False
        self.route_refresh = False
        self.next_hops_v6 = False
        self.families: set[Family] = set()
        self.graceful_restart: GracefulRestart | None = None

    def take(self, code: int, value: bytes) -> None:
        match code:
            case Capability.MULTIPROTOCOL if len(value) == 4:
                self.multiprotocol = True
                self.families |= _families(struct.iter_unpack("!HxB", value))
            case Capability.ROUTE_REFRESH:
                self.route_refresh = True
            case Capability.EXTENDED_NEXT_HOP:
                self.next_hops_v6 |= _V4_BY_V6 in {value[at : at + 6] for at in range(0, len(value), 6)}
            case Capability.GRACEFUL_RESTART if len(value) % 4 == 2:
                self.graceful_restart = _restart(value)
            case Capability.FOUR_BYTE_ASN if len(value) == 4:
                self.four_byte_asn = True
                (self.asn,) = struct.unpack("!I", value)
            case Capability.MULTIPROTOCOL | Capability.GRACEFUL_RESTART | Capability.FOUR_BYTE_ASN:
                raise PeerError(Code.OPEN, 0, f"capability {code} with {len(value)} bytes")
            case _:
                pass


def _families(numbers: Iterable[tuple[int, ...]]) -> frozenset[Family]:
    """The supported address families among these (AFI, SAFI) pairs."""
    return frozenset(family for number, kind in numbers if (family := named(number, kind)) is not None)


def _restart(value: bytes) -> GracefulRestart:
    (head,) = struct.unpack_from("!H", value)
    families = struct.iter_unpack("!HBB", value[2:])
    return GracefulRestart(
        restarting=bool(head & _RESTARTING),
        time_s=head & MAX_RESTART_S,
        kept=_families((number, kind) for number, kind, flags in families if flags & _KEPT),
        notifications=bool(head & _NOTIFICATIONS),
    )


def _read_capabilities(data: bytes, length: int) -> Iterator[tuple[int, bytes]]:
    """Yield each capability's code and value. `length` is the OPEN's field Optional Parameters Length."""
    size = 1
    if length == _EXTENDED and data[:1] == bytes([_EXTENDED]):
        if len(data) < 3:
            raise PeerError(Code.OPEN, 0, "the optional parameters are cut off")
        length = int.from_bytes(data[1:3])
        data = data[3:]
        size = 2
    if length != len(data):
        raise PeerError(Code.OPEN, 0, f"optional parameters of {length} bytes in a message with {len(data)}")
    for kind, value in _items(data, size):
        if kind != _CAPABILITIES:
            raise PeerError(Code.OPEN, 4, f"optional parameter {kind}")
        yield from _items(value, 1)


def _items(data: bytes, size: int) -> Iterator[tuple[int, bytes]]:
    """Yield the type and value of each TLV in `data`. Its length field has `size` bytes."""
    while data:
        start = 1 + size
        end = start + int.from_bytes(data[1:start])
        if len(data) < max(start, end):
            raise PeerError(Code.OPEN, 0, "an optional parameter or capability is cut off")
        yield data[0], data[start:end]
        data = data[end:]
