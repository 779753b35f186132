"""Parses MLD queries and builds reports (RFC 3810, RFC 2710). Pure.

A snooping switch forwards solicitations only to hosts that have reported the target's group. A frame's layout is:

 0  Ethernet: to, from, 86dd
14  IPv6: payload length, 0 (hop-by-hop options), hop limit 1, from, to
54  58 (ICMPv6), 0, the router alert, padding
62  type, code, checksum, and the rest of the message
"""

import struct
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from announcer.layer2.wire.ndp import checksum, solicited

QUERY: Final = 130
_V1_REPORT: Final = 131
_V2_REPORT: Final = 143
_ROUTERS: Final = bytes.fromhex("ff020000000000000000000000000016")
_IPV6: Final = 0x86DD
_HEAD: Final = struct.Struct("!6s6sHIHBB16s16s8s")
_ROUTER_ALERT: Final = bytes.fromhex("3a00050200000100")
"""The hop-by-hop header with the router alert option, by which switches and routers recognise MLD."""
_V1: Final = struct.Struct("!BxHHxx16s")
"""A query or report of MLDv1, and the start of a query of MLDv2: type, checksum, longest delay, group."""
_V2_QUERY_BYTES: Final = 28
_JOINED: Final = b"\x04\x00\x00\x00"
"""The header of a record that joins a group: CHANGE_TO_EXCLUDE_MODE with no excluded source."""
_LISTENS: Final = b"\x02\x00\x00\x00"
"""The header of a record that confirms a membership in reply to a query: MODE_IS_EXCLUDE with no source."""
GROUPS_A_REPORT: Final = 61
"""The most groups in one report. They fit into 1280 bytes, the minimum MTU of IPv6 (RFC 8200 section 5)."""


class Query(NamedTuple):
    """An MLD query for one `group`, or for all groups if that is None. The reply is due within `max_delay_s`."""

    version: int
    group: bytes | None
    max_delay_s: float


def parse_query(frame: bytes) -> Query | None:
    """The query in an Ethernet frame, if it is a valid one (RFC 3810 6.2 and 8.1). Never raises.

    The query's list of multicast sources is ignored, because this node listens to all sources of its groups.

    A query from a sender without a link-local address is ignored, as Linux does.
    """
    if len(frame) < _HEAD.size + _V1.size or frame[_HEAD.size] != QUERY:
        return None
    _, _, ethertype, _, length, next_header, hops, sender, to, options = _HEAD.unpack_from(frame)
    length -= len(options)
    message = frame[_HEAD.size : _HEAD.size + length]
    if (
        (ethertype, next_header, hops, options[:2]) != (_IPV6, 0, 1, _ROUTER_ALERT[:2])
        or _ROUTER_ALERT[2:6] not in options
        or (sender[0], sender[1] & 0xC0) != (0xFE, 0x80)
        or len(message) != length
        or (length != _V1.size and length < _V2_QUERY_BYTES)
        or checksum(sender, to, message) != 0xFFFF
    ):
        return None
    _, _, delay_ms, group = _V1.unpack_from(message)
    version = 1 if length == _V1.size else 2
    if version == 2 and delay_ms >= 0x8000:
        # MLDv2 encodes long delays as a mantissa and an exponent (RFC 3810 5.1.3).
        delay_ms = (delay_ms & 0xFFF | 0x1000) << ((delay_ms >> 12 & 7) + 3)
    return Query(version, group if any(group) else None, delay_ms / 1000)


def reports(addresses: Iterable[bytes], *, mac: bytes, sender: bytes, asked: bool = False) -> Iterator[bytes]:
    """Build the MLDv2 reports for the solicited-node multicast groups of these addresses.

    `sender` is this host's link-local address. `asked`: the reports answer a query.
    """
    groups = sorted({solicited(address) for address in addresses})
    record = _LISTENS if asked else _JOINED
    for start in range(0, len(groups), GROUPS_A_REPORT):
        some = groups[start : start + GROUPS_A_REPORT]
        body = len(some).to_bytes(4) + b"".join(record + group for group in some)
        yield _frame(_V2_REPORT, body, mac, sender, _ROUTERS)


def v1_report(group: bytes, *, mac: bytes, sender: bytes) -> bytes:
    """Build an MLDv1 report for one multicast group."""
    return _frame(_V1_REPORT, bytes(4) + group, mac, sender, group)


def _frame(kind: int, body: bytes, mac: bytes, sender: bytes, to: bytes) -> bytes:
    start = bytes([kind, 0])
    message = start + checksum(sender, to, start + bytes(2) + body).to_bytes(2) + body
    length = len(_ROUTER_ALERT) + len(message)
    return (
        _HEAD.pack(b"\x33\x33" + to[-4:], mac, _IPV6, 6 << 28, length, 0, 1, sender, to, _ROUTER_ALERT)
        + message
    )
