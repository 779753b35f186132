"""Counts frames by address and by drop reason, and decides when to report the counts to the speaker. Sans-IO."""

from collections.abc import Mapping
from itertools import islice
from typing import Final

from announcer.layer2.messages import AddressCounters, Counters
from announcer.layer2.wire.frame import DropReason, unpacked

REPORT_S: Final = 1.0
"""The minimum interval between Counters events, unless the counts do not fit into one.
A lower value wakes the speaker more often. A higher one makes the metrics lag."""
DROPS_S: Final = 15.0
"""The minimum interval between Counters events if only the counts of dropped frames have changed.
Most segments cause drops every second, so a lower value wakes an idle speaker.
"""
MAX_REPORTED: Final = 100
"""The most addresses in one Counters event.
Building a larger event would delay ARP or NDP replies, and take memory that the process never returns to the system.
"""
PART_S: Final = 0.1
"""The interval between Counters events while more addresses have changed than one event holds."""
MAX_COUNTED: Final = 65_536
"""The most addresses whose counters are kept. At the limit, those of addresses no longer announced are deleted."""


class Tally:
    """Counters of one address."""

    __slots__ = ("gratuitous", "requests", "responses")

    def __init__(self) -> None:
        self.requests = 0
        self.responses = 0
        self.gratuitous = 0


class Counts:
    """The frame counters since the responder started. Times are monotonic seconds, and addresses are packed."""

    def __init__(self, now: float) -> None:
        self.report_at: float | None = None
        """When `take_report` should be called, or None if no counter has changed."""
        self._reported = now - REPORT_S
        self._tallies: dict[bytes, Tally] = {}
        self._drops = dict.fromkeys(DropReason, 0)
        self._moved: dict[bytes, None] = {}
        """The addresses whose counters have changed, in the order in which they will be reported."""

    def ensure_tally(self, address: bytes, announced: Mapping[bytes, Tally]) -> Tally:
        """Return the address's counters, creating them if needed.

        When the table is full (MAX_COUNTED), the counters of addresses that are not in `announced` are deleted.
        """
        if address not in self._tallies and len(self._tallies) >= MAX_COUNTED:
            self._tallies = dict(announced)
        return self._tallies.setdefault(address, Tally())

    def of(self, address: bytes) -> Tally | None:
        """The counters of a currently or formerly announced address, or None if there are none."""
        return self._tallies.get(address)

    def forget(self, address: bytes) -> None:
        """Delete the counters of an address. They start from zero if it is announced again."""
        self._tallies.pop(address, None)
        self._moved.pop(address, None)

    def mark_changed(self, address: bytes, now: float) -> None:
        """Mark the address's counters as changed, and schedule a report."""
        if not self._moved:
            self._plan(now, REPORT_S)
        self._moved[address] = None

    def drop(self, reason: DropReason, now: float) -> None:
        """Count a dropped frame, and schedule a report."""
        self._drops[reason] += 1
        if self.report_at is None:
            self._plan(now, DROPS_S)

    def take_report(self, now: float) -> Counters:
        """Return an event with the changed counters. Addresses beyond MAX_REPORTED are left for the next event."""
        self.report_at = None
        self._reported = now
        batch = list(islice(self._moved, MAX_REPORTED))
        if len(batch) == len(self._moved):
            # Use a new dict, because one whose entries are deleted keeps its peak memory.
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
