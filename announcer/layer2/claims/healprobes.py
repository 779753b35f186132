"""Sends ARP or NDP probes to members that were declared dead, to notice that a partition has healed. Sans-IO.

Layer 2 connectivity may return long before gossip does. Until a member notices, an address may have two owners. The
sign of healing is a member that had stopped replying and replies again. A member that lost only its gossip
connectivity replies throughout.

The live members divide one probe rate among themselves, because a switch floods frames for a node whose port went
down. Members on the smaller side of a partition thus probe most often. They notice the healing, and notify the others
with a gratuitous frame for their node's own address.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable
from typing import Final

from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.ringmembers import MANY, RingMembers
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.signed import NONCE_BYTES

PROBE_S: Final = 0.2
"""The minimum interval between probes to one dead member, by all live members together.

Each node also waits at least this long between its batches of probes. A higher value leaves an address with two owners
for longer after a partition heals. A lower one makes switches flood more frames.
"""
MEMBERS_PER_ROUND: Final = 4
"""The most dead members that are probed in one batch. Successive batches cycle through all of them.

A lower value notices a healed partition later when many members are dead. A higher one floods more frames.
"""
SILENT: Final = 2
"""A member counts as unreachable after this many unanswered probes in a row. A single miss may be packet loss."""
RESTARTED_S: Final = 15.0
"""A member that left gracefully and replies again within this time was restarted, not partitioned.
With a lower value, a rolling update re-announces all addresses. A higher one notices a healed partition later."""
REBOOTED_S: Final = 300.0
"""If a member rejoins within this time after a graceful leave, it is assumed to have rebooted.

A later return may count as a healed partition, which makes the others re-announce all their addresses.
"""
MAX_LEFT: Final = 4_096
"""The size limit of each of three tables: the members that recently left gracefully, died, or started.

If a member's leave or start did not fit, its next join can be mistaken for a healed partition. This node then
re-announces its addresses needlessly.
"""
JOINS_WITHIN_S: Final = 10.0
"""A speaker counts as newly started if it joins the ring within this time after signalling its start on layer 2.

A later join can be taken for a healed partition, so that this node re-announces all its addresses. With a higher
value, a real partition is more likely to be missed.
"""
KEPT_S: Final = 86_400.0
"""How long a dead member is probed. Derived: the ring pings it equally long (gossip/fastlane/healing.py)."""


class _Lost:
    """The probing state of a member that died or left at the time `since`.

    `misses` counts consecutive unanswered probes. `greeted` is whether the member has advertised its presence on the
    segment since it last replied to a probe.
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
        """When each new member first signalled on layer 2 that its speaker has just started, oldest first."""
        self._died: OrderedDict[bytes, float] = OrderedDict()
        """When each member was declared dead, oldest first, even if it cannot be probed because its MAC is unknown."""
        self._rotation: deque[bytes] = deque()
        self._due = 0.0

    def start_probing(self, names: Iterable[bytes], now: float, *, left: bool = False) -> None:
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

    def record_start(self, name: bytes, now: float) -> None:
        """Record that a member's speaker has just started, so that its join is not taken for a healed partition.

        Nothing is recorded for a member that was declared dead. It may have been partitioned instead, and have
        announced addresses before its restart.
        """
        _expire(self._started, now - JOINS_WITHIN_S)
        if name not in self._died and name not in self._lost and len(self._started) < MAX_LEFT:
            self._started.setdefault(name, now)

    def handle_joins(self, names: Collection[bytes], now: float) -> bool:
        """Stop probing members that have joined the ring, and return whether a partition may have healed.

        A join suggests a healed partition unless the member recently left gracefully or has just started. The caller
        must already have marked `names` as alive in `RingMembers`.

        A large ring has a third exception: a member from which no ARP or NDP frame has arrived, because it is usually
        on another segment. If it does share a segment with this node, the healing is detected when it advertises its
        presence there.
        """
        healed = False
        large = self._ring.living - len(names) >= MANY
        for name in names:
            left_at = self._left.pop(name, float("-inf"))
            started_at = self._started.pop(name, float("-inf"))
            restarted = now - left_at <= REBOOTED_S
            new = now - started_at <= JOINS_WITHIN_S
            elsewhere = large and not self._members.was_heard(name)
            healed |= not (restarted or new or elsewhere)
            self._died.pop(name, None)
            lost = self._lost.pop(name, None)
            if lost is not None:
                self._rotation.remove(name)
        return healed

    def nonce(self, name: bytes) -> bytes | None:
        """The nonce that the member's reply must sign, or None if no probe is outstanding."""
        lost = self._lost.get(name)
        return lost.nonce if lost is not None and lost.nonce else None

    def handle_answer(self, name: bytes, now: float) -> bool:
        """Handle a member's verified reply. True if the member had been silent, so that a partition has healed."""
        lost = self._lost.get(name)
        if lost is None:
            return False
        lost.nonce = b""
        lost.greeted = False
        if lost.misses >= SILENT and now - self._left.get(name, float("-inf")) < RESTARTED_S:
            # The member has just left gracefully, so take its silence for a restart and not a partition. `misses` is
            # the count of unanswered probes. It is kept, so that a reply after RESTARTED_S ends a long silence,
            # which counts as a healed partition.
            return False
        misses = lost.misses
        lost.misses = 0
        return misses >= SILENT

    def handle_hello(self, name: bytes, now: float) -> bool:
        """Handle a frame in which a member that was declared dead advertises its presence on the segment.

        Returns True if that shows a healed partition. The first such frame is treated as a reply to a probe. Further
        ones are ignored until a real reply arrives, because the link may work in one direction only.
        """
        lost = self._lost.get(name)
        if lost is None or lost.greeted:
            return False
        ended = self.handle_answer(name, now)
        lost.greeted = True
        return ended

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do."""
        return self._due if self._rotation else None

    def _interval_s(self) -> float:
        """The interval between this node's probes of dead members.

        It grows with the live members that share the work.
        """
        return self._sender.limit.slowed(PROBE_S) * max(1.0, (self._ring.living + 1) / len(self._rotation))

    def handle_timer(self, now: float) -> None:
        """Send ARP or NDP probes to the next few dead members, if the probe interval has passed."""
        limit = self._sender.limit
        self._due = max(self._due, limit.free_at(Use.ROUTINE))
        if not self._rotation or now < self._due:
            return
        self._due = now + self._interval_s()
        share = 1 if limit.frames_per_s else len(self._rotation) // (self._ring.living + 1)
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
