"""Tracks a node that this replica has declared dead, until it returns or Kubernetes sets it NotReady. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from reporter.status import Ending, Spared

PAUSE_S: Final = 1.0, 60.0
"""The first and the longest delay before a Pod that was made ready again is marked as not ready once more.

If its kubelet restored it, the node still reaches the API server.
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
    """The Pods that were marked as not ready before this failure was detected.

    Their restoration may already have been in flight, so it does not contradict the failure.
    """
    first_mark_at: float | None = None
    last_mark_at: float | None = None
    """When a Pod was last marked as not ready. It is reset to None once the summary has been logged."""
    overruled_at: float | None = None
    """When the other replica contradicted this failure declaration. No Pod is marked for it from then on."""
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
        """Whether a Pod may be marked as not ready, because no backoff after an earlier restoration is running."""
        return now >= self._pauses.get(uid, (0.0, -math.inf))[1]
