"""ICMP echoes as heartbeats. A member's kernel answers them, so they wake no process there, and pass through a stall.

An echo is not signed. So a missed one only starts the signed probes, and an answered one only delays a verdict.
"""

from typing import Final

NONCE_BYTES: Final = 8
_LOSS_WEIGHT: Final = 3
"""A lost echo adds this to the score, and an answered one takes 1 off. So the score rises if over a quarter are lost."""
_FILTERED_SCORE: Final = 10 * _LOSS_WEIGHT
"""A margin. Ten lost echoes in a row reach it, but 5 % of packet loss hardly ever does."""
_PAUSE_S: Final = 60.0
"""A margin: how long a member gets no echoes then. They would fill a firewall's log, or use up its rate limit."""
_GAP_WEIGHT: Final = 30
"""Each gap in the answers to signed heartbeats adds this to a second score, and every other pace takes 1 off."""
_LOSSY_SCORE: Final = _GAP_WEIGHT + 1
"""Two gaps in a short time reach it. Packet loss then explains the lost echoes, but a single stall does not."""
_MOST_GAP_SCORE: Final = 10 * _GAP_WEIGHT
"""With a higher value, packet loss that has ended hides a filter for longer."""


class Echoes:
    """The echoes to one watched member. Times are monotonic seconds."""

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
        """Consecutive paces without a reply."""
        self.works = False
        """Whether an echo was answered, and no filter has shown since. Otherwise a miss means nothing."""
        self.filtered = False
        """Whether echoes get lost although signed heartbeats are answered."""
        self._score = 1
        self._gap_score = 0
        self._in_gap = False
        self._paused_until = float("-inf")

    @property
    def reliable(self) -> bool:
        """Whether an echo may replace a signed heartbeat."""
        return not self._score

    def send(self, nonce: bytes, now: float) -> bool:
        """Whether to send an echo now."""
        self.pending, self.answered = nonce if now >= self._paused_until else b"", False
        return bool(self.pending)

    def receive(self, nonce: bytes) -> bool:
        """Whether this reply answers the latest echo."""
        if not self.pending or nonce != self.pending:
            return False
        self.pending, self.misses = b"", 0
        self.answered = self.works = True
        self._score = max(0, self._score - 1)
        self.filtered &= bool(self._score)
        return True

    def count(self, now: float, *, signed_answered: bool) -> None:
        """A pace is over. A silence of both kinds counts as one loss, because it shows no filter."""
        # While echoes are reliable, most paces have no signed heartbeat.
        was_in_gap, self._in_gap = self._in_gap, not (signed_answered or self.reliable)
        change = _GAP_WEIGHT if self._in_gap and not was_in_gap else -1
        self._gap_score = min(max(0, self._gap_score + change), _MOST_GAP_SCORE)
        if self.pending:
            self._missed(now, signed_answered=signed_answered)
        self.filtered &= self._gap_score < _LOSSY_SCORE

    def _missed(self, now: float, *, signed_answered: bool) -> None:
        self.misses += 1
        if self.misses == 1 or signed_answered:
            self._score += _LOSS_WEIGHT
        if self._score >= _FILTERED_SCORE:
            self._paused_until, self._score, self.misses = now + _PAUSE_S, _LOSS_WEIGHT, 0
            self.works, self.filtered = False, True
