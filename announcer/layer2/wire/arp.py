"""ARP over Ethernet (RFC 826): read a frame, build a frame, decide whether to answer one.

Pure: bytes in, bytes or a reason out. MAC addresses are 6 bytes, IPv4 addresses 4 bytes in network order.
"""

import struct
from collections.abc import Container

from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, VLAN_TAGS, DropReason, Said

__all__ = [
    "DropReason",
    "announced_as",
    "answer",
    "encode",
    "foreign_sender",
    "is_for_foreign_sender",
    "loses_trailers",
    "mark",
    "marked",
    "parse",
    "probes_from_unspecified",
    "target_ip",
    "trailer",
    "unicast_operation",
    "version",
]

version = 4
announced_as: tuple[int, ...] = (REQUEST, REPLY)
unicast_operation = REQUEST
probes_from_unspecified = True
loses_trailers = True
MINIMUM_FRAME = 60
"""Bytes of the shortest Ethernet frame without its checksum (IEEE 802.3); shorter ones are padded with zeros."""

FOREIGN_BYTES = 40
"""The length to which the socket's BPF filter truncates frames meant for other hosts, in order to mark them.

No valid ARP frame is this short. Frames of a VLAN that is not configured on this node are marked in the same way. They
arrive without their VLAN tag, because the kernel removes it.
"""

_HEADER_BYTES = 14
_LOCAL_GROUP = 0b11
"""The bits of a MAC's first byte that make it a locally administered group address."""
_ARP_FOR_IPV4 = struct.pack("!HHHBB", 0x0806, 1, 0x0800, 6, 4)
"""Bytes 12 to 20 of every ARP frame for IPv4: EtherType, hardware and protocol type, and both address lengths."""
_READ = struct.Struct("!6s6s8xH6s4s6s4s")
_WRITE = struct.Struct(f"!6s6s8sH6s4s6s4s{MINIMUM_FRAME - _READ.size}x")
_TARGET_IP = slice(38, 42)
_PACKET_END = _READ.size
_REQUEST = REQUEST.to_bytes(2)
_REPLY_HEADER = _ARP_FOR_IPV4 + REPLY.to_bytes(2)
_PADDING = bytes(MINIMUM_FRAME - _PACKET_END)
mark = slice(_READ.size, _READ.size + 2)
marked = b"vr"


def encode(fields: Said, trailer: bytes = b"") -> bytes:
    """Return the frame as sent: padded to 60 bytes with zeros, or with a trailer in place of them."""
    destination, source, *rest = fields
    frame = _WRITE.pack(destination, source, _ARP_FOR_IPV4, *rest)
    return frame[: mark.start] + trailer if trailer else frame


def trailer(frame: bytes) -> bytes:
    """Return the signature trailer in the frame's padding, or empty bytes if there is none."""
    return frame[mark.start : MINIMUM_FRAME] if frame[mark] == marked and len(frame) >= MINIMUM_FRAME else b""


def foreign_sender(mac: bytes) -> tuple[bytes, bytes]:
    """Return a multicast MAC that is derived from this one, and the sender address of a probe (RFC 5227)."""
    return bytes([mac[0] | _LOCAL_GROUP]) + mac[1:], bytes(4)


def is_for_foreign_sender(reply: bytes, mac: bytes) -> bool:
    """Whether a valid reply goes to the `foreign_sender` of this MAC."""
    return reply.startswith(foreign_sender(mac)[0])


def parse(frame: bytes) -> Said | DropReason:
    """Read an Ethernet frame with an ARP packet; trailing bytes (padding) are allowed. Never raises.

    Returns TRUNCATED, VLAN_TAGGED or MALFORMED where there is no ARP packet for IPv4 over Ethernet.
    """
    if frame[12:20] != _ARP_FOR_IPV4 or len(frame) < _READ.size:
        return _unreadable(frame)
    return Said._make(_READ.unpack_from(frame))


def _unreadable(frame: bytes) -> DropReason:
    if frame[12:_HEADER_BYTES] in VLAN_TAGS:
        return DropReason.VLAN_TAGGED
    return DropReason.TRUNCATED if len(frame) < _READ.size else DropReason.MALFORMED


def _foreign(frame: bytes, mac: bytes) -> DropReason:
    return DropReason.VLAN_TAGGED if frame[:6] in (BROADCAST, mac) else DropReason.ETHERNET_DESTINATION


def target_ip(frame: bytes) -> bytes:
    """Return the target address of a frame that is known to be valid."""
    return frame[_TARGET_IP]


def answer(frame: bytes, mac: bytes, announced: Container[bytes]) -> bytes | DropReason:
    """Return the ARP reply to send on the receiving interface, or the reason to drop the frame. Never raises.

    A request is answered if its Ethernet destination is broadcast or `mac`, and its target is in `announced`. That
    includes probes (sender 0.0.0.0, RFC 5227) and other hosts' gratuitous requests. The reply goes to the sender MAC
    of the ARP packet. A frame truncated to FOREIGN_BYTES is never answered. This follows MetalLB's
    internal/layer2/arp.go, and RFC 1812 3.3.2 for multicast sender MACs.
    """
    # Compare slices rather than call `struct`, which is slower here: requests are so far apart that its code is no
    # longer in the CPU caches (docs/internals/layer2.md#replies-come-first).
    if frame[12:20] != _ARP_FOR_IPV4 or len(frame) < _PACKET_END:
        return _foreign(frame, mac) if len(frame) == FOREIGN_BYTES else _unreadable(frame)
    if frame[20:22] != _REQUEST:
        return DropReason.NOT_REQUEST
    destination = frame[:6]
    source = frame[6:12]
    requester = frame[22:28]
    target = frame[_TARGET_IP]
    if destination not in (BROADCAST, mac):
        return DropReason.ETHERNET_DESTINATION
    if target not in announced:
        return DropReason.NOT_ANNOUNCED
    if mac in (source, requester):
        return DropReason.OWN_FRAME
    if requester[0] & 1:
        return DropReason.MALFORMED
    # The request's sender MAC and IP become the reply's target.
    return requester + mac + _REPLY_HEADER + mac + target + frame[22:32] + _PADDING
