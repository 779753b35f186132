"""Recognises a periodic hello that repeats the member's previous one, without parsing or verifying it again. Sans-IO.

A hello has no nonce, so equal bytes have an equally valid signature. With 1,000 nodes, 33 hellos arrive each second.
"""

from announcer.layer2.segment.hellos import YOUNG_S
from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import MemberTable, SegmentMember
from announcer.layer2.segment.ringmembers import RingMembers


class RepeatedHellos:
    """The last hello of each live member on each interface. Names are hashed, and times are monotonic seconds."""

    def __init__(self, ring: RingMembers, members: MemberTable, link_probes: LinkProbes) -> None:
        self._ring = ring
        self._members = members
        self._witnesses = link_probes
        self._frames: dict[int, dict[bytes, bytes]] = {}
        """The bytes of each member's last verified hello, by interface and member name."""
        self._senders: dict[tuple[int, bytes], tuple[bytes, SegmentMember]] = {}
        """By interface and frame: the member's name, and the record that the frame left in the member table."""

    def remember(self, interface: int, name: bytes, frame: bytes) -> None:
        """Cache a verified hello that had no flags and needed no reaction, so that its repeats skip verification."""
        member = self._members.on(interface).get(name)
        if member is not None and self._ring.is_alive(name):
            frames = self._frames.setdefault(interface, {})
            self._senders.pop((interface, frames.get(name, b"")), None)
            frames[name] = frame
            self._senders[interface, frame] = name, member

    def hear(self, interface: int, frame: bytes, now: float) -> bool:
        """Handle the frame if it is a repeated hello. False if it needs the full processing."""
        sender = self._senders.get((interface, frame))
        if sender is None:
            return False
        name, member = sender
        if now - member.heard > YOUNG_S or self._members.on(interface).get(name) is not member:
            return False
        self._senders[interface, frame] = name, self._members.refresh(interface, name, now)
        self._witnesses.heard_repeated_hello(interface, now)
        return True

    def forget(self, *names: bytes) -> None:
        """Drop the cached hellos of these members, so that their next ones are verified."""
        for interface, frames in self._frames.items():
            for name in names:
                self._senders.pop((interface, frames.pop(name, b"")), None)

    def clear(self) -> None:
        """Drop all cached hellos. Call it when the keys or the interfaces change."""
        self._frames.clear()
        self._senders.clear()
