"""Retry delays: exponential with full jitter, capped, reset by success. Pure: no clock, no sleep.

Full jitter (a uniform draw between zero and the exponential ceiling) spreads a hundred speakers that lost the
same API server over the whole interval.
"""

from __future__ import annotations

import random
from typing import Final

MAX_RETRY_AFTER_S: Final = 60.0
"""The longest Retry-After of a server that is heeded.
With a higher value, one answer can keep a process from the API for longer."""
SPREAD: Final = 10
"""`spread` is over this many times the first ceiling: 5 s by default."""


class Backoff:
    """Delays in seconds: the n-th after a reset is uniform in [0, min(cap_s, first_s * 2**n)].

    `few_clients` is for a process with a few replicas, whose lists need not be spread.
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
        """The delay before the next attempt, in seconds; each call doubles the ceiling of the one after.

        It comes on top of the server's Retry-After, which tells all clients the same.
        """
        delay = self._rng.uniform(0.0, self._ceiling_s)
        self._ceiling_s = min(self._cap_s, self._ceiling_s * 2)
        return min(retry_after_s, MAX_RETRY_AFTER_S) + delay

    def spread(self) -> float:
        """A delay in seconds before what is no new attempt, but costs the server much when all clients do it at once."""
        return self._rng.uniform(0.0, self._spread_s)

    def reset(self) -> None:
        """Forget past failures: something good arrived."""
        self._ceiling_s = self._first_s
