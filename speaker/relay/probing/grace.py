"""The grace period, during which an unreachable node's open connections are not reset. Pure.

If a node is cut off every few seconds, its grace period hardly ever ends, and stale connections wait longer for their
reset. See docs/decisions/078-resets.md#the-grace-period.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

DETECTION_S: Final = 0.5
"""About this much of --connection-grace-period has already passed when a node is found unreachable."""
RETURN_S: Final = 2.0
"""The grace period ends this long after a returning node passes a relay probe, so that all nodes can verify it too.

With a lower value, it may end while another node cannot yet relay to the returning one.
"""
LAST_MISSES: Final = 4
"""The number of rapid pings that must fail at the end of a grace period.

With fewer, packet loss would hide a node that has just returned.
"""
LAST_PINGS_S: Final = 0.5
"""The time limit for the rapid pings that confirm, at the end of a grace period, that a node is still down.

If they take longer, this process has stalled and the node may have returned meanwhile, so they start over.
"""


@dataclass(slots=True)
class NodeGrace:
    """The grace period of one unreachable address of a node. Times are monotonic seconds."""

    until: float
    """When the grace period runs out, and the final pings begin that confirm the node is still unreachable."""
    awaited: bool
    """Whether the node may have open connections and may return. False if it never answered, or has shut down."""
    overdue: bool = False
    """Whether the grace period ran out while the local node reached no majority, and so may itself be isolated."""
    last_pings_at: float = -math.inf
    last_misses: int = 0

    def answered(self, now: float) -> None:
        """Extend the grace period when the node answers a ping again, so that it has time to pass a relay probe."""
        self.until, self.overdue = max(self.until, now + RETURN_S), False

    def proven(self, now: float) -> None:
        """Shorten the grace period to at most RETURN_S from now, because the node has passed a relay probe."""
        self.until = min(self.until, now + RETURN_S)

    def count_last_miss(self, now: float) -> bool:
        """Count a miss among the rapid pings that confirm, at the end of the grace period, that the node is down.

        Return True if this call starts or restarts that series of pings.
        """
        begins = now > self.last_pings_at + LAST_PINGS_S
        if begins:
            self.last_pings_at = now
        self.last_misses = 0 if begins else self.last_misses + 1
        return begins
