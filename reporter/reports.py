"""Tracks a node that this replica has declared dead, until it returns or Kubernetes sets it NotReady. Pure."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from reporter.status import Ending, Spared

PAUSE_S: Final = 1.0, 60.0
"""The initial and maximum backoff before the reporter marks a Pod as not ready again, after that was undone.

A kubelet that still reaches the API server undoes the change each time, so the two would otherwise keep overwriting
each other.
"""


@dataclass(slots=True)
class NodeReport:
    """The record of one node failure, and of the Pods that were marked as not ready for it.

    Times are monotonic seconds. `boot` is the node's last known boot ID, and `marked` has the Pods' UIDs.
    """

    node: str
    at: float
    boot: str
    spared: Mapping[Spared, int]
    marked: set[str] = field(default_factory=set)
    inherited: set[str] = field(default_factory=set)
    """The UIDs of the Pods that were already marked as not ready when this replica detected the node's failure.

    If a reporter makes one of them ready again, that is no evidence that the node is alive: the write may have been
    sent before the failure.
    """
    first_mark_at: float | None = None
    last_mark_at: float | None = None
    """When a Pod of this node was last marked as not ready. None once the number of such Pods has been logged."""
    overruled_at: float | None = None
    """When the other reporter replica was seen to dispute this node's death, or None.

    From then on, this replica marks no more of the node's Pods as not ready.
    """
    ending: Ending | None = None
    ended_at: float | None = None
    _pauses: dict[str, tuple[float, float]] = field(default_factory=dict)

    def mark_seen(self, uid: str, now: float) -> None:
        """Record that either reporter replica has marked a Pod as not ready."""
        self.marked.add(uid)
        self.inherited.discard(uid)
        self.last_mark_at = now
        if self.first_mark_at is None:
            self.first_mark_at = now

    def mark_removed(self, uid: str, now: float, *, by_reporter: bool) -> None:
        """Record that the kubelet or a replica has made a Pod ready again, and back off before marking it again."""
        if by_reporter and uid not in self.inherited:
            self.overrule(now)
        first_s, longest_s = PAUSE_S
        pause_s = min(longest_s, 2 * self._pauses[uid][0]) if uid in self._pauses else first_s
        self._pauses[uid] = pause_s, now + pause_s

    def overrule(self, now: float) -> None:
        """Stop marking this node's Pods, because the other replica has evidence that the node is alive."""
        if self.overruled_at is None:
            self.overruled_at = now

    def may_mark(self, uid: str, now: float) -> bool:
        """Whether a Pod may be marked as not ready now. False during the backoff after it was last made ready again."""
        return now >= self._pauses.get(uid, (0.0, -math.inf))[1]
