"""Probes dead members on the segment, to notice that a network partition has healed. Sans-IO.

The segment may heal long before the ring does, or while the ring stays partitioned. Until a member notices, an
address may have two owners. Only a member that was silent on the segment and replies again shows a healed
partition. A member that lost only the ring has replied all the time.

The live members share the probes, because a switch floods frames for a node whose port went down. The smaller
side of a partition has fewer live members, so each of them probes at the full rate. It notices the healing and
sends a hello to the others.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable
from typing import Final

from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.ringmembers import MANY, RingMembers
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.signed import NONCE_BYTES

PROBE_S: Final = 0.2
"""The minimum interval between probes to one dead member, by all live members together.
It is also the minimum interval between two rounds of one node. A higher value leaves two owners for longer
after a partition heals. A lower one makes switches flood more frames."""
MEMBERS_PER_ROUND: Final = 4
"""The most members that one round probes, in rotation.
A lower value notices a healed partition later when many members are dead. A higher one floods more frames."""
SILENT: Final = 2
"""A member counts as unreachable after this many consecutive unanswered probes. One may be a lost frame."""
RESTARTED_S: Final = 15.0
"""A member that left gracefully and replies again within this time was restarted, not partitioned.
With a lower value, a rolling update re-announces all addresses. A higher one notices a healed partition later."""
REBOOTED_S: Final = 300.0
"""If a member rejoins within this time after a graceful leave, it is assumed to have rebooted.

A later return may count as a healed partition, which makes the others re-announce all their addresses.
"""
MAX_LEFT: Final = 4_096
"""How many graceful leaves, deaths and speaker starts are remembered, of each kind.
A member whose leave or start exceeds this limit causes a re-announcement when it joins the ring.
"""
JOINS_WITHIN_S: Final = 10.0
"""The time that a speaker may take from its first hello frame to joining the ring, to count as newly started.

