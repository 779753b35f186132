"""What is counted of frames, by address and by reason, and when it is to be told. Sans-IO."""

from collections.abc import Mapping
from itertools import islice
from typing import Final

from announcer.layer2.messages import AddressCounters, Counters
from announcer.layer2.wire.frame import DropReason, unpacked

REPORT_S: Final = 1.0
"""The minimum interval between Counters events, unless the counts do not fit into one.
A lower value wakes the speaker more often. A higher one makes the metrics lag."""
DROPS_S: Final = 15.0
"""The same if only drops were counted. Most segments have some every second, so a lower value wakes an idle
speaker."""
MAX_REPORTED: Final = 100
"""Addresses of one Counters event. A bound on the time that it keeps requests waiting, and on the memory that it takes for a
moment, which a process does not give back."""
PART_S: Final = 0.1
"""Until the next event where there are more of them."""
MAX_COUNTED: Final = 65_536
"""Addresses whose counters are kept; beyond, those of addresses no longer announced are forgotten."""


class Tally:
    """Counters of one address."""

    __slots__ = ("gratuitous", "requests", "responses")

    def __init__(self) -> None:
        self.requests = 0
        self.responses = 0
        self.gratuitous = 0


class Counts:
    """Counters since the start. Times are monotonic seconds, addresses packed."""

    def __init__(self, now: float) -> None:
        self.report_at: float | None = None
        """When `take_report` has something to tell, None for never."""
        self._reported = now - REPORT_S
        self._tallies: dict[bytes, Tally] = {}
        self._drops = dict.fromkeys(DropReason, 0)
        self._moved: dict[bytes, None] = {}
        """Addresses whose counters changed, in the order in which it is their turn to be told."""

    def tally(self, address: bytes, announced: Mapping[bytes, Tally]) -> Tally:
        """The counters of an address, from which it goes on counting where it was `announced` before."""
        if address not in self._tallies and len(self._tallies) >= MAX_COUNTED:
            self._tallies = dict(announced)
        return self._tallies.setdefault(address, Tally())

    def of(self, address: bytes) -> Tally | None:
        """The counters of an address that is announced or was, as far as they are kept."""
        return self._tallies.get(address)

    def forget(self, address: bytes) -> None:
        """Delete the counters of an address. They start from zero if it is announced again."""
        self._tallies.pop(address, None)
        self._moved.pop(address, None)

    def moved(self, address: bytes, now: float) -> None:
        """The counters of an address changed."""
        if not self._moved:
            self._plan(now, REPORT_S)
        self._moved[address] = None

    def drop(self, reason: DropReason, now: float) -> None:
        """A frame was dropped."""
        self._drops[reason] += 1
        if self.report_at is None:
            self._plan(now, DROPS_S)

    def take_report(self, now: float) -> Counters:
        """What there is to tell; what is too much for one event comes in the next."""
        self.report_at = None
        self._reported = now
        batch = list(islice(self._moved, MAX_REPORTED))
        if len(batch) == len(self._moved):
            # Rather than emptied, which would keep the memory of the fullest one.
            self._moved = {}
        else:
            for address in batch:
                del self._moved[address]
            self._plan(now, PART_S)
        return Counters({unpacked(a): self._counters_of(a) for a in batch}, dict(self._drops))

    def _plan(self, now: float, after_s: float) -> None:
        self.report_at = max(now, self._reported + after_s)

    def _counters_of(self, address: bytes) -> AddressCounters:
        tally = self._tallies.get(address) or Tally()
        return AddressCounters(tally.requests, tally.responses, tally.gratuitous)
