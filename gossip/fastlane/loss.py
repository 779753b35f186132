"""Measures the packet loss and the round-trip time to a monitored member. Failure detection does not depend on them."""

from collections import deque
from collections.abc import Sequence
from itertools import groupby
from typing import Final

from gossip.diagnostics import PathQuality
from gossip.fastlane.probes import LIFETIME_S

WINDOW_S: Final = 30.0
"""The period over which loss is measured.

A longer one reports past loss for longer, and a shorter one misses low rates.
"""
ROUND_TRIP_S: Final = 10.0
"""The period over which the round-trip time is measured."""
_OUTAGE: Final = 8
"""A run of this many lost pings is treated as an outage, and left out of the reported packet loss.

Heavy loss causes long runs by chance. So under heavy loss, this number is multiplied by the median run's length.
"""
_SCATTERED: Final = 2
"""For _OUTAGE, loss is heavy if typically at most this many pings in a row are answered. Outages leave longer runs."""
_LEAST_GAPS: Final = 5
"""Packet loss is reported only after this many separate runs of lost pings."""
_LEAST_PERCENT: Final = 5

_SETTLE_S: Final = 0.5
"""`quality` ignores pings that are younger than this, because their acks may still be on the way."""
_PERIODS: Final = 3
_PERIOD_S: Final = 2.0
_LASTING_SHARE: Final = 0.2
"""Loss counts as lasting if more than this share of pings was lost in each of the last _PERIODS periods."""
_CLEAN_SHARE: Final = 0.1
_HEAVY_PERCENT: Final = 33
"""The percentage of unanswered pings above which loss is heavy. It equals nearly 20 % loss in each direction."""
_LEAST_ACKS: Final = 10
"""`quality` looks back until it has found this many acks. Without enough acks, heavy loss looks like an outage."""
_PROMPT_S: Final = 0.05
"""A path counts as lossy only if a recent ack was this fast. If all are slower, the cause is probably a full queue."""


class PacketLoss:
    """Measures the loss and the round-trip time of signed pings to one member. Times are monotonic seconds.

    A ping counts as answered even if its ack is late, so that a stalled process is not reported as packet loss.
    """

    __slots__ = ("_acked_at", "_sent")

    def __init__(self) -> None:
        self._sent: deque[tuple[float, int]] = deque()
        self._acked_at: dict[int, float | None] = {}

    def record_sent(self, sequence: int, now: float) -> None:
        """Record that a ping was sent, and drop those older than the measurement window."""
        self._sent.append((now, sequence))
        self._acked_at[sequence] = None
        while self._sent[0][0] < now - WINDOW_S:
            del self._acked_at[self._sent.popleft()[1]]

    def record_answer(self, sequence: int, now: float) -> None:
        """Record the ack to a ping."""
        if sequence in self._acked_at:
            self._acked_at[sequence] = now

    def is_stale(self, now: float) -> bool:
        """Whether no ping was sent within the measurement window."""
        return not self._sent or self._sent[-1][0] < now - WINDOW_S

    def percent(self, now: float) -> int:
        """Return the percentage of recent pings that got no ack, or 0 if the loss is too rare to report."""
        lost = [self._acked_at[each] is None for at, each in self._sent if LIFETIME_S <= now - at <= WINDOW_S]
        return _percent(lost)

    def quality(self, now: float, *, echoes_lost: bool) -> PathQuality:
        """Classify the path by the pings of the last seconds. `echoes_lost` is true if ICMP echoes get lost too."""
        periods: list[list[bool]] = [[] for _ in range(_PERIODS)]
        lost: list[bool] = []
        prompt: list[bool] = []
        for at, each in reversed(self._sent):
            period = int((now - _SETTLE_S - at) // _PERIOD_S)
            acked_at = self._acked_at[each]
            if period < 0:
                continue
            if period < _PERIODS:
                periods[period].append(acked_at is None)
            elif len(prompt) >= _LEAST_ACKS:
                break
            lost.append(acked_at is None)
            if acked_at is not None:
                prompt.append(acked_at - at <= _PROMPT_S)
        if sum(map(sum, periods)) <= _CLEAN_SHARE * sum(map(len, periods)):
            return PathQuality.CLEAN
        lasting = all(sum(each) > _LASTING_SHARE * len(each) for each in periods)
        if echoes_lost and lasting and any(prompt[:_LEAST_ACKS]) and _percent(lost) > _HEAVY_PERCENT:
            return PathQuality.LOSSY
        return PathQuality.IMPAIRED

    def round_trip_s(self, now: float) -> float | None:
        """Return the recent round-trip time, or None if fewer than half of the last ROUND_TRIP_S seconds had an ack.

        It is the median of each second's fastest ack. So the many late acks at the end of a stall count only once.
        """
        fastest: dict[int, float] = {}
        for at, each in self._sent:
            if (acked_at := self._acked_at[each]) is not None and 0 <= now - acked_at < ROUND_TRIP_S:
                second = int(now - acked_at)
                fastest[second] = min(acked_at - at, fastest.get(second, WINDOW_S))
        return _median(list(fastest.values())) if 2 * len(fastest) >= ROUND_TRIP_S else None


def _percent(lost: Sequence[bool]) -> int:
    """Return the percentage of lost pings in a series, without its outages. 0 if the loss is too rare to report."""
    runs = [(is_gap, len(list(run))) for is_gap, run in groupby(lost)]
    gaps = [length for is_gap, length in runs if is_gap]
    answered = [length for is_gap, length in runs if not is_gap]
    if len(gaps) < _LEAST_GAPS:
        return 0
    outage = _OUTAGE * (_median(gaps) if _median(answered) <= _SCATTERED else 1)
    gaps = [length for length in gaps if length < outage]
    percent = 100 * sum(gaps) // (sum(gaps) + sum(answered))
    return percent if len(gaps) >= _LEAST_GAPS and percent >= _LEAST_PERCENT else 0


def _median(values: Sequence[float]) -> float:
    return sorted(values)[(len(values) - 1) // 2]
