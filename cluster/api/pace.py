"""How fast one client may ask an API server that says it is asked too much (429). Pure: time is handed in.

Each caller that waits and tries again by itself would leave the server with as many requests as before. So all of them
take turns, further apart after each refusal and closer after each answer. A server that never refuses sees no turns.
"""

from __future__ import annotations

import math
from typing import Final

from cluster.api.backoff import MAX_RETRY_AFTER_S

FIRST_S: Final = 0.05
LONGEST_S: Final = 5.0
_CLOSER: Final = 0.8


class Pace:
    """The turns of one client."""

    def __init__(self) -> None:
        self._apart_s = 0.0
        self._next = -math.inf
        self._slowed_at = -math.inf

    def turn(self, now: float) -> float:
        """Take the next turn: how many seconds it is away."""
        at = max(now, self._next)
        self._next = at + self._apart_s
        return at - now

    def refused(self, sent_at: float, now: float, retry_after_s: float) -> None:
        """A request of `sent_at` was one too many. Those that were under way together count once."""
        if sent_at >= self._slowed_at:
            self._apart_s = min(LONGEST_S, max(FIRST_S, 2 * self._apart_s))
            self._slowed_at = now
        self._next = max(self._next, now + min(retry_after_s, MAX_RETRY_AFTER_S))

    def answered(self) -> None:
        """The server took a request."""
        self._apart_s *= _CLOSER
        if self._apart_s < FIRST_S / 2:
            self._apart_s = 0.0
