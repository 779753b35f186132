"""The responder's watchdog timer: it may answer only while the speaker renews this lease. Sans-IO."""

from math import inf


class Lease:
    """A watchdog timer: the responder withdraws all addresses unless the speaker keeps renewing it.

    Times are monotonic seconds.
    """

    def __init__(self, duration_s: float) -> None:
        self.epoch = 0
        """How often the lease has expired. Renewals and table changes from an earlier epoch are ignored."""
        self.ends = inf
        """When the lease expires, or `inf` while it is not running."""
        self._duration_s = duration_s
        self._renewed = -inf

    def renew(self, sent_at: float, *, start: bool) -> bool:
        """Extend the lease, counting from the time when the speaker sent the renewal.

        Return False if the lease had expired by then, or if it is not running and `start` is false.
        """
        self._renewed = max(self._renewed, sent_at)
        if self.ends == inf:
            if start:
                self.ends = sent_at + self._duration_s
            return start
        if sent_at > self.ends:
            return False
        self.ends = max(self.ends, sent_at + self._duration_s)
        return True

    def speaker_is_alive(self, now: float) -> bool:
        """Whether the speaker sent a renewal within the lease's duration, even if the lease is not running."""
        return now <= self._renewed + self._duration_s

    def next_deadline(self) -> float | None:
        """When the lease expires, or None while it is not running."""
        return None if self.ends == inf else self.ends

    def stop(self) -> None:
        """Stop the watchdog timer without counting an expiry, so that the speaker's pending commands stay valid."""
        self.ends = inf

    def expire(self) -> None:
        """Stop the watchdog timer and increment `epoch`, which invalidates the speaker's pending address changes."""
        self.stop()
        self.epoch += 1
