"""Measures packet loss to a default gateway, from the ARP or NDP probes that are sent to it anyway. Sans-IO.

The gateway is probed whenever a member misses a heartbeat. So a link that loses packets provides many samples.
"""

from collections import deque
from enum import Enum, auto
from typing import Final

WINDOW_S: Final = 30.0
"""The period over which loss is measured. It equals that for heartbeats, in gossip/fastlane/loss.py."""
_REPLIES: Final = 20
"""How many of the latest replies are evaluated. The number is small, so that a change shows within seconds."""
_LONGEST_GAP: Final = 2
"""The most consecutive lost probes that are counted, so that an outage of the router does not look like loss."""
_LEAST_LOST: Final = 2 * _LONGEST_GAP
_LOSSY_SHARE: Final = 0.2
_LEAST_REPLIES: Final = 10
_CLEAN_SHARE: Final = 0.03


class GatewayPath(Enum):
    """How well a gateway answers."""

    UNKNOWN = auto()
    """There is no gateway, it has hardly answered, or the loss is too light to tell."""
    CLEAN = auto()
    LOSSY = auto()


class GatewayLoss:
    """Estimates the loss to one gateway by comparing the numbers of probes and replies. Times are monotonic seconds.

    An ARP or NDP reply does not say which probe it answers. So a late reply makes up for a probe that seemed lost.
    """

    __slots__ = ("_probes", "_replies")

    def __init__(self) -> None:
        self._probes = 0
        self._replies: deque[tuple[float, int]] = deque(maxlen=_REPLIES)
        """Each reply's time, and the number of probes since the reply before it."""

    def record_sent(self) -> None:
        """Record a probe."""
        self._probes += 1

    def record_answer(self, now: float) -> None:
        """Record a reply."""
        self._replies.append((now, min(self._probes, _LONGEST_GAP + 1)))
        self._probes = 0

    def path(self, now: float) -> GatewayPath:
        """Classify the path by the recent replies. Probes since the last reply do not count yet."""
        probes = [count for at, count in self._replies if now - at <= WINDOW_S]
        sent = sum(probes)
        lost = sent - len(probes)
        if lost >= max(_LEAST_LOST, _LOSSY_SHARE * sent):
            return GatewayPath.LOSSY
        if len(probes) >= _LEAST_REPLIES and lost <= _CLEAN_SHARE * sent:
            return GatewayPath.CLEAN
        return GatewayPath.UNKNOWN
