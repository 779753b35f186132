"""Counts all rejected data from peers, and reports it with a rate limit."""

from collections import OrderedDict
from typing import Final

from gossip.counters import Counters
from gossip.errors import RejectReason
from gossip.outputs import Output, PeerRejected
from gossip.wire.address import Endpoint

_PERIOD_S: Final = 1.0
"""Each combination of source and reason is reported at most once in this period."""

_MAX_SOURCES: Final = 256
"""The maximum number of tracked sources. It is bounded because UDP source addresses can be spoofed."""

_MAX_BURST: Final = 32
"""The maximum number of `PeerRejected` events within _PERIOD_S, over all sources."""

_DETAIL_MAX: Final = 200
"""The maximum length of a rejection's detail text, which may quote the peer's data."""


class Rejections:
    """Counts the packets and streams that this node rejects, and emits rate-limited `PeerRejected` events for them."""

    def __init__(self, counters: Counters, outputs: list[Output]) -> None:
        self._counters = counters
        self._outputs = outputs
        self._reported: OrderedDict[tuple[str, RejectReason], tuple[float, int]] = OrderedDict()
        self._period_end = 0.0
        self._burst = 0

    def __len__(self) -> int:
        return len(self._reported)

    def reject(self, source: Endpoint, reason: RejectReason, detail: str, now: float) -> None:
        """Count a rejection, and emit `PeerRejected` unless a rate limit applies."""
        self._counters.rejected[reason] += 1
        if now >= self._period_end:
            self._period_end = now + _PERIOD_S
            self._burst = 0
        key = (source.host, reason)
        last, suppressed = self._reported.get(key, (None, 0))
        if (last is not None and now - last < _PERIOD_S) or self._burst >= _MAX_BURST:
            if last is not None:
                self._reported[key] = (last, suppressed + 1)
            return
        self._burst += 1
        self._reported[key] = (now, 0)
        self._reported.move_to_end(key)
        if len(self._reported) > _MAX_SOURCES:
            self._reported.popitem(last=False)
        self._outputs.append(PeerRejected(source, reason, detail[:_DETAIL_MAX], suppressed))
