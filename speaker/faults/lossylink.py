"""Decides when a node gives up ("yields") its addresses because its own link loses packets. Sans-IO.

A node that loses heartbeats cannot tell by itself whose link is at fault. So a member that loses heartbeats to exactly
one peer names that peer in its ring metadata. A node yields only if it is named in this way. It must also lose packets
to its gateway, because the fault could be in an uplink that all other nodes share
(docs/internals/failover.md#a-link-loses-packets).
"""

import math
from collections.abc import Callable, Mapping
from typing import Final
from zlib import crc32

from gossip.diagnostics import PathQuality
from speaker.faults.holddown import HoldDown
from speaker.ring.table import MemberTable

CONFIRM_S: Final = 1.5
"""How long heavy loss must last before a node yields. If its addresses cannot move yet, it retries this often."""
HOLD_S: Final = 300.0
"""How long a node keeps yielding after its loss has ended. It doubles if the loss recurs soon after the yield."""
LONGEST_HOLD_S: Final = 3600.0
TURN_S: Final = 30.0
"""How long a node waits before it yields, after another node has stopped yielding.

Until then it carried that node's traffic too, which may have caused the loss that it measured.
"""
RECOVERED_S: Final = 5.0
"""A yielding node stops early if its link has had no loss for this long, and another node now loses packets."""


class LossyLink:
    """Decides whether this node yields its addresses because of packet loss. Times are monotonic seconds.

    The caller advertises `yields` and `lossy_peer` in the ring's metadata.
    """

    def __init__(self, node: str) -> None:
        self.yields = False
        self.lossy_peer: int | None = None
        """The hash of a monitored member's name, if this node loses heartbeats to that member and to no other."""
        self._node = node
        self._hash = _name_hash(node)
        self._hold = HoldDown(first_s=HOLD_S, longest_s=LONGEST_HOLD_S, relapse_s=HOLD_S)
        self._lossy_at = -math.inf
        self._heavy_at = -math.inf
        self._other_yielded_at = -math.inf
        self._due = math.inf
        self._overloaded = False
        """Whether the loss followed the addresses to another node.

        Their traffic then causes it, so moves are futile.
        """

    def update(
        self,
        paths: Mapping[str, PathQuality],
        members: MemberTable,
        can_move: Callable[[], bool],
        now: float,
        *,
        gateway_lossy: bool,
    ) -> None:
        """Update `yields` and `lossy_peer`. Call it a few times a second while heartbeats are lost.

        `paths` has the quality of the path to each monitored member, and may be empty if all are clean. `can_move`
        tells whether this node has addresses that can move without breaking connections. It is called only when all
        other conditions hold. `gateway_lossy` is true if the default gateway answers, but many probes to it are lost.
        """
        impaired = [name for name, quality in paths.items() if quality is not PathQuality.CLEAN]
        self._name_peer(paths, impaired)
        if impaired and len(impaired) == len(paths):
            self._lossy_at = now
        if members.lossy:
            self._other_yielded_at = now
        clean_s = now - self._lossy_at
        another_is_named = any(group != self._hash for group in members.lossy_peers.groups)
        if self.yields:
            self._overloaded = another_is_named and clean_s >= RECOVERED_S
            # Only one node may yield at a time. If two have begun at once, the one whose name sorts first continues.
            if (
                self._overloaded
                or clean_s >= self._hold.seconds
                or any(name < self._node for name in members.lossy)
            ):
                self._stop(now)
            return
        self._overloaded &= clean_s < HOLD_S or self._hold.ended_recently(now)
        if len(impaired) < len(paths) or sum(path is PathQuality.LOSSY for path in paths.values()) < 2:
            return
        # Heavy loss must last for CONFIRM_S. The measurement is noisy, so a brief drop does not restart that wait.
        if now - self._heavy_at > 2 * CONFIRM_S:
            self._due = now + CONFIRM_S
        self._heavy_at = now
        confirmed = gateway_lossy and self._hash in members.lossy_peers.groups and not another_is_named
        if now >= self._due and confirmed and not self._overloaded and now - self._other_yielded_at >= TURN_S:
            self._due = now + CONFIRM_S
            if can_move():
                self._hold.record_fault(now)
                self.yields = True

    def _stop(self, now: float) -> None:
        self.yields = False
        self._hold.record_end(now)

    def _name_peer(self, paths: Mapping[str, PathQuality], impaired: list[str]) -> None:
        """Update `lossy_peer`.

        A member is named once its loss is heavy, and for as long as only its path is impaired.
        """
        named = self.lossy_peer
        self.lossy_peer = None
        if len(paths) > len(impaired) == 1:
            peer = _name_hash(impaired[0])
            if peer == named or paths[impaired[0]] is PathQuality.LOSSY:
                self.lossy_peer = peer


def _name_hash(node: str) -> int:
    return crc32(node.encode())
