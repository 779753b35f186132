"""Rate limits for unauthenticated clients, per address and in total. Pure: the caller passes the time."""

import math

from cluster.api.pace import Rate


class RateLimit:
    """A token bucket per client plus a global one, so that a single client cannot use up the global rate.

    Only recently admitted clients are stored, so the rates also bound the memory.
    """

    def __init__(self, *, each: Rate, total: Rate) -> None:
        self._each = each
        self._total = total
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
