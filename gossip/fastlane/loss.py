"""Measures the packet loss to a monitored member, for /status. Failure detection does not depend on it."""

from collections import deque
from itertools import groupby
from typing import Final

from gossip.fastlane.probes import LIFETIME_S

WINDOW_S: Final = 30.0
"""The period over which loss is measured. A longer one reports past loss for longer, and a shorter one misses low rates."""
_OUTAGE: Final = 8
"""A run of this many lost pings is treated as an outage, and left out of the reported packet loss."""
_LEAST_GAPS: Final = 5
"""Packet loss is reported only after this many separate runs of lost pings."""
_LEAST_PERCENT: Final = 5


class PacketLoss:
    """Measures the loss of signed pings to one member.

    A ping counts as answered even if its ack is late, so that a stalled process is not reported as packet loss.
    """

    __slots__ = ("_sent", "_unanswered")

    def __init__(self) -> None:
        self._sent: deque[tuple[float, int]] = deque()
        self._unanswered: set[int] = set()

    def sent(self, sequence: int, now: float) -> None:
        """Record that a ping was sent, and drop those older than the measurement window."""
        self._sent.append((now, sequence))
        self._unanswered.add(sequence)
        while self._sent[0][0] < now - WINDOW_S:
            self._unanswered.discard(self._sent.popleft()[1])

    def answered(self, sequence: int) -> None:
        """Record the ack to a ping."""
        self._unanswered.discard(sequence)

    def percent(self, now: float) -> int:
        """Return the percentage of recent pings that got no ack, or 0 if the loss is too rare to report."""
        lost = [each in self._unanswered for at, each in self._sent if LIFETIME_S <= now - at <= WINDOW_S]
        gaps = [length for _, run in groupby(lost) if 0 < (length := sum(run)) < _OUTAGE]
        percent = 100 * sum(gaps) // len(lost) if len(gaps) >= _LEAST_GAPS else 0
        return percent if percent >= _LEAST_PERCENT else 0
