"""Follows the connections that a node in maintenance still carries, and says when the last has ended. Sans-IO."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

COUNT_S: Final = 3.0
"""The interval between two counts. Each reads the whole conntrack table."""
DRAINED_COUNT_S: Final = 60.0
"""The same after the last connection has ended."""


class Draining:
    """`record` posts an Event on the Node: type, reason and message. It returns False if the Event is dropped."""

    def __init__(self, record: Callable[[str, str, str], bool]) -> None:
        self.connections: int | None = None
        """The last count. None outside maintenance, and while it is unknown."""
        self._record = record
        self._count_at: float | None = None
        self._empty_counts = 0
        self._posted = ""

    def count_is_due(self, now: float, *, in_maintenance: bool) -> bool:
        """Whether to count the connections now. Call it at every tick."""
        if not in_maintenance:
            self.reset()
            return False
        if self._count_at is not None and now < self._count_at:
            return False
        self._count_at = now + (DRAINED_COUNT_S if self._posted == "ended" else COUNT_S)
        return True

    def reset(self) -> None:
        """Forget the count, and ignore one that is under way."""
        self.connections, self._count_at, self._empty_counts, self._posted = None, None, 0, ""

    def counted(self, connections: int, *, announcing: bool) -> None:
        """Take a count, which is negative if it failed. `announcing`: new connections still come to this node."""
        if self._count_at is None:
            return
        self.connections = connections if connections >= 0 else None
        # One empty count is not enough: connections still arrive while the addresses are handed over.
        self._empty_counts = self._empty_counts + 1 if connections == 0 and not announcing else 0
        if connections > 0 and self._posted != "open":
            count = "1 open TCP connection" if connections == 1 else f"{connections} open TCP connections"
            if self._record("Normal", "connectionsOpen", f"in maintenance: this node still carries {count}"):
                self._posted = "open"
        elif self._empty_counts > 1 and self._posted != "ended":
            message = "in maintenance: this node carries no TCP connection to a LoadBalancer address any more"
            if self._record("Normal", "connectionsEnded", message):
                self._posted = "ended"
