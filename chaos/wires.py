"""ARP and NDP in one form: all that differs between IPv4 and IPv6 on a segment.

ARP is RFC 826, NDP RFC 4861. MAC and IP addresses are bytes in network order. Needs the standard library only, since
scripts in the lab's namespaces use it.
"""

import ctypes
import ipaddress
import socket
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

Program = Sequence[tuple[int, int, int, int]]
"""A filter in classic BPF: code, jump if true, jump if false, operand."""

MARK_BYTES: Final = 18
"""What members add to their frames, in ARP's padding or an option of NDP (docs/internals/layer2.md#frame-format)."""
QUESTION: Final = 1
OFFER: Final = 5
_MAGIC: Final = b"vr"
_BROADCAST: Final = b"\xff" * 6
_ARP: Final = struct.Struct("!6s6sHHHBBH6s4s6s4s")
_ARP_FOR_IPV4: Final = (0x0806, 1, 0x0800, 6, 4)
_IPV6: Final = struct.Struct("!6s6sHIHBB16s16s")
_ND: Final = struct.Struct("!BBHI16s")
_ND_AT: Final = _IPV6.size
_OPTIONS_AT: Final = _ND_AT + _ND.size
_ETH_P_IPV6: Final = 0x86DD
_ICMPV6: Final = 58
_SOLICITATION: Final = 135
_ADVERTISEMENT: Final = 136
_LINK_LAYER_ADDRESSES: Final = (1, 2)
_EXPERIMENT: Final = 253
_SOLICITED: Final = 0x40000000
_ALL_NODES: Final = ipaddress.IPv6Address("ff02::1").packed
_SO_ATTACH_FILTER: Final = 26
# Over the whole frame: the IPv6 packet is a solicitation or an advertisement, and no router passed it on. Else every
# echo would be read.
_ND_ONLY: Final[Program] = (
    (0x28, 0, 0, 20),
    (0x15, 0, 4, _ICMPV6 << 8 | 255),
    (0x30, 0, 0, _ND_AT),
    (0x15, 1, 0, _SOLICITATION),
    (0x15, 0, 1, _ADVERTISEMENT),
    (0x06, 0, 0, 0xFFFF),
    (0x06, 0, 0, 0),
)


class Said(NamedTuple):
    """What a frame says, the same for ARP and NDP."""

    to: bytes
    """The MAC address that it is sent to."""
    source: bytes
    """The MAC address that sent it."""
    asks: bool
    """Who has `target`? Else: `mac` has `sender`."""
    mac: bytes
    sender: bytes
    """The address that it speaks for; zeros where it has none yet."""
    target: bytes
    """Whom it is for, or what is asked for. The same as `sender` in an announcement, which is for everybody."""
    mark: bytes
    """What a member added; empty in the frames of others."""

    @property
    def kind(self) -> int:
        """What members call it (`QUESTION`, `OFFER` ...); 0 where no member says."""
        return self.mark[2] & 0xF if len(self.mark) > 2 else 0

    @property
    def probes(self) -> bool:
        """Whether it asks because the sender may want the address.

        Such a sender is a host that has none yet (RFC 5227, RFC 4862), or a member.
        """
        return self.asks and (not any(self.sender) or self.kind == QUESTION)

    @property
    def asks_everybody(self) -> bool:
        """Whether it asks all hosts for another's address: neither one host alone, nor as an announcement."""
        return self.asks and bool(self.to[0] & 1) and self.sender != self.target


@dataclass(frozen=True, slots=True)
class Wire:
    """How the hosts of one family ask each other for MAC addresses."""

    name: str
    protocol: int
    """The EtherType."""
    read: Callable[[bytes], Said | None]
    """None for a frame that is no such question, answer or announcement."""
    question: Callable[[bytes, bytes, bytes], bytes]
    """A frame that asks everybody, as a host does: from this MAC and IP address, for this IP address."""
    answer: Callable[[Said, bytes, bytes], bytes]
    """The answer to a question: sent by the first MAC address, it says that the second one has the target."""
    senders: tuple[bytes, ...]
    """Free addresses of the lab's data network, beside the observer's own, to ask from."""
    filter: Program = ()


def _read_arp(frame: bytes) -> Said | None:
    if len(frame) < _ARP.size:
        return None
    to, source, *head, operation, mac, sender, _, target = _ARP.unpack_from(frame)
    if tuple(head) != _ARP_FOR_IPV4:
        return None
    return Said(to, source, operation == 1, mac, sender, target, _mark(frame[_ARP.size :]))


def _mark(data: bytes) -> bytes:
    return data[:MARK_BYTES] if data.startswith(_MAGIC) else b""


def _ask_by_arp(mac: bytes, sender: bytes, vip: bytes) -> bytes:
    return _ARP.pack(_BROADCAST, mac, *_ARP_FOR_IPV4, 1, mac, sender, bytes(6), vip)


def _answer_arp(said: Said, source: bytes, mac: bytes) -> bytes:
    return _ARP.pack(said.mac, source, *_ARP_FOR_IPV4, 2, mac, said.target, said.mac, said.sender)


