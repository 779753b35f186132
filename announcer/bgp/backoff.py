"""The delays between a BGP session's connection attempts. Sans-IO."""

from typing import Final

RETRY_S: Final = (0.5, 0.5, 1.0, 1.0, 2.0, 2.0, 2.0, 4.0, 8.0, 15.0)
"""The delays before successive connection attempts. After the last one, `record_failure` uses its `longest_s`.

The first delays are short, because a restarting router is back within ten seconds.
"""
BUSY_ATTEMPTS: Final = 6
"""How many attempts may fail before it is reported that the peer closes connections without giving a reason."""
BUSY_S: Final = 7.0
"""How long a peer may keep closing new connections before that is reported. GoBGP does so for 5 s after a session."""
QUICK_RETRY_S: Final = 1.0
QUICK_FOR_S: Final = 60.0
"""How long to retry every QUICK_RETRY_S, without backoff, if the peer accepts connections and closes them at once.

FRR treats a restarted dynamic neighbour that way until it drops its stale routes. From then on, each delay is an
outage.
"""


class Backoff:
    """Computes the delay before each connection attempt, from the failures since the last stable session."""

    def __init__(self) -> None:
        self._failures = 0
        self._rejected_at: float | None = None
        self.rejected_s = 0.0
        """For how many seconds the peer has kept closing new connections before sending its OPEN."""

    def reset(self) -> None:
        """Begin again with the shortest delay."""
        self._failures = 0

    def record_success(self) -> None:
        """Record that a session is established."""
        self._rejected_at = None
        self.rejected_s = 0.0

    def record_failure(self, now: float, longest_s: float, *, rejected: bool) -> float:
        """Count a failed attempt, and return the seconds until the next one.

        `rejected`: the peer closed the connection before its OPEN.
        """
        pause = min(longest_s, RETRY_S[self._failures]) if self._failures < len(RETRY_S) else longest_s
        if rejected:
            if self._rejected_at is None:
                self._rejected_at = now
            self.rejected_s = now - self._rejected_at
            if pause >= QUICK_RETRY_S and self.rejected_s < QUICK_FOR_S:
                return QUICK_RETRY_S
        self._failures += 1
        return pause

    def lasts(self, now: float) -> bool:
        """Whether attempts have failed for longer than a peer needs to clean up the previous session."""
        busy_for_s = 0.0 if self._rejected_at is None else now - self._rejected_at
        return self._failures >= BUSY_ATTEMPTS or busy_for_s >= BUSY_S
