"""NDP over Ethernet (RFC 4861): read a message, build one, decide whether to answer a question. Pure.

A neighbour solicitation asks for its target, a neighbour advertisement tells that its target is where it comes from. A member's
messages have the option 253 (RFC 4727, for experiments) before the MAC, with the 18 bytes that an ARP frame has as padding:

     0  Ethernet: to, from, 86dd
    14  IPv6: payload length, 58 (ICMPv6), hop limit 255, from, to
    54  type 135 or 136, code 0, checksum, flags
    62  target
    78  fd 03, the trailer (announcer/layer2/wire/signed.py), 4 zeros
   102  01 01 or 02 01, MAC
"""

import struct
from collections.abc import Container

from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, VLAN_TAGS, DropReason, Said

__all__ = [
    "announced_as",
    "answer",
    "checksum",
    "encode",
    "loses_trailers",
    "mark",
    "marked",
    "parse",
    "probes_from_unspecified",
    "solicited",
    "target_ip",
    "trailer",
    "unicast_operation",
    "version",
]

version = 6
announced_as: tuple[int, ...] = (REPLY,)
"""Hosts learn where an address is from advertisements alone."""
unicast_operation = REPLY
probes_from_unspecified = False
loses_trailers = False
mark = slice(78, 82)
marked = b"\xfd\x03vr"

ALL_NODES = bytes.fromhex("ff020000000000000000000000000001")
ALL_NODES_MAC = bytes.fromhex("333300000001")
_SOLICITED = bytes.fromhex("ff0200000000000000000001ff")
_IPV6 = b"\x86\xdd"
_ICMP_UNROUTED = b"\x3a\xff"
"""Next header and hop limit: with any other hop limit a router may have passed it on."""
_ICMP = 58
_SOLICITATION = b"\x87\x00"
_ADVERTISEMENT = b"\x88\x00"
_KINDS = (_SOLICITATION, _ADVERTISEMENT)
_SOURCE_MAC = b"\x01\x01"
_TARGET_MAC = b"\x02\x01"
_NO_FLAGS = bytes(4)
_ANSWER = b"\x60\0\0\0"
"""Solicited, and it overrides what the asker knew."""
_ROUTERS_ANSWER = b"\xe0\0\0\0"
_NEWS = b"\x20\0\0\0"
_TARGET = slice(62, 78)
_OPTIONS = 78
_OPTION_BYTES = 8
"""Of an option with a MAC, and the unit in which all tell their length."""
_HEAD = struct.Struct("!6s6s2sIH2s16s16s2sH")
"""Up to the checksum."""
_NO_CHECKSUM = bytes(2)
_READ = struct.Struct("!6s6s2s4xH2s16s16s2s6x16s")
"""Up to the options, without flags and checksum."""
_UNSPECIFIED = bytes(16)
_TRAILER = slice(80, 98)
_TRAILER_PADDING = bytes(4)


def solicited(address: bytes) -> bytes:
    """The multicast group to which questions for an address go (RFC 4291 2.7.1)."""
    return _SOLICITED + address[-3:]


def _write(
    to_mac: bytes,
    mac: bytes,
    sender: bytes,
    to: bytes,
    kind: bytes,
    flags: bytes,
    target: bytes,
    options: bytes,
) -> bytes:
    message = kind + _NO_CHECKSUM + flags + target + options
    summed = checksum(sender, to, message)
    head = _HEAD.pack(to_mac, mac, _IPV6, 6 << 28, len(message), _ICMP_UNROUTED, sender, to, kind, summed)
    return head + message[4:]


def checksum(sender: bytes, to: bytes, message: bytes) -> int:
    """Of a message of ICMPv6, whose own checksum is 0 (RFC 4443 2.3).

    The sum of all pairs of bytes, with carries added again, is the whole number modulo 65535.
    """
    return 0xFFFF - (int.from_bytes(sender + to + message) + len(message) + _ICMP) % 0xFFFF


def _read(frame: bytes) -> tuple[bytes, bytes, bytes, bytes, bytes, bytes, bytes] | DropReason:
    """Take a message of NDP apart, or say why it is no valid one (RFC 4861 7.1).

    Returns destination and source of the frame, sender and destination of the packet, type, target and options of the message.
    """
    if len(frame) < _OPTIONS or frame[12:14] != _IPV6:
        if frame[12:14] in VLAN_TAGS:
            return DropReason.VLAN_TAGGED
        return DropReason.TRUNCATED if len(frame) < _OPTIONS else DropReason.MALFORMED
    destination, source, _, length, unrouted, sender, to, kind, target = _READ.unpack_from(frame)
    end = 54 + length
    if len(frame) < end:
        return DropReason.TRUNCATED
    if (
        end < _OPTIONS
        or unrouted != _ICMP_UNROUTED
        or kind not in _KINDS
        or (int.from_bytes(frame[22:end]) + length + _ICMP) % 0xFFFF
    ):
        return DropReason.MALFORMED
    return destination, source, sender, to, kind, target, frame[_OPTIONS:end]


