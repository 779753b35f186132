"""Updates the metrics for answered ARP and NDP requests in batches, so that replies are not delayed. Sans-IO.

See docs/internals/layer2.md#replies-come-first.
"""

from announcer.layer2.counts import Counts
from announcer.layer2.members import MemberFrames
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.requesters import Requesters
from announcer.layer2.unsigned import UnsignedFrames
from announcer.layer2.wire.frame import DropReason, Said

SETTLE_S = 0.1
"""How long the metrics update for an answered ARP or NDP request may wait, to keep replies fast.

A lower value wakes the process more often. A higher one makes the metrics lag.
"""
_MAX_UNCOUNTED = 256
"""Once this many answered ARP or NDP requests are queued, they are added to the metrics at once."""


class AnsweredRequests:
    """Queues answered ARP and NDP requests, so that updating the metrics does not delay a reply.

    Times are monotonic seconds.
    """

    def __init__(
        self,
        *,
        neighbours: Neighbours,
        counts: Counts,
        members: MemberFrames,
        requesters: Requesters,
        unsigned: UnsignedFrames,
    ) -> None:
        self._wire = neighbours.sender.wire
        self._neighbours = neighbours
        self._counts = counts
        self._members = members
        self._requesters = requesters
        self._unsigned = unsigned
        self.uncounted: list[tuple[int, bytes, bool]] = []
        """The requests that are not in the metrics yet, as (interface index, frame, whether the reply was sent)."""
        self._since = 0.0

    def add(self, interface: int, request: bytes, now: float, *, success: bool) -> bool:
        """Queue an answered request for the metrics. `success` is whether its reply could be sent.

        Returns True if the queue is full, so that the caller must call `count` now.
        """
        if not self.uncounted:
            self._since = now
        self.uncounted.append((interface, request, success))
        return len(self.uncounted) >= _MAX_UNCOUNTED

    def next_deadline(self) -> float | None:
        """When `count` must add the queued requests to the metrics, or None if the queue is empty."""
        return self._since + SETTLE_S if self.uncounted else None

    def count(self, now: float) -> None:
        """Add the queued ARP or NDP requests to the metrics, and record which hosts sent them."""
        if not self.uncounted:
            return
        uncounted = self.uncounted
        self.uncounted = []
        for interface, request, success in uncounted:
            address = self._wire.target_ip(request)
            tally = self._counts.of(address)
            if tally is not None:
                tally.requests += 1
                tally.responses += success
                self._counts.mark_changed(address, now)
            if not success:
                self._counts.drop(DropReason.ERROR, now)
            heard = self._wire.parse(request)
            if not isinstance(heard, Said) or self._members.trailer(request) is not None:
                continue
            # A received request is evidence that the link worked. Date it to the arrival of the oldest queued request
            # instead of `now`, because this process may have stalled since.
            self._neighbours.link_probes.notice(interface, heard, self._since)
            self._requesters.hear(interface, heard, now)
            self._unsigned.hear(interface, heard, now)
