"""Builds ARP requests and neighbour solicitations, and recognises their replies. Pure."""

from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address
from typing import Final

import msgspec

from announcer.layer2.wire import ndp
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said
from bench.objects import FIRST_NODE, FIRST_VIP, FIRST_VIP6
from bench.yard import CLIENT, twin
from chaos.family import Family

CLIENT_MAC: Final = bytes.fromhex("02000000000c")


class Questions(msgspec.Struct, frozen=True):
    """The requests and the targets of one IP family."""

    protocol: str
    ethertype: int
    kernel: IPv4Address | IPv6Address
    """The node's own address."""
    first: IPv4Address | IPv6Address
    """The first one that its speaker announces."""
    request: Callable[[IPv4Address | IPv6Address], bytes]
    answered: Callable[[bytes], bytes | None]
    """Returns the packed address that a frame resolves, or None if it is no reply."""


def _arp_request(target: IPv4Address | IPv6Address) -> bytes:
    """A broadcast request."""
    head = b"\xff" * 6 + CLIENT_MAC + bytes.fromhex("08060001080006040001")
    return head + CLIENT_MAC + CLIENT.packed + bytes(6) + target.packed + bytes(18)


def _arp_answered(frame: bytes) -> bytes | None:
    return frame[28:32] if frame[20:22] == b"\0\2" else None


def _solicitation(target: IPv4Address | IPv6Address) -> bytes:
    """A solicitation to the target's multicast group, with the client's MAC as an option."""
    own = twin(CLIENT).packed
    return ndp.encode(Said(BROADCAST, CLIENT_MAC, REQUEST, CLIENT_MAC, own, bytes(6), target.packed))


def _advertised(frame: bytes) -> bytes | None:
    return frame[62:78] if frame[20] == 58 and frame[54] == 136 else None


QUESTIONS: Final = {
    Family.IPV4: Questions("ARP", 0x0806, FIRST_NODE, FIRST_VIP, _arp_request, _arp_answered),
    Family.IPV6: Questions("NDP", 0x86DD, twin(FIRST_NODE), FIRST_VIP6, _solicitation, _advertised),
}
