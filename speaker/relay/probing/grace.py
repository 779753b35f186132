"""The grace period, for which open connections wait for a silent node: docs/decisions/089-one-grace-period.md. Pure.

If a node is cut off every few seconds, its grace period hardly ever ends, and stale connections wait longer for
their reset.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

DETECTION_S: Final = 0.5
"""About this much of --connection-grace-period has passed when a node is found silent."""
RETURN_S: Final = 2.0
"""The period ends this long after the node is proven again, when all other nodes have proven it too.
With a lower value, it may end while another node cannot yet relay to that one."""
LAST_MISSES: Final = 4
"""The period ends with so many quick pings. With fewer, lost packets would hide a node that has just returned."""
LAST_PINGS_S: Final = 0.5
"""They begin again if they take longer, because the node may have returned during a stall of this process."""


@dataclass(slots=True)
class Grace:
    """The period of one address of a node. Times are monotonic seconds."""

    until: float
    """When the last pings begin."""
    awaited: bool
    """The node may have connections, and may return. One that has never answered, or has shut down, is not awaited."""
    overdue: bool = False
    """The time is over, but this node had no majority then. So it may be the one that is cut off."""
    last_pings_at: float = -math.inf
    last_misses: int = 0

    def answered(self, now: float) -> None:
        """The silent node has answered a ping. It gets the time to be proven."""
        self.until, self.overdue = max(self.until, now + RETURN_S), False

    def proven(self, now: float) -> None:
        """The node has answered a proof."""
        self.until = min(self.until, now + RETURN_S)

    def count_last_miss(self, now: float) -> bool:
        """A ping has got no answer, and the time is over. Returns whether the last pings begin now."""
        begins = now > self.last_pings_at + LAST_PINGS_S
        if begins:
            self.last_pings_at = now
        self.last_misses = 0 if begins else self.last_misses + 1
        return begins
