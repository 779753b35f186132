"""The requests that were answered and are not counted yet (decision 009). Sans-IO."""

from announcer.layer2.counts import Counts
from announcer.layer2.members import MemberFrames
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.requesters import Requesters
from announcer.layer2.unsigned import UnsignedFrames
from announcer.layer2.wire.frame import DropReason, Said

SETTLE_S = 0.1
"""How long counting an answered request may be deferred (decision 009).
A lower value wakes the process more often only to count. A higher one makes the counters lag."""
_MAX_UNCOUNTED = 256
"""With this many uncounted requests, counting is no longer deferred."""


class AnsweredRequests:
    """Queues answered requests, so that counting them does not delay a reply. Times are monotonic seconds."""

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
        """The interface and the frame of each request, and whether its reply was sent."""
        self._since = 0.0

    def add(self, interface: int, request: bytes, now: float, *, success: bool) -> bool:
        """Queue an answered request for counting. Return True if the queue is full, so `count` must run now."""
        if not self.uncounted:
            self._since = now
        self.uncounted.append((interface, request, success))
        return len(self.uncounted) >= _MAX_UNCOUNTED

    def next_deadline(self) -> float | None:
        """When `count` is due, None for never."""
        return self._since + SETTLE_S if self.uncounted else None

    def count(self, now: float) -> None:
        """Count the answered requests, and record their senders."""
        if not self.uncounted:
            return
        uncounted, self.uncounted = self.uncounted, []
        for interface, request, success in uncounted:
            address = self._wire.target_ip(request)
            tally = self._counts.of(address)
            if tally is not None:
                tally.requests += 1
                tally.responses += success
                self._counts.moved(address, now)
            if not success:
                self._counts.drop(DropReason.ERROR, now)
            heard = self._wire.parse(request)
            if not isinstance(heard, Said) or self._members.trailer(request) is not None:
                continue
            # Use the oldest request's arrival time instead of `now`, because this process may have stalled since.
            self._neighbours.link_probes.notice(interface, heard, self._since)
            self._requesters.hear(interface, heard, now)
            self._unsigned.hear(interface, heard, now)