def _mac_option(options: bytes, kind: bytes) -> bytes:
    """The MAC that the options name, empty where they name none."""
    while len(options) >= _OPTION_BYTES and options[1]:
        if options[:2] == kind:
            return options[2:_OPTION_BYTES]
        options = options[options[1] * _OPTION_BYTES :]
    return b""


def answer(frame: bytes, mac: bytes, announced: Container[bytes]) -> bytes | DropReason:
    """Decide on one received frame: the advertisement to send on the same interface, or why there is none. Never raises.

    Answered is a solicitation to a group or exactly `mac` whose target is in `announced`. Who asks from :: detects duplicates: it
    has no address to answer to, so everybody hears that the target is taken (RFC 4861 7.2.4).
    """
    read = _read(frame)
    if isinstance(read, DropReason):
        return read
    destination, source, requester_ip, _, kind, target, options = read
    if kind != _SOLICITATION:
        return DropReason.NOT_REQUEST
    if destination != mac and not destination[0] & 1:
        return DropReason.ETHERNET_DESTINATION
    if target not in announced:
        return DropReason.NOT_ANNOUNCED
    requester = _mac_option(options, _SOURCE_MAC) or source
    if mac in (source, requester):
        return DropReason.OWN_FRAME
    if requester[0] & 1:
        return DropReason.MALFORMED
    if requester_ip == _UNSPECIFIED:
        return _write(ALL_NODES_MAC, mac, target, ALL_NODES, _ADVERTISEMENT, _NEWS, target, _TARGET_MAC + mac)
    return _write(
        requester, mac, target, requester_ip, _ADVERTISEMENT, _answer_for(target), target, _TARGET_MAC + mac
    )


def _answer_for(target: bytes) -> bytes:
    """The flags of an answer. A node answers for its own address, always link-local, as a router: without that flag whoever has the node
    for a default router would give it up (RFC 4861 7.2.5). Where it is no router it does no harm."""
    return _ROUTERS_ANSWER if target[0] == 0xFE and target[1] & 0xC0 == 0x80 else _ANSWER


def parse(frame: bytes) -> Said | DropReason:
    """Read an Ethernet frame with a solicitation or advertisement. Never raises.

    A MAC that the message does not name is the frame's. What goes to a group goes to everybody.
    """
    read = _read(frame)
    if isinstance(read, DropReason):
        return read
    destination, source, sender, to, kind, target, options = read
    to_all = destination[0] & 1
    if to_all:
        destination = BROADCAST
    if kind == _SOLICITATION:
        mac = _mac_option(options, _SOURCE_MAC) or source
        return Said(destination, source, REQUEST, mac, sender, bytes(6), target)
    mac = _mac_option(options, _TARGET_MAC) or source
    return Said(destination, source, REPLY, mac, target, destination, target if to_all else to)


def target_ip(frame: bytes) -> bytes:
    """The target address of a frame that was encoded or read without complaint."""
    return frame[_TARGET]


def trailer(frame: bytes) -> bytes:
    """The trailer of a member's frame, empty where there is none."""
    return frame[_TRAILER] if frame[mark] == marked else b""


def encode(fields: Said, trailer: bytes = b"") -> bytes:
    """Return the frame as sent.

    A member's question goes to the group of its target also where one member alone is to get it: the kernel of a node would pass
    on what is addressed to a target that it does not have.
    """
    to_mac, mac, operation, own_mac, sender, meant_for, target = fields
    option = marked[:2] + trailer + _TRAILER_PADDING if trailer else b""
    if operation == REPLY:
        to_all = to_mac == BROADCAST
        to = ALL_NODES if to_all else target
        flags = _NEWS if meant_for == BROADCAST else _answer_for(sender)
        option += _TARGET_MAC + own_mac
        return _write(
            _group_mac(to) if to_all else to_mac, mac, sender, to, _ADVERTISEMENT, flags, sender, option
        )
    to = solicited(target) if trailer or to_mac == BROADCAST else target
    if target == sender:
        to = ALL_NODES
    if sender != _UNSPECIFIED:
        option += _SOURCE_MAC + own_mac
    return _write(
        _group_mac(to) if to_mac == BROADCAST else to_mac,
        mac,
        sender,
        to,
        _SOLICITATION,
        _NO_FLAGS,
        target,
        option,
    )


def _group_mac(group: bytes) -> bytes:
    """The MAC of a multicast group (RFC 2464 section 7)."""
    return b"\x33\x33" + group[-4:]
