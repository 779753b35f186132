"""What members and hosts say to each other, whether by ARP or by NDP, and what a wire has to be able to do. Pure.

ARP and NDP ask and answer the same things in other bytes: who has an address, I have it, I am here. So everything above this
package knows `Said` only, and `announcer/layer2/wire/arp.py` and `ndp.py` read and write it.
"""

from __future__ import annotations

from collections.abc import Container
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import NamedTuple, Protocol, TypeAlias

BROADCAST = b"\xff" * 6
"""To everybody on the segment. By NDP that is a multicast group, which `Said` does not tell apart."""
REQUEST = 1
REPLY = 2
VLAN_TAGS = frozenset({b"\x81\x00", b"\x88\xa8", b"\x91\x00"})
"""The EtherTypes of frames with the tag of a VLAN."""
MAC_BYTES = 6
ADDRESS_BYTES = {4: 4, 6: 16}

Address: TypeAlias = IPv4Address | IPv6Address
Network: TypeAlias = IPv4Network | IPv6Network


class DropReason(StrEnum):
    """Why a frame was not answered."""

    CLOSED = "closed"
    """The interface went away between arrival and answer."""
    ERROR = "error"
    """Reading or sending failed."""
    NOT_REQUEST = "notRequest"
    ETHERNET_DESTINATION = "ethernetDestination"
    """Neither to everybody nor exactly to the MAC of the receiving interface."""
    NOT_ANNOUNCED = "notAnnounced"
    """The target is not announced here."""
    TRUNCATED = "truncated"
    """Shorter than what it says to be."""
    MALFORMED = "malformed"
    """Not ARP for IPv4 over Ethernet, nor a valid message of NDP, or a sender MAC that is a group address."""
    VLAN_TAGGED = "vlanTagged"
    """Belongs to another segment: an answer without the tag would go to the wrong one."""
    OWN_FRAME = "ownFrame"
    """Sent by this interface and reflected back."""
    STALLED = "stalled"
    """Waited in the queue while this process did not run; whoever asked has moved on."""
    SIGNED = "signed"
    """Between members: an answer, a hello or an announcement, which is no request."""


class Said(NamedTuple):
    """What a frame says. MAC addresses are 6 bytes, the others 4 or 16 in network order.

    In a REQUEST the sender, at `sender_ip`, asks who has `target_ip`. In a REPLY it says that it has `sender_ip`. Where both are the
    same it makes its address known to everybody.
    """

    destination: bytes
    source: bytes
    operation: int
    sender_mac: bytes
    sender_ip: bytes
    target_mac: bytes
    target_ip: bytes


class Wire(Protocol):
    """What the modules `arp` and `ndp` have."""

    version: int
    """Of the addresses: 4 or 6."""
    announced_as: tuple[int, ...]
    """The forms in which an address is made known, the first one first: some hosts learn from one alone."""
    unicast_operation: int
    """The form that tells a single host. By NDP the answer to a request would go to the address itself, and the kernels of its last two
    owners would pass that on to each other until its hops are used up."""
    probes_from_unspecified: bool
    """Whether a question that must teach nobody anything comes from no address (RFC 5227); by NDP that would end
    the other's detection of duplicates."""
    loses_trailers: bool
    """Whether there are networks that strip what members add to their frames."""
    mark: slice
    """Where a frame of a member has `marked`."""
    marked: bytes
    """See there."""

    def answer(self, frame: bytes, mac: bytes, announced: Container[bytes]) -> bytes | DropReason:
        """Decide on one received frame: the reply to send on the same interface, or why there is none. Never raises."""

    def parse(self, frame: bytes) -> Said | DropReason:
        """Read a frame. Never raises."""

    def target_ip(self, frame: bytes) -> bytes:
        """The target address of a frame that was written or read without complaint."""

    def encode(self, fields: Said, trailer: bytes = b"") -> bytes:
        """Return the frame as sent, with the trailer of a member (announcer/layer2/wire/signed.py) if there is one."""

    def trailer(self, frame: bytes) -> bytes:
        """The trailer of a frame, empty where there is none."""


def gratuitous(operation: int, *, mac: bytes, address: bytes) -> Said:
    """Build what makes an address known to everybody: sender and target are the same.

    The target MAC of all ones is what MetalLB sends; receivers ignore the field in both forms (RFC 5227 section 3).
    """
    return Said(BROADCAST, mac, operation, mac, address, BROADCAST, address)


def directed(operation: int, *, mac: bytes, address: bytes, to_mac: bytes, to_address: bytes) -> Said:
    """Build what tells one host where `address` is: a request for the host's own address (RFC 826), or an announcement to it."""
    target = bytes(MAC_BYTES) if operation == REQUEST else BROADCAST
    return Said(to_mac, mac, operation, mac, address, target, to_address)


def is_unspecified(address: bytes) -> bool:
    """Whether it is the address of who has none: 0.0.0.0 or ::."""
    return not any(address)


def unpacked(address: bytes) -> Address:
    """An address of 4 or 16 bytes as the objects that the speaker uses."""
    return IPv4Address(address) if len(address) == 4 else IPv6Address(address)
