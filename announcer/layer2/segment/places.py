"""Identifies the member that sent an unsigned frame, by matching the source IP with its gossip address. Sans-IO.

Only ARP or NDP requests are matched, because a proxy ARP host replies for other hosts' addresses but never sends
requests from them. A *plain* member runs other software, such as MetalLB, and signs nothing.
"""

from collections.abc import Iterable
from collections.abc import Set as AbstractSet

from announcer.layer2.wire.frame import REQUEST, Said, is_unspecified
from announcer.layer2.wire.signed import Kind, Trailer, name_hash, rank


class Places:
    """The members' packed ring addresses, and the MACs of non-vipring members. Names are hashed, except in `locate`."""

    def __init__(self) -> None:
        self._names: dict[bytes, str] = {}
        self._at: dict[bytes, bytes] = {}
        self._addresses: dict[bytes, bytes] = {}
        self._plain: dict[bytes, bytes] = {}
        """The MAC of each non-vipring member, such as a MetalLB speaker, or empty if it is unknown."""
        self._rewritten: dict[bytes, bytes] = {}
        """The MAC from which each member's requests arrive with a signature that does not verify."""

    def locate(self, places: Iterable[tuple[str, bytes]], *, plain: bool) -> None:
        """Record the members' gossip addresses, from pairs of name and packed address.

        An all-zero address means that the member's real one has the other IP version, so its frames cannot be
        identified. `plain` is true if these members run other software than vipring, such as MetalLB.
        """
        for name, address in places:
            member = name_hash(name)
            self._forget_address(member)
            self._addresses[member] = address
            self._names[member] = name
            if not is_unspecified(address):
                self._at[address] = member
            if plain:
                self._plain.setdefault(member, b"")
            else:
                self._plain.pop(member, None)

    def lose(self, members: Iterable[bytes]) -> None:
        """Forget departed non-vipring members.

        Those with a known MAC are kept, because frames may still be in flight.
        """
        self.forget({member for member in members if self._plain.get(member) == b""})

    def forget(self, members: AbstractSet[bytes]) -> None:
        """Forget everything about these members."""
        for member in members:
            self._names.pop(member, None)
            self._plain.pop(member, None)
            self._rewritten.pop(member, None)
            self._forget_address(member)

    def _forget_address(self, member: bytes) -> None:
        address = self._addresses.pop(member, b"")
        # Delete the address's entry only if no other member has taken the address since.
        if self._at.get(address) == member:
            del self._at[address]

    def hear(self, frame: Said) -> bytes | None:
        """Return the vipring speaker that sent a request. For a non-vipring member, record its MAC and return None."""
        member = self._at.get(frame.sender_ip) if frame.operation == REQUEST else None
        if member in self._plain:
            self._plain[member] = frame.sender_mac
            return None
        return member

    def hear_unverified(self, frame: Said) -> None:
        """Record the MAC of a request from a member's gossip address whose signature does not verify."""
        if frame.operation == REQUEST and (member := self._at.get(frame.sender_ip)) is not None:
            self._rewritten[member] = frame.sender_mac

    def unverified_with(self, mac: bytes) -> list[bytes]:
        """Return the members whose signed requests arrive from this MAC, and do not verify.

        A bridge over Wi-Fi causes that, because it replaces the MAC that the signature covers.
        """
        return [member for member, known in self._rewritten.items() if known == mac]

    def plain_with(self, mac: bytes) -> bytes | None:
        """Return the hashed name of the non-vipring member (such as a MetalLB speaker) that has this MAC.

        Without a match, return b"" if the MAC of some non-vipring member is still unknown, and otherwise None.
        """
        found = None
        for member, known in self._plain.items():
            if known == mac:
                return member
            if not known:
                found = b""
        return found

    def trailer(self, kind: Kind, member: bytes, address: bytes) -> Trailer | None:
        """Build a substitute for the signature trailer that the network has stripped from a member's frame.

        It identifies the member, but has no signature. Return None if the member is unknown.
        """
        name = self._names.get(member)
        return Trailer(kind, 0, member, rank(name, address), b"") if name is not None else None