def _read_nd(frame: bytes) -> Said | None:
    if len(frame) < _OPTIONS_AT:
        return None
    to, source, protocol, _, _, header, hops, sender, receiver = _IPV6.unpack_from(frame)
    form, _, _, flags, target = _ND.unpack_from(frame, _ND_AT)
    if (protocol, header, hops) != (_ETH_P_IPV6, _ICMPV6, 255) or form not in (_SOLICITATION, _ADVERTISEMENT):
        return None
    mac = source
    mark = b""
    for kind, value in _options(frame[_OPTIONS_AT:]):
        if kind in _LINK_LAYER_ADDRESSES:
            mac = value[:6]
        elif kind == _EXPERIMENT:
            mark = _mark(value)
    if form == _ADVERTISEMENT:
        # Who speaks for an address names it as the target. What is for all hosts is an announcement, also where it
        # answers one who has no address yet.
        if receiver[0] == 0xFF:
            receiver = target
        elif not flags & _SOLICITED and not mark:
            # Where the address is, told to one host unasked: ARP has a request for that.
            return Said(to, source, True, mac, target, receiver, mark)
        elif receiver == target and not mark:
            # So a host that has the address too answers an announcement: by ARP it says nothing.
            receiver = bytes(16)
        return Said(to, source, False, mac, target, receiver, mark)
    return Said(to, source, True, mac, sender, target, mark)


def _options(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Type and value of each option (RFC 4861, 4.6), as far as they are whole."""
    while len(data) >= 8 and data[1]:
        yield data[0], data[2 : 8 * data[1]]
        data = data[8 * data[1] :]


def _ask_by_nd(mac: bytes, sender: bytes, vip: bytes) -> bytes:
    """To the group of all hosts whose addresses end like this one (RFC 4291, 2.7.1)."""
    group = ipaddress.IPv6Address("ff02::1:ff00:0").packed[:13] + vip[13:]
    return _nd(_SOLICITATION, 0, vip, mac, _to_group(group), mac, sender, group)


def _answer_nd(said: Said, source: bytes, mac: bytes) -> bytes:
    """As Linux answers for others' addresses.

    A host that asks from none is answered with all others (RFC 4861, 7.2.4).
    """
    if any(said.sender):
        return _nd(_ADVERTISEMENT, _SOLICITED, said.target, mac, said.mac, source, said.target, said.sender)
    return _nd(_ADVERTISEMENT, 0, said.target, mac, _to_group(_ALL_NODES), source, said.target, _ALL_NODES)


def _nd(
    form: int, flags: int, target: bytes, mac: bytes, to: bytes, source: bytes, sender: bytes, receiver: bytes
) -> bytes:
    """A frame with a message about `target` that names this MAC address."""
    option = bytes((_LINK_LAYER_ADDRESSES[form - _SOLICITATION], 1)) + mac
    packet = _ND.pack(form, 0, 0, flags, target) + option
    packet = packet[:2] + checksum(sender, receiver, packet) + packet[4:]
    head = to, source, _ETH_P_IPV6, 0x60000000, len(packet), _ICMPV6, 255, sender, receiver
    return _IPV6.pack(*head) + packet


def _to_group(group: bytes) -> bytes:
    """The MAC address of a multicast group (RFC 2464, 7)."""
    return b"\x33\x33" + group[12:]


def checksum(source: bytes, destination: bytes, packet: bytes) -> bytes:
    """Of an ICMPv6 packet of even length whose own field is zero (RFC 4443, 2.3)."""
    data = source + destination + struct.pack("!II", len(packet), _ICMPV6) + packet
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total > 0xFFFF:
        total = (total & 0xFFFF) + (total >> 16)
    return (total ^ 0xFFFF).to_bytes(2, "big")


ARP: Final = Wire(
    "ARP",
    0x0806,
    _read_arp,
    _ask_by_arp,
    _answer_arp,
    senders=tuple(bytes((198, 18, 0, number)) for number in range(3, 7)),
)
NDP: Final = Wire(
    "NDP",
    _ETH_P_IPV6,
    _read_nd,
    _ask_by_nd,
    _answer_nd,
    senders=tuple(ipaddress.IPv6Address(f"2001:2:0:1::{number}").packed for number in range(3, 7)),
    filter=_ND_ONLY,
)


def wire_of(address: bytes) -> Wire:
    """How others find the MAC address of this IP address."""
    return NDP if len(address) == 16 else ARP


def read(frame: bytes) -> Said | None:
    """What an ARP or NDP frame says; None for any other."""
    return _read_arp(frame) or _read_nd(frame)


def text_of(address: bytes) -> str:
    """An IP address as people write it."""
    return socket.inet_ntop(socket.AF_INET6 if len(address) == 16 else socket.AF_INET, address)


def packet_socket(interface: str, wire: Wire, options: Iterable[tuple[int, int]] = ()) -> socket.socket:
    """A packet socket for the frames of one family, which does not block. Needs CAP_NET_RAW.

    `options` are of the level SOL_SOCKET, and hold for the first frame too.
    """
    found = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    found.setblocking(False)
    for name, value in options:
        found.setsockopt(socket.SOL_SOCKET, name, value)
    if wire.filter:
        attach(found, wire.filter)
    found.bind((interface, wire.protocol))
    return found


def attach(found: socket.socket, program: Program) -> None:
    """Let a socket get only the frames that a filter accepts, from now on."""
    instructions = b"".join(struct.pack("=HBBI", *one) for one in program)
    buffer = ctypes.create_string_buffer(instructions, len(instructions))
    # struct sock_fprog
    described = struct.pack("@HP", len(program), ctypes.addressof(buffer))
    found.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, described)
