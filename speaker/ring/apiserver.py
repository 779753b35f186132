"""Decides when a node gives up the API servers' address, because its own API server is not ready. Sans-IO.

A node first advertises in the ring that its server is not ready. It yields the address only to a node that advertises
no such thing, so a fault of all servers moves nothing (docs/decisions/122-api-address.md).
"""

import math
from typing import Final

from speaker.ring.holddown import HoldDown

CONFIRM_S: Final = 2.0
"""How long this node's server must have been ready, or not ready, before that moves the address.

It must exceed the time between the first and the last speaker's notice of a fault that all servers have. That is one
interval of the check, plus the second for which a server repeats the last result of its own check of etcd.
"""
SETTLE_S: Final = 2.0
"""The same for the other servers. With a lower value, the address moves when all servers recover together."""
HOLD_S: Final = 30.0
"""How long a server must be ready before its node takes the address back. It doubles with each relapse."""
LONGEST_HOLD_S: Final = 600.0
"""The limit of that wait. A yield within this time after the end of the last one is a relapse."""


class ApiServerYielding:
    """Decides whether this node `yields` the API servers' address. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.yields = False
        self._ready = True
        self._ready_changed_at = -math.inf
        self._has_taker = False
        self._taker_changed_at = -math.inf
        self._hold = HoldDown(first_s=HOLD_S, longest_s=LONGEST_HOLD_S, relapse_s=LONGEST_HOLD_S)

    def update(self, now: float, *, ready: bool, has_taker: bool, has_owner: bool) -> None:
        """Update `yields`. Call it after each change of the arguments, and a few times a second after that.

        `ready` is the state of this node's server. `has_taker` is whether another node with a ready server can announce
        the address. `has_owner` is whether the election gives the address to any node.
        """
        if ready != self._ready:
            self._ready = ready
            self._ready_changed_at = now
        if has_taker != self._has_taker:
            self._has_taker = has_taker
            self._taker_changed_at = now
        lasted_s = now - self._ready_changed_at
        confirmed = lasted_s >= CONFIRM_S and now - self._taker_changed_at >= SETTLE_S
        if not self.yields:
            if confirmed and has_taker and not ready:
                self._hold.record_fault(now)
                self.yields = True
            return
        is_needed = confirmed and not has_taker
        if not has_owner or (ready and (is_needed or lasted_s >= self._hold.seconds)):
            self.yields = False
            self._hold.record_end(now)
