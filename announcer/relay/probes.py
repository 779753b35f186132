"""The ICMP echo messages that probe other nodes. Kernels answer them, so they work while a speaker restarts.

An echo shows that a node's kernel is alive. A relay probe (`Kind.PROOF`) shows that a relayed packet arrives there and
is forwarded. A path probe (`Kind.PATH`) shows the same for a client on a secondary network, whose packets a strict
reverse path filter would drop.
"""

import struct
from enum import Enum
from ipaddress import IPv4Address, IPv6Address
from typing import Final, NamedTuple

ECHO_REQUEST: Final = {4: 8, 6: 128}
ECHO_REPLY: Final = {4: 0, 6: 129}

FOREIGN: Final[dict[int, IPv4Address | IPv6Address]] = {4: IPv4Address("192.0.0.8"), 6: IPv6Address("100::8")}
"""The source of relay probes: the IPv4 dummy address (RFC 7600), or an IPv6 discard address (RFC 6666)."""

_MESSAGE: Final = struct.Struct("!BBHHH8s8s")
"""The layout of a probe's ICMP message: type, code, checksum, identifier, sequence number, tag, token.

The probed node's address follows, and for `Kind.PATH` also the probe's source address.
"""
TAG_OFFSET: Final = 8
PROVEN: Final = b"prviingP"
"""The payload tag that marks the reply to a successful relay probe.

Only the relay's nftables rules write this tag, so an ordinary echo reply from a kernel is not mistaken for success. It
equals the tag of `Kind.PROOF` or `Kind.PATH` with two 16-bit words swapped, so the checksum stays valid.
"""
_OPENER: Final = b"vipringO"
_BARE_ACK: Final = struct.pack("!HHIIBBHHH", 49152, 9, 0, 0, 5 << 4, 0x10, 1024, 0, 0)
_TCP: Final = 6
_ICMP: Final = {4: 1, 6: 58}


class Kind(Enum):
    """The type of a probe. Its value starts the ICMP payload, where the nftables rules match it."""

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
    """The packed IP address of the probed node."""
    sequence: int
    """The probe's 16-bit sequence number."""
    endpoint: EndpointAddress | None = None
    """If set, the probe is a TCP SYN to this Pod on the probed node. A SYN-ACK or a reset counts as the reply."""
    service: bytes | None = None
    """The Service address for the `firewall_test` packet that precedes a relay probe. None in a reply."""
    source: bytes = b""
    """For `Kind.PATH`, the probe's source address on the secondary network."""
    refused: bool = False
    """Whether a SYN probe was answered with a TCP reset, and not with a SYN-ACK. Set only in replies."""


def version_of(address: bytes) -> int:
    """The IP version of a packed address."""
    return 4 if len(address) == 4 else 6


def requests(probe: Probe, identifier: int, token: bytes) -> list[bytes]:
    """Build the ICMP echo requests of a probe, in sending order. `token` is 8 random bytes.

    A relay probe (`Kind.PROOF`) creates no conntrack entry, so a stateful firewall would drop its reply. An ordinary
    echo request is therefore sent first, to create the entry.
    """
    tags = [_OPENER, probe.kind.value] if probe.kind is Kind.PROOF else [probe.kind.value]
    return [_request(probe.address, (identifier, probe.sequence & 0xFFFF, tag, token)) for tag in tags]


def _request(address: bytes, fields: tuple[int, int, bytes, bytes]) -> bytes:
    version = version_of(address)
    checksum = 0  # The kernel fills in the checksum of ICMPv6.
    if version == 4:
        checksum = -int.from_bytes(_MESSAGE.pack(ECHO_REQUEST[4], 0, 0, *fields) + address) % 0xFFFF
    return _MESSAGE.pack(ECHO_REQUEST[version], 0, checksum, *fields) + address


def relay_probe(probe: Probe, own: bytes, request: bytes) -> bytes:
    """Build the IP packet of a relay probe from this node's address `own`. `request` is the last of `requests()`.

    A packet that is sent with its own IP header keeps its route to the neighbour when nftables rewrites its
    destination. So the rules need no `dup` statement to deliver it.
    """
    return _icmp_packet(own, probe.address, request[:2] + bytes(2) + request[4:])


def path_probe(probe: Probe, own: bytes, identifier: int, token: bytes) -> bytes:
    """Build the IP packet that tests relaying for a secondary network, from `probe.source` to this node (`own`).

    Send it with the neighbour as next hop, just after an ordinary relay probe.
    """
    version = version_of(own)
    fields = identifier, probe.sequence & 0xFFFF, Kind.PATH.value, token
    message = _MESSAGE.pack(ECHO_REQUEST[version], 0, 0, *fields) + probe.address + probe.source
    return _icmp_packet(probe.source, own, message)


def _icmp_packet(source: bytes, destination: bytes, message: bytes) -> bytes:
    """Wrap an ICMP message in an IP packet and fill in its checksum, which must be 0 in `message`."""
    version = version_of(source)
    pseudo_header = b"" if version == 4 else source + destination + struct.pack("!HH", len(message), _ICMP[6])
    checksum = (-int.from_bytes(pseudo_header + message) % 0xFFFF).to_bytes(2)
    return ip_packet(source, destination, _ICMP[version], 255, message[:2] + checksum + message[4:])


def firewall_test(address: bytes) -> bytes:
    """Build a TCP ACK that tests whether this node's output firewall passes relayed packets.

    Send it just before a relay probe: the nftables rules let the probe out only if this ACK has passed the firewall.
    The ACK has the source `FOREIGN` and never leaves the node.

    The ICMP probe alone would miss a firewall that drops untracked TCP, or destinations other than nodes. So
    `address`, the ACK's destination, should be a Service's. Only port 9 of one address is tested for each interface,
    so firewall rules for other ports or addresses go unnoticed.
    """
    return ip_packet(FOREIGN[version_of(address)].packed, address, _TCP, 1, _BARE_ACK)


def ip_packet(source: bytes, destination: bytes, protocol: int, ttl: int, payload: bytes) -> bytes:
    """Build an IPv4 or IPv6 packet. The checksum of an IPv4 header is left for the kernel to fill in."""
    if version_of(source) == 4:
        header = struct.pack("!BxH4xBB2x", 0x45, 20 + len(payload), ttl, protocol)
    else:
        header = struct.pack("!B3xHBB", 0x60, len(payload), protocol, ttl)
    return header + source + destination + payload


def decode(message: bytes, version: int, token: bytes) -> Probe | None:
    """The probe that an ICMP message answers. None for any other bytes."""
    size = len(FOREIGN[version].packed)
    payload = message[_MESSAGE.size :]
    if len(payload) not in {size, 2 * size}:
        return None
    address, source = payload[:size], payload[size:]
    icmp_type, _code, _checksum, _identifier, sequence, tag, echoed = _MESSAGE.unpack_from(message)
    kind = ({PROVEN: Kind.PATH} if source else {Kind.ECHO.value: Kind.ECHO, PROVEN: Kind.PROOF}).get(tag)
    if kind is None or icmp_type != ECHO_REPLY[version] or echoed != token:
        return None
    return Probe(kind, address, sequence, source=source)
