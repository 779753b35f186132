"""ICMP echoes as heartbeats. The member's kernel answers them without waking its process, even during a stall.

An echo is not signed. So missed ones lead to an accusation only if the signed probes fail too, and an answered one
only delays an accusation.
"""

from typing import Final

NONCE_BYTES: Final = 8
_LOSS_WEIGHT: Final = 3
"""What a lost ICMP echo adds to the score that detects a firewall's ICMP filter.

An answered echo subtracts 1, so the score rises if more than a quarter of the echoes are lost.
"""
_FILTERED_SCORE: Final = 10 * _LOSS_WEIGHT
"""The loss score at which a firewall is assumed to drop ICMP echoes. It has a margin: ten consecutive lost echoes reach
it, but 5 % of packet loss hardly ever does.
"""
_PAUSE_S: Final = 60.0
"""How long no ICMP echoes are sent to a member that seems to filter them.

They would fill a firewall's log, or use up its rate limit.
"""
_GAP_WEIGHT: Final = 30
"""Each run of unanswered signed heartbeats adds this to the gap score, which detects general packet loss. Any other
heartbeat interval subtracts 1.
"""
_LOSSY_SCORE: Final = _GAP_WEIGHT + 1
"""The value of `Echoes._gap_score` from which lost ICMP echoes are blamed on packet loss instead of a firewall.

That score rises with each run of unanswered signed pings. Two runs in a short time reach this value. A single run, as
when the member's process stalls, does not.
"""
_MOST_GAP_SCORE: Final = 10 * _GAP_WEIGHT
"""The cap on `Echoes._gap_score`, which measures general packet loss.

No ICMP filter is reported while that score is high, so a higher cap would delay the report after the loss ends.
"""


class Echoes:
    """Tracks the ICMP echoes to one monitored member, and detects filtering. Times are monotonic seconds."""

    __slots__ = (
        "_gap_score",
        "_in_gap",
        "_paused_until",
        "_score",
        "answered",
        "filtered",
        "misses",
        "pending",
        "works",
    )

    def __init__(self) -> None:
        self.pending = b""
        """The nonce of the latest echo, until that is answered."""
        self.answered = False
        """Whether the latest echo was answered."""
        self.misses = 0
        """Consecutive heartbeat intervals without an echo reply."""
        self.works = False
        """Whether the member has answered an ICMP echo, and no ICMP filter was detected since.

        While it is false, a lost echo is no evidence that the member has failed.
        """
        self.filtered = False
        """Whether echoes get lost although signed heartbeats are answered."""
        self._score = 1
        self._gap_score = 0
        self._in_gap = False
        self._paused_until = float("-inf")

    @property
    def reliable(self) -> bool:
        """Whether recent ICMP echoes were answered reliably enough to serve as heartbeats in place of signed pings."""
        return not self._score

    def send(self, nonce: bytes, now: float) -> bool:
        """Record a new echo and return True, or return False while echoes are paused because of a filter."""
        self.pending = nonce if now >= self._paused_until else b""
        self.answered = False
        return bool(self.pending)

    def receive(self, nonce: bytes) -> bool:
        """Record an echo reply, and return whether it matches the latest echo."""
        if not self.pending or nonce != self.pending:
            return False
        self.pending = b""
        self.misses = 0
        self.answered = True
        self.works = True
        self._score = max(0, self._score - 1)
        self.filtered &= bool(self._score)
        return True

    def count(self, now: float, *, signed_answered: bool) -> None:
        """At the end of a heartbeat interval, update the scores that tell an ICMP filter from general packet loss.

        `signed_answered`: the member answered a signed ping. While it answers neither pings nor echoes, only the first
        lost echo is scored as a sign of a filter, because an ICMP filter would let the pings through.
        """
        # While echoes are reliable, most intervals have no signed ping, so a missing ack is no sign of loss.
        was_in_gap = self._in_gap
        self._in_gap = not (signed_answered or self.reliable)
        change = _GAP_WEIGHT if self._in_gap and not was_in_gap else -1
        self._gap_score = min(max(0, self._gap_score + change), _MOST_GAP_SCORE)
        if self.pending:
            self._record_miss(now, signed_answered=signed_answered)
        self.filtered &= self._gap_score < _LOSSY_SCORE

    def _record_miss(self, now: float, *, signed_answered: bool) -> None:
        self.misses += 1
        if self.misses == 1 or signed_answered:
            self._score += _LOSS_WEIGHT
        if self._score >= _FILTERED_SCORE:
            self._paused_until = now + _PAUSE_S
            self._score = _LOSS_WEIGHT
            self.misses = 0
            self.works = False
            self.filtered = True
