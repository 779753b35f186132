"""Skips parsing and verifying a hello that is identical to its sender's previous hello. Sans-IO.

A hello is the signed ARP/NDP frame by which a speaker periodically advertises its MAC. It has no nonce, so equal bytes
have an equally valid signature. With 1,000 nodes, 33 hellos arrive each second.
"""

from announcer.layer2.segment.hellos import YOUNG_S
from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import MemberTable, SegmentMember
from announcer.layer2.segment.ringmembers import RingMembers


class RepeatedHellos:
    """Caches each live member's last hello (the frame that advertises its MAC), to verify it only once.

    Member names are hashed, and times are monotonic seconds.
    """

    def __init__(self, ring: RingMembers, members: MemberTable, link_probes: LinkProbes) -> None:
        self._ring = ring
        self._members = members
        self._witnesses = link_probes
        self._frames: dict[int, dict[bytes, bytes]] = {}
        """The last verified frame in which each member advertised its MAC, by interface and member name."""
        self._senders: dict[tuple[int, bytes], tuple[bytes, SegmentMember]] = {}
        """The sender of each cached frame, as its name and its `MemberTable` record, by interface and frame bytes."""

    def remember(self, interface: int, name: bytes, frame: bytes) -> None:
        """Cache a member's verified hello (MAC advertisement), so that identical frames skip verification.

        Pass only hellos that have no flags and need no reaction, because their repeats will get none.
        """
        member = self._members.on(interface).get(name)
        if member is not None and self._ring.is_alive(name):
            frames = self._frames.setdefault(interface, {})
            self._senders.pop((interface, frames.get(name, b"")), None)
            frames[name] = frame
            self._senders[interface, frame] = name, member

    def hear(self, interface: int, frame: bytes, now: float) -> bool:
        """If the frame equals a cached, already verified frame, update when its sender was last seen.

        Return False if the caller must parse and verify the frame.
        """
        sender = self._senders.get((interface, frame))
        if sender is None:
            return False
        name, member = sender
        if now - member.heard > YOUNG_S or self._members.on(interface).get(name) is not member:
            return False
        refreshed = self._members.refresh(interface, name, now)
        self._senders[interface, frame] = name, refreshed
        self._witnesses.record_repeated_hello(interface, now)
        return True

    def forget(self, *names: bytes) -> None:
        """Drop the cached frames of these members, so that their next frames are verified again."""
        for interface, frames in self._frames.items():
            for name in names:
                frame = frames.pop(name, b"")
                self._senders.pop((interface, frame), None)

    def clear(self) -> None:
        """Drop all cached frames. Call it when the signing keys or the interfaces change."""
        self._frames.clear()
        self._senders.clear()
