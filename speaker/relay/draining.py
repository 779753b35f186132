"""Tracks the connections that a node in maintenance still carries, and reports when the last has ended. Sans-IO."""

from collections.abc import Callable
from typing import Final

from cluster.eventreasons import EventReason, OnNode

COUNT_S: Final = 3.0
"""The interval at which a node in maintenance counts its connections. Each count reads the whole conntrack table."""
DRAINED_COUNT_S: Final = 60.0
"""The longer interval between connection counts, once the node in maintenance has no connection left."""


class Draining:
    """Schedules connection counts during maintenance, and posts Events on whether the node still carries any.

    `record` posts an Event on the Node, given its type, reason and message. It returns False if the Event is dropped.
    """

    def __init__(self, record: Callable[[str, EventReason, str], bool]) -> None:
        self.connections: int | None = None
        """The latest number of open TCP connections. None outside maintenance, and while it is unknown."""
        self._record = record
        self._count_at: float | None = None
        self._empty_counts = 0
        self._posted = ""

    def take_count_request(self, now: float, *, in_maintenance: bool, announcing: bool) -> bool:
        """Return whether to count the connections now, and if so schedule the next count. Call it at every tick."""
        if not in_maintenance:
            self.reset()
            return False
        if announcing and self._posted == "ended":
            # An address has returned, so the count of zero no longer holds until the end of the long interval.
            self.reset()
        if self._count_at is not None and now < self._count_at:
            return False
        self._count_at = now + (DRAINED_COUNT_S if self._posted == "ended" else COUNT_S)
        return True

    def reset(self) -> None:
        """Forget the connection count, and ignore the result of a count that is in progress."""
        self.connections = None
        self._count_at = None
        self._empty_counts = 0
        self._posted = ""

    def counted(self, connections: int, *, announcing: bool) -> None:
        """Record a connection count, which is negative if counting failed, and post an Event if one is due.

        `announcing` means that new connections still arrive at this node.
        """
        if self._count_at is None:
            return
        self.connections = connections if connections >= 0 else None
        # The node is reported as drained only after two counts of zero in a row, because new connections can still
        # arrive while its addresses move to other nodes.
        self._empty_counts = self._empty_counts + 1 if connections == 0 and not announcing else 0
        if connections > 0 and self._posted != "open":
            count = "1 open TCP connection" if connections == 1 else f"{connections} open TCP connections"
            if self._record(
                "Normal", OnNode.CONNECTIONS_OPEN, f"in maintenance: this node still carries {count}"
            ):
                self._posted = "open"
        elif self._empty_counts > 1 and self._posted != "ended":
            message = "in maintenance: this node carries no TCP connection to a LoadBalancer address any more"
            if self._record("Normal", OnNode.CONNECTIONS_ENDED, message):
                self._posted = "ended"