A later join may count as a healed partition, which re-announces all addresses. With a higher value, a real partition
is more likely to be missed.
"""
KEPT_S: Final = 86_400.0
"""How long a dead member is probed. Derived: the ring pings it equally long (gossip/fastlane/healing.py)."""


class _Lost:
    """A member that died or left at `since`.

    `misses` counts consecutive unanswered probes. `greeted`: the member has sent a hello since its last reply.
    """

    __slots__ = ("greeted", "misses", "nonce", "since")

    def __init__(self, since: float, misses: int) -> None:
        self.since = since
        self.misses = misses
        self.greeted = False
        self.nonce = b""


def _expire(times: OrderedDict[bytes, float], before: float) -> None:
    while times and next(iter(times.values())) < before:
        times.popitem(last=False)


class HealProbes:
    """Probes the members that have died or left. Times are monotonic seconds, and names are hashed."""

    def __init__(
        self, ring: RingMembers, members: MemberTable, sender: Sender, entropy: Callable[[int], bytes]
    ) -> None:
        self._ring = ring
        self._members = members
        self._sender = sender
        self._entropy = entropy
        self._lost: dict[bytes, _Lost] = {}
        self._left: OrderedDict[bytes, float] = OrderedDict()
        """When each member left gracefully. An entry is kept until the member rejoins, or for REBOOTED_S."""
        self._started: OrderedDict[bytes, float] = OrderedDict()
        """When each new member's first hello with FLAG_STARTING arrived, oldest first."""
        self._died: OrderedDict[bytes, float] = OrderedDict()
        """When each member was declared dead, oldest first. Unlike `_lost`, it includes members that were never heard."""
        self._rotation: deque[bytes] = deque()
        self._due = 0.0

    def gone(self, names: Iterable[bytes], now: float, *, left: bool = False) -> None:
        """Start probing members that are no longer alive in the ring.

        They count as unreachable at once, unless they `left` gracefully. A leaving member keeps replying until it has
        handed over all addresses.
        """
        probing = bool(self._rotation)
        _expire(self._died, now - KEPT_S)
        _expire(self._left, now - REBOOTED_S)
        for name in names:
            self._left.pop(name, None)
            self._started.pop(name, None)
            if not left:
                self._died.setdefault(name, now)
                if len(self._died) > MAX_LEFT:
                    self._died.popitem(last=False)
            if left and len(self._left) < MAX_LEFT:
                self._left[name] = now
            if name not in self._lost and self._members.find_signing(name):
                self._lost[name] = _Lost(now, 0 if left else SILENT)
                self._rotation.append(name)
        if self._rotation:
            # All live members learn of a death at the same moment, so the first probe has jitter.
            first = now + self._interval_s() * self._entropy(1)[0] / 256
            self._due = min(self._due, first) if probing else first

    def started(self, name: bytes, now: float) -> None:
        """Record a hello with FLAG_STARTING, so that the member's join is not taken for a healed partition.

        The flag of a dead member is ignored, because its previous speaker may have announced addresses inside a
        partition.
        """
        _expire(self._started, now - JOINS_WITHIN_S)
        if name not in self._died and name not in self._lost and len(self._started) < MAX_LEFT:
            self._started.setdefault(name, now)

    def back(self, names: Collection[bytes], now: float) -> bool:
        """Stop probing members that have joined the ring, and return whether a partition may have healed.

        That is assumed if one of them had neither just left gracefully nor just started. The caller must have marked
        them as alive in `RingMembers`.

        In a large ring, a member that was never heard does not count, because it is usually on another segment. If it
        is on this one, its first hello shows the healed partition.
        """
        healed = False
        large = self._ring.living - len(names) >= MANY
        for name in names:
            restarted = now - self._left.pop(name, float("-inf")) <= REBOOTED_S
            new = now - self._started.pop(name, float("-inf")) <= JOINS_WITHIN_S
            elsewhere = large and not self._members.was_heard(name)
            healed |= not (restarted or new or elsewhere)
            self._died.pop(name, None)
            if self._lost.pop(name, None) is not None:
                self._rotation.remove(name)
        return healed

    def nonce(self, name: bytes) -> bytes | None:
        """The nonce that the member's reply must sign, or None if no probe is outstanding."""
        lost = self._lost.get(name)
        return lost.nonce if lost is not None and lost.nonce else None

    def answered(self, name: bytes, now: float) -> bool:
        """Handle a member's verified reply. True if the member had been silent, so that a partition has healed."""
        lost = self._lost.get(name)
        if lost is None:
            return False
        lost.nonce, lost.greeted = b"", False
        if lost.misses >= SILENT and now - self._left.get(name, float("-inf")) < RESTARTED_S:
            # The member has just left gracefully, so take its silence for a restart and not a partition. `misses` is
            # kept, so a further reply after RESTARTED_S still reports a healed partition.
            return False
        misses, lost.misses = lost.misses, 0
        return misses >= SILENT

    def greeted(self, name: bytes, now: float) -> bool:
        """Handle a dead member's verified hello. Return True if it shows that a partition has healed.

        Only the first hello counts as a reply, because this node's frames may still not reach the member.
        """
        lost = self._lost.get(name)
        if lost is None or lost.greeted:
            return False
        ended = self.answered(name, now)
        lost.greeted = True
        return ended

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do."""
        return self._due if self._rotation else None

    def _interval_s(self) -> float:
        """The interval between this node's probe rounds. It grows with the live members that share the work."""
        return PROBE_S * max(1.0, (self._ring.living + 1) / len(self._rotation))

    def handle_timer(self, now: float) -> None:
        """Probe the next members, if a round is due."""
        if not self._rotation or now < self._due:
            return
        self._due = now + self._interval_s()
        share = len(self._rotation) // (self._ring.living + 1)
        for _ in range(min(MEMBERS_PER_ROUND, max(1, share))):
            name = self._rotation.popleft()
            lost = self._lost[name]
            if now - lost.since > KEPT_S:
                del self._lost[name]
                continue
            self._rotation.append(name)
            lost.misses += bool(lost.nonce)
            lost.nonce = self._entropy(NONCE_BYTES)
            for index, neighbour in self._members.find_signing(name):
                self._sender.probe(index, neighbour.address, lost.nonce, to=neighbour.mac)
