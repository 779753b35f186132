"""Rate limits for unauthenticated clients, per address and in total. Pure: the caller passes the time."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Rate:
    """A token bucket: `burst` at once, and then `per_s` a second."""

    per_s: float
    burst: int

    def taken(self, full_at: float, now: float) -> float | None:
        """Take one token from a bucket that will be full at `full_at`. Returns the new `full_at`, or None if it is empty."""
        owed_s = max(0.0, full_at - now)
        return now + owed_s + 1 / self.per_s if owed_s * self.per_s <= self.burst - 1 + 1e-6 else None


class RateLimit:
    """A token bucket per client plus a global one, so that a single client cannot use up the global rate.

    Only recently admitted clients are stored, so the rates also bound the memory.
    """

    def __init__(self, *, each: Rate, total: Rate) -> None:
        self._each, self._total = each, total
        self._clients: dict[str, float] = {}
        self._full_at = -math.inf

    def admit(self, client: str, now: float, *, known: bool = False) -> bool:
        """Return whether the rate limits admit `client` now, and if so, take a token from the buckets.

        `known` means that the client was recently authorized, which exempts it from the limit shared by all clients.
        """
        own = self._each.taken(self._clients.get(client, now), now)
        total = self._full_at if known else self._total.taken(self._full_at, now)
        if own is None or total is None:
            return False
        self._clients = {other: at for other, at in self._clients.items() if at > now} | {client: own}
        self._full_at = total
        return True
