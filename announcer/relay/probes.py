"""The ICMP echo messages that probe other nodes. Kernels answer them, so they hold through a speaker's restart.

An echo shows that a node's kernel is alive. A proof shows that a relayed packet arrives there and is forwarded.
A path proof shows the same for a client on a second network, whose packets a strict reverse path filter would drop.
"""

import struct
from enum import Enum
from ipaddress import IPv4Address, IPv6Address
from typing import Final, NamedTuple

ECHO_REQUEST: Final = {4: 8, 6: 128}
ECHO_REPLY: Final = {4: 0, 6: 129}

FOREIGN: Final[dict[int, IPv4Address | IPv6Address]] = {4: IPv4Address("192.0.0.8"), 6: IPv6Address("100::8")}
"""The source of a proof on the wire: the dummy address of RFC 7600, and one of the discard prefix of RFC 6666."""

_MESSAGE: Final = struct.Struct("!BBHHH8s8s")
"""Type, code, checksum, identifier, sequence number, tag, token. The other node's address follows, and a path proof's source."""
TAG_OFFSET: Final = 8
PROVEN: Final = b"prviingP"
"""The tag of a proof's answer. Only the rules write it: if the sender's rules are gone, a proof is echoed unchanged.

It is either proof's tag with two words swapped, so the checksum stays valid.
"""
_OPENER: Final = b"vipringO"
_BARE_ACK: Final = struct.pack("!HHIIBBHHH", 49152, 9, 0, 0, 5 << 4, 0x10, 1024, 0, 0)
_TCP: Final = 6
_ICMP: Final = {4: 1, 6: 58}


class Kind(Enum):
    """The value is the tag that starts the payload. The rules know a proof by it."""

    ECHO = b"vipringE"
    PROOF = b"vipringP"
    PATH = b"inviprgP"


class EndpointAddress(NamedTuple):
    """A packed address and a TCP port."""

    address: bytes
    port: int


class Probe(NamedTuple):
    """A probe to send, or the one that was answered."""

    kind: Kind
    address: bytes
    """The other node's, packed."""
    sequence: int
    """16 bits."""
    endpoint: EndpointAddress | None = None
    """With this, the echo is a TCP SYN to an endpoint on the other node. A SYN-ACK or a reset answers it."""
    service: bytes | None = None
    """A Service's address, as the destination of a proof's firewall test. An answer has none."""
    source: bytes = b""
    """The source address of a path proof."""


def version_of(address: bytes) -> int:
    """The IP version of a packed address."""
    return 4 if len(address) == 4 else 6


def requests(probe: Probe, identifier: int, token: bytes) -> list[bytes]:
    """The echo requests of a probe, in order. `token` is 8 random bytes.

    Conntrack never sees a proof. So a plain request goes first, and a stateful firewall then admits the proof's answer.
    """
    tags = [_OPENER, probe.kind.value] if probe.kind is Kind.PROOF else [probe.kind.value]
    return [_request(probe.address, (identifier, probe.sequence & 0xFFFF, tag, token)) for tag in tags]


def _request(address: bytes, fields: tuple[int, int, bytes, bytes]) -> bytes:
    version = version_of(address)
    checksum = 0  # The kernel fills in that of ICMPv6.
    if version == 4:
        checksum = -int.from_bytes(_MESSAGE.pack(ECHO_REQUEST[4], 0, 0, *fields) + address) % 0xFFFF
    return _MESSAGE.pack(ECHO_REQUEST[version], 0, checksum, *fields) + address


def proof(probe: Probe, own: bytes, request: bytes) -> bytes:
    """The IP packet of a proof from this node's address `own`. `request` is the last of its `requests`.

    The route of such a packet stays with the neighbour when the rules change its destination. So they need no `dup` for it.
    """
    return _icmp_packet(own, probe.address, request[:2] + bytes(2) + request[4:])


def path_proof(probe: Probe, own: bytes, identifier: int, token: bytes) -> bytes:
    """The IP packet of a path proof, to this node's address `own`. Send it by way of the neighbour, just after a proof."""
    version = version_of(own)
    fields = identifier, probe.sequence & 0xFFFF, Kind.PATH.value, token
    message = _MESSAGE.pack(ECHO_REQUEST[version], 0, 0, *fields) + probe.address + probe.source
    return _icmp_packet(probe.source, own, message)


def _icmp_packet(source: bytes, destination: bytes, message: bytes) -> bytes:
    """Fills in the checksum of `message`, which must be 0."""
    version = version_of(source)
    pseudo_header = b"" if version == 4 else source + destination + struct.pack("!HH", len(message), _ICMP[6])
    checksum = (-int.from_bytes(pseudo_header + message) % 0xFFFF).to_bytes(2)
    return ip_packet(source, destination, _ICMP[version], 255, message[:2] + checksum + message[4:])


def firewall_test(address: bytes) -> bytes:
    """An IP packet with a TCP ACK from the foreign source, to send just before a proof. It never leaves the node.

    Output firewalls often pass all ICMP, but only tracked TCP, or only packets to other nodes. So `address` should be
    a Service's. The rules send a proof only after this packet got through.

    The test uses port 9 and one Service's address for each interface, so it misses rules for other ports or
    addresses.
    """
    return ip_packet(FOREIGN[version_of(address)].packed, address, _TCP, 1, _BARE_ACK)


def ip_packet(source: bytes, destination: bytes, protocol: int, ttl: int, payload: bytes) -> bytes:
    """The kernel fills in the checksum of an IPv4 header."""
    if version_of(source) == 4:
        header = struct.pack("!BxH4xBB2x", 0x45, 20 + len(payload), ttl, protocol)
    else:
        header = struct.pack("!B3xHBB", 0x60, len(payload), protocol, ttl)
    return header + source + destination + payload


def decode(message: bytes, version: int, token: bytes) -> Probe | None:
    """The probe that an ICMP message answers. None for any other bytes."""
    size, payload = len(FOREIGN[version].packed), message[_MESSAGE.size :]
    if len(payload) not in {size, 2 * size}:
        return None
    address, source = payload[:size], payload[size:]
    icmp_type, _code, _checksum, _identifier, sequence, tag, echoed = _MESSAGE.unpack_from(message)
    kind = ({PROVEN: Kind.PATH} if source else {Kind.ECHO.value: Kind.ECHO, PROVEN: Kind.PROOF}).get(tag)
    if kind is None or icmp_type != ECHO_REPLY[version] or echoed != token:
        return None
    return Probe(kind, address, sequence, source=source)
