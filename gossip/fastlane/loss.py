"""Measures the packet loss between this node and a watched member, for /status. No verdict depends on it."""

from collections import deque
from itertools import groupby
from typing import Final

from gossip.fastlane.probes import LIFETIME_S

WINDOW_S: Final = 30.0
"""With a higher value, loss is reported for longer after it has ended. A lower one misses a low rate of loss."""
_OUTAGE: Final = 8
"""So many lost pings in a row are an outage, and do not count."""
_LEAST_GAPS: Final = 5
"""Fewer separate losses are no lasting fault."""
_LEAST_PERCENT: Final = 5


class PacketLoss:
    """The signed pings to one member. A late answer counts, so a stall is no loss. Times are monotonic seconds."""

    __slots__ = ("_sent", "_unanswered")

    def __init__(self) -> None:
        self._sent: deque[tuple[float, int]] = deque()
        self._unanswered: set[int] = set()

    def sent(self, sequence: int, now: float) -> None:
        """A ping has gone out."""
        self._sent.append((now, sequence))
        self._unanswered.add(sequence)
        while self._sent[0][0] < now - WINDOW_S:
            self._unanswered.discard(self._sent.popleft()[1])

    def answered(self, sequence: int) -> None:
        """The member has answered a ping."""
        self._unanswered.discard(sequence)

    def percent(self, now: float) -> int:
        """The share of the recent pings that were lost in either direction. It is 0 unless that shows a fault."""
        lost = [each in self._unanswered for at, each in self._sent if LIFETIME_S <= now - at <= WINDOW_S]
        gaps = [length for _, run in groupby(lost) if 0 < (length := sum(run)) < _OUTAGE]
        percent = 100 * sum(gaps) // len(lost) if len(gaps) >= _LEAST_GAPS else 0
        return percent if percent >= _LEAST_PERCENT else 0
