"""ICMP echo over Ethernet (RFC 792, RFC 4443): parses a request, and builds the reply. Pure.

Only unfragmented requests without options or extension headers are answered. To `ping`, the reply looks like the
kernel's.
"""

import struct
from typing import Final, NamedTuple

_HEADER: Final = 14
_IPV4: Final = struct.Struct("!6s6sHBBHHHBBH4s4s")
"""The Ethernet and IPv4 headers.

The fields are: MACs, EtherType, version and length of the header, service, length, identification, fragment, TTL,
protocol, checksum, addresses.
"""
_IPV6: Final = struct.Struct("!6s6sHIHBB16s16s")
"""Ethernet and IPv6: MACs, EtherType, version with class and label, length, next header, hop limit, addresses."""
_ECHO: Final = struct.Struct("!BBH")
_ECHO_BYTES: Final = 8
_TEN_WORDS: Final = struct.Struct("!10H")
IPV4: Final = 0x0800
IPV6: Final = 0x86DD
"""The EtherType of IPv6."""
_PLAIN_HEADER: Final = 0x45
_FRAGMENT: Final = 0x3FFF
"""The mask for the "more fragments" flag and the fragment offset. It excludes the "do not fragment" flag."""
_ICMP: Final = 1
_ICMPV6: Final = 58
_REQUEST = 8
_REPLY = 0
_REQUEST_V6 = 128
_REPLY_V6 = 129
_HOPS: Final = 64
_ONES: Final = 0xFFFF
_CLASS: Final = 0xFFF00000
_NOBODY_V6: Final = frozenset({bytes(16), bytes(15) + b"\1"})
_FIRST_MULTICAST: Final = 224
_LOOPBACK: Final = 127
_MULTICAST_V6: Final = 0xFF


class Echo(NamedTuple):
    """A parsed echo request, with its packed destination address (`asked`) and the frame to reply with.

    `hops` is the remaining TTL. `origin` identifies the request, and does not change when routers forward it.
    """

    asked: bytes
    reply: bytes
    hops: int
    origin: bytes


def read(frame: bytes, mac: bytes) -> Echo | None:
    """Parse a frame received on the interface with this MAC. None unless it is a valid echo request. Never raises."""
    if frame[:6] != mac or frame[6:12] == mac or len(frame) < _HEADER or frame[6] & 1:
        return None
    kind = frame[12] << 8 | frame[13]
    return _read_v4(frame) if kind == IPV4 else _read_v6(frame) if kind == IPV6 else None


def _read_v4(frame: bytes) -> Echo | None:
    if len(frame) < _IPV4.size + _ECHO_BYTES:
        return None
    mac, requester, _, version, service, length, number, fragment, hops, protocol, _, source, asked = (
        _IPV4.unpack_from(frame)
    )
    end = _HEADER + length
    if (
        version != _PLAIN_HEADER
        or protocol != _ICMP
        or fragment & _FRAGMENT
        or not _IPV4.size + _ECHO_BYTES <= end <= len(frame)
        or sum(_TEN_WORDS.unpack_from(frame, _HEADER)) % _ONES
        or source[0] in (0, _LOOPBACK)
        or source[0] >= _FIRST_MULTICAST
        or source == asked
    ):
        return None
    kind, code, checksum = _ECHO.unpack_from(frame, _IPV4.size)
    if (kind, code) != (_REQUEST, 0):
        return None
    header = bytearray(
        _IPV4.pack(
            requester, mac, IPV4, version, service, length, number, 0, _HOPS, protocol, 0, asked, source
        )
    )
    total = sum(_TEN_WORDS.unpack_from(header, _HEADER))
    header[24:26] = (_ONES - (total % _ONES or _ONES)).to_bytes(2, "big")
    icmp_header = _ECHO.pack(_REPLY, 0, _adjusted_checksum(checksum, _REQUEST << 8))
    rest = frame[_IPV4.size + _ECHO.size : end]
    return Echo(
        asked, bytes(header) + icmp_header + rest, hops, frame[18:20] + frame[26 : _IPV4.size + _ECHO_BYTES]
    )


def _read_v6(frame: bytes) -> Echo | None:
    if len(frame) < _IPV6.size + _ECHO_BYTES:
        return None
    mac, requester, _, flow, length, following, hops, source, asked = _IPV6.unpack_from(frame)
    end = _IPV6.size + length
    if (
        flow >> 28 != 6
        or following != _ICMPV6
        or not _IPV6.size + _ECHO_BYTES <= end <= len(frame)
        or source[0] == _MULTICAST_V6
        or source in _NOBODY_V6
        or source == asked
    ):
        return None
    kind, code, checksum = _ECHO.unpack_from(frame, _IPV6.size)
    if (kind, code) != (_REQUEST_V6, 0):
        return None
    header = _IPV6.pack(requester, mac, IPV6, flow & _CLASS, length, following, _HOPS, asked, source)
    icmp_header = _ECHO.pack(_REPLY_V6, 0, _adjusted_checksum(checksum, (_REQUEST_V6 - _REPLY_V6) << 8))
    rest = frame[_IPV6.size + _ECHO.size : end]
    return Echo(asked, header + icmp_header + rest, hops, frame[22 : _IPV6.size + _ECHO_BYTES])


def _adjusted_checksum(checksum: int, difference: int) -> int:
    """Update a checksum incrementally after one 16-bit word has decreased by `difference` (RFC 1624).

    A corrupted request thus gets a reply with a wrong checksum, which its receiver detects.
    """
    return (checksum + difference) % _ONES or _ONES
