"""Which members have only just booted, so that their endpoints may be stale or out of reach. Sans-IO."""

from __future__ import annotations

import math
from typing import Final

from gossip.member import MemberView
from gossip.meta import Meta

STALE_S: Final = 5.0
"""A margin. After a quick reboot, kube-proxy used the node's former Pods until 1.3 s after its speaker had joined."""


class BootedMembers:
    """A member counts while it waits for the Pod network, which it limits itself, and for STALE_S afterwards."""

    def __init__(self) -> None:
        self._until: dict[str, float] = {}

    def see(self, view: MemberView, now: float) -> None:
        """Take note of what a member says."""
        meta = Meta.decode(view.meta) if view.state.present else None
        if meta is not None and meta.waiting:
            self._until[view.name] = math.inf
        elif view.name in self._until:
            self._until[view.name] = min(self._until[view.name], now + STALE_S)

    def names(self, now: float) -> frozenset[str]:
        """The members that count now."""
        self._until = {name: until for name, until in self._until.items() if until > now}
        return frozenset(self._until)

    def next_deadline(self) -> float | None:
        """When `names` changes by itself."""
        return min(filter(math.isfinite, self._until.values()), default=None)
