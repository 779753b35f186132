"""Retry delays: exponential with full jitter, capped, reset by success. Pure: no clock, no sleep.

Full jitter (a uniform draw between zero and the exponential ceiling) spreads a hundred speakers that lost the
same API server over the whole interval.
"""

import random
from typing import Final

MAX_RETRY_AFTER_S: Final = 60.0
"""The upper limit for a server's Retry-After header.

With a higher value, one response can keep a process from using the API for longer.
"""
SPREAD: Final = 10
"""The longest random delay from `Backoff.spread`, as a multiple of the initial backoff: 10 * 0.5 s by default."""


class Backoff:
    """Retry delays in seconds: the n-th after a reset is uniform in [0, min(cap_s, first_s * 2**n)].

    The method `spread` gives a random delay that staggers expensive requests across clients. `few_clients` limits that
    delay to `first_s`, for processes with too few replicas to overload the server.
    """

    def __init__(
        self, rng: random.Random, *, first_s: float = 0.5, cap_s: float = 30.0, few_clients: bool = False
    ) -> None:
        if not 0 < first_s <= cap_s:
            raise ValueError("backoff: first_s must be positive and at most cap_s")
        self._rng = rng
        self._first_s = first_s
        self._cap_s = cap_s
        self._ceiling_s = first_s
        self._spread_s = first_s if few_clients else SPREAD * first_s

    def next_delay(self, retry_after_s: float = 0.0) -> float:
        """Return the delay before the next attempt in seconds, and double the upper limit for the next call.

        The random delay is added to the server's Retry-After, because all clients get the same Retry-After.
        """
        delay = self._rng.uniform(0.0, self._ceiling_s)
        self._ceiling_s = min(self._cap_s, self._ceiling_s * 2)
        return min(retry_after_s, MAX_RETRY_AFTER_S) + delay

    def spread(self) -> float:
        """Return a random delay in seconds, so that clients do not all send an expensive request at once."""
        return self._rng.uniform(0.0, self._spread_s)

    def reset(self) -> None:
        """Return to the shortest delay after a success."""
        self._ceiling_s = self._first_s
