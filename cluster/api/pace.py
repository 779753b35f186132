"""Rate limits: a token bucket, and the pace of a client after a 429. Pure: the caller passes the time."""

import math
from dataclasses import dataclass
from typing import Final

from cluster.api.backoff import MAX_RETRY_AFTER_S

FIRST_S: Final = 0.05
LONGEST_S: Final = 5.0
_CLOSER: Final = 0.8


@dataclass(frozen=True, slots=True)
class Rate:
    """A token bucket: `burst` at once, and then `per_s` a second."""

    per_s: float
    burst: int

    def taken(self, full_at: float, now: float) -> float | None:
        """Take one token from a bucket that will be full at `full_at`.

        Returns the new `full_at`, or None if it is empty.
        """
        owed_s = max(0.0, full_at - now)
        return now + owed_s + 1 / self.per_s if owed_s * self.per_s <= self.burst - 1 + 1e-6 else None

    def wait_s(self, full_at: float, now: float) -> float:
        """Return the seconds until a bucket that will be full at `full_at` has a token."""
        return max(0.0, full_at - now - (self.burst - 1) / self.per_s)


class RequestThrottle:
    """An adaptive minimum interval between the API requests of one client.

    Independent retries by each caller would not reduce the load. So all requests share this interval, which grows
    after each 429 and shrinks after each success. Without a 429, no request is delayed.
    """

    def __init__(self) -> None:
        self.postponed_s = 0.0
        """The sum of all pauses that the server has asked for. A waiting request adds each new one to its wait."""
        self._apart_s = 0.0
        self._next = -math.inf
        self._paused_until = -math.inf
        self._slowed_at = -math.inf

    def reserve(self, now: float) -> float:
        """Reserve the next send time for a request, and return the seconds until then."""
        at = max(now, self._next)
        self._next = at + self._apart_s
        return at - now

    def slow_down(self, sent_at: float, now: float, retry_after_s: float) -> None:
        """Double the request interval after a 429. Requests that were in flight together double it only once."""
        if sent_at >= self._slowed_at:
            self._apart_s = min(LONGEST_S, max(FIRST_S, 2 * self._apart_s))
            self._slowed_at = now
        paused_until = max(self._paused_until, now + min(retry_after_s, MAX_RETRY_AFTER_S))
        pause_s = paused_until - max(self._paused_until, now)
        self._paused_until = paused_until
        self.postponed_s += pause_s
        self._next = max(self._next + pause_s, paused_until)

    def speed_up(self) -> None:
        """Shorten the request interval after a successful response."""
        self._apart_s *= _CLOSER
        if self._apart_s < FIRST_S / 2:
            self._apart_s = 0.0
