"""Rate-limits a client after the API server has responded with 429. Pure: the caller passes the time.

Independent retries by each caller would not reduce the load. So all requests share one minimum interval, which grows
after each 429 and shrinks after each success. Without a 429, no request is delayed.
"""

from __future__ import annotations

import math
from typing import Final

from cluster.api.backoff import MAX_RETRY_AFTER_S

FIRST_S: Final = 0.05
LONGEST_S: Final = 5.0
_CLOSER: Final = 0.8


class RequestThrottle:
    """An adaptive minimum interval between the API requests of one client."""

    def __init__(self) -> None:
        self._apart_s = 0.0
        self._next = -math.inf
        self._slowed_at = -math.inf

    def reserve(self, now: float) -> float:
        """Reserve the next send time for a request, and return the seconds until then."""
        at = max(now, self._next)
        self._next = at + self._apart_s
        return at - now

    def refused(self, sent_at: float, now: float, retry_after_s: float) -> None:
        """Double the request interval after a 429. Requests that were in flight together double it only once."""
        if sent_at >= self._slowed_at:
            self._apart_s = min(LONGEST_S, max(FIRST_S, 2 * self._apart_s))
            self._slowed_at = now
        self._next = max(self._next, now + min(retry_after_s, MAX_RETRY_AFTER_S))

    def answered(self) -> None:
        """Shorten the request interval after a successful response."""
        self._apart_s *= _CLOSER
        if self._apart_s < FIRST_S / 2:
            self._apart_s = 0.0
