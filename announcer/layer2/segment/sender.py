"""Builds the frames for claims, hellos and probes, and queues them. Sans-IO."""

from collections.abc import Set as AbstractSet
from typing import Final

from announcer.layer2.segment.interfaces import Address
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.wire import echo
from announcer.layer2.wire.frame import (
    ADDRESS_BYTES,
    BROADCAST,
    REPLY,
    REQUEST,
    Said,
    Wire,
    gratuitous,
    unpacked,
)
from announcer.layer2.wire.signed import FLAG_GO, FLAG_STARTING, Kind, Signer

_ZERO_MAC: Final = b"\x00" * 6
GREET_ME: Final = BROADCAST
"""The target MAC by which a hello requests a hello in return. Other hosts ignore that field.
It duplicates FLAG_GO, for networks that strip the signature trailer.
"""
_HOST_BITS: Final = 32

Outgoing = tuple[int, bytes]
"""An interface's index, and a frame to send on it."""


class Sender:
    """Builds frames and queues them in `frames`, which the caller drains. Signed frames need `signer` to be set."""

    def __init__(self, wire: Wire, selection: InterfaceSelection, members: MemberTable) -> None:
        self.wire = wire
        """The codec for this responder's protocol: ARP or NDP."""
        self.unspecified = bytes(ADDRESS_BYTES[wire.version])
        self.signer: Signer | None = None
        self.frames: list[Outgoing] = []
        self._selection = selection
        self._members = members

    def probe(
        self, interface: int, target: bytes, nonce: bytes, *, to: bytes = BROADCAST, anonymous: bool = False
    ) -> None:
        """Send a request for `target` with a nonce, which a member's reply must sign.

        An `anonymous` ARP request (RFC 5227) has no sender address from which a host could learn a wrong entry.
        """
        if self.signer is None:
            return
        request = self._request_frame(interface, target, to, anonymous=anonymous)
        if anonymous and to != BROADCAST and self._members.unsigned_at(interface, to) is not None:
            request = request._replace(sender_ip=echo.sender(nonce))
        self.frames.append((interface, self.signer.probe(request, nonce)))

    def probe_unsigned(self, interface: int, target: bytes) -> None:
        """Broadcast an ordinary probe for an address, as any host does before it uses one."""
        self._send_request(interface, target, BROADCAST, anonymous=True)

    def probe_host(self, interface: int, target: bytes, to: bytes) -> None:
        """Probe a host that is not a member. This needs neither a nonce nor a signer."""
        self._send_request(interface, target, to)

    def announce(self, address: bytes, listeners: AbstractSet[bytes] | None) -> None:
        """Send a signed announcement of the address on its segment, for the `listeners` or any member."""
        if self.signer is None:
            return
        for index in self._selection.home(address):
            frame = gratuitous(
                self.wire.announced_as[0], mac=self._selection.interfaces[index].mac, address=address
            )
            signed = self.signer.sign_for_all(frame, Kind.ANNOUNCEMENT, to=listeners)
            self.frames += [(index, one) for one in signed]

    def offer(self, address: bytes, to: bytes) -> None:
        """Ask a member to take the address over, on the address's segment."""
        for index in self._selection.home(address):
            self._send_to_member(index, address, to, Kind.OFFER)

    def announce_to(self, interface: int, address: bytes, to: bytes) -> None:
        """Send a signed announcement of the address to one member, from which no other host learns."""
        self._send_to_member(interface, address, to, Kind.ANNOUNCEMENT)

    def hello(
        self,
        interface: int,
        listeners: AbstractSet[bytes] | None,
        *,
        welcome: bool,
        seeks: bool = False,
        starting: bool = False,
    ) -> None:
        """Broadcast a hello, signed so that the members `listeners` can verify it. None means all members.

        `welcome` requests a hello in return, and `seeks` does so only on networks that strip signatures. `starting`
        sets FLAG_STARTING.
        """
        if self.signer is None:
            return
        frame, flags = self._hello_frame(interface, BROADCAST), FLAG_GO if welcome else 0
        if starting:
            flags |= FLAG_STARTING
        if welcome or seeks:
            frame = frame._replace(target_mac=GREET_ME)
        # A hello that requests replies is signed with every key, because an unknown member may use any of them.
        to = None if welcome else listeners
        signed = self.signer.sign_for_all(frame, Kind.HELLO, to=to, flags=flags)
        self.frames += [(interface, one) for one in signed]

    def greet(self, interface: int, name: bytes, mac: bytes) -> None:
        """Send a unicast hello to one member."""
        if self.signer is not None:
            frame = self._hello_frame(interface, mac)
            self.frames.append((interface, self.signer.sign(frame, Kind.HELLO, to=name)))

    def own_addresses(self, interface: int) -> list[Address]:
        """This node's addresses of the responder's IP version on an interface, lowest first.

        A /32 address counts only if there is no other, because a load balancer may have left it behind. IPv6
        prefers the link-local address, because the others may change every day.
        """
        own = [
            one for one in self._selection.interfaces[interface].addresses if one.version == self.wire.version
        ]
        if self.wire.version == 6:
            return [one for one in own if one.is_link_local] or own
        return [one for one in own if one.network.prefixlen < _HOST_BITS] or own

    def _send_to_member(self, interface: int, address: bytes, to: bytes, kind: Kind) -> None:
        """Send a signed reply from the address, if the member was heard on the interface."""
        member = self._members.on(interface).get(to)
        if self.signer is not None and member is not None:
            mac = self._selection.interfaces[interface].mac
            frame = Said(member.mac, mac, REPLY, mac, address, member.mac, member.address)
            self.frames.append((interface, self.signer.sign(frame, kind, to=to)))

    def _send_request(self, interface: int, target: bytes, to: bytes, *, anonymous: bool = False) -> None:
        self.frames.append(
            (interface, self.wire.encode(self._request_frame(interface, target, to, anonymous=anonymous)))
        )

    def _hello_frame(self, interface: int, to: bytes) -> Said:
        view, own = self._selection.interfaces[interface], self._own_address(interface)
        return Said(to, view.mac, REQUEST, view.mac, own, _ZERO_MAC, own)

    def _request_frame(self, interface: int, target: bytes, to: bytes, *, anonymous: bool = False) -> Said:
        view = self._selection.interfaces[interface]
        unspecified = anonymous and self.wire.probes_from_unspecified
        sender = self.unspecified if unspecified else self._own_address(interface, target)
        return Said(to, view.mac, REQUEST, view.mac, sender, _ZERO_MAC, target)

    def _own_address(self, interface: int, target: bytes | None = None) -> bytes:
        """The sender address for a frame, or zeros if the interface has none.

        It is the lowest address, preferably in the target's network. A gateway may ignore senders from other
        networks (`rp_filter` in the kernel's ip-sysctl).
        """
        own = self.own_addresses(interface)
        if target is not None and len(own) > 1:
            beside = unpacked(target)
            own = [one for one in own if beside in one.network] or own
        return own[0].packed if own else self.unspecified
