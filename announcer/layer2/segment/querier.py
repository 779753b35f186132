"""What the MLD querier of one link has asked, and when the answer is due (RFC 3810 6.2 and 8.2). Sans-IO."""

from collections.abc import Collection
from math import inf
from typing import Final

from announcer.layer2.wire.mld import Query
from announcer.layer2.wire.ndp import solicited

GENERAL_GAP_S: Final = 1.0
SPECIFIC_GAP_S: Final = 0.1
"""The least time between two answers for all groups, and for single ones, however many queries come."""
MAX_ASKED: Final = 256
"""Single groups that wait for an answer. One more counts as a query for all."""
V1_S: Final = 260.0
"""How long after a general query of MLDv1 all reports are of that version (RFC 3810 9.12)."""


class Querier:
    """The queries that wait for an answer. Times are monotonic seconds, `inf` is never."""

    def __init__(self) -> None:
        self.v1_until = -inf
        self._asked: set[bytes] = set()
        self._general_at = self._specific_at = inf
        self._general_from = self._specific_from = -inf

    @property
    def due_at(self) -> float:
        """When the next answer is due."""
        return min(self._general_at, self._specific_at)

    def hear(self, query: Query, chance: float, now: float) -> None:
        """Take in a query. `chance` is random, from 0 to 1.

        The delay lies in the first half of the querier's time, which leaves the second for sending many reports.
        """
        group, due_at = query.group, now + chance * query.max_delay_s / 2
        if group is None and query.version == 1:
            self.v1_until = now + V1_S
        if group is not None and solicited(group) != group:
            return
        if group is None or len(self._asked) >= MAX_ASKED:
            self._general_at = min(self._general_at, max(due_at, self._general_from))
        else:
            self._asked.add(group)
            self._specific_at = min(self._specific_at, max(due_at, self._specific_from))

    def take_due(self, addresses: Collection[bytes], now: float) -> Collection[bytes]:
        """Those of the addresses whose groups are to be reported now."""
        if now < self.due_at:
            return ()
        asked, self._asked = self._asked, set()
        self._specific_at, self._specific_from = inf, now + SPECIFIC_GAP_S
        if now < self._general_at:
            return [address for address in addresses if solicited(address) in asked]
        self._general_at, self._general_from = inf, now + GENERAL_GAP_S
        return addresses
