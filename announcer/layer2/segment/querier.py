"""The pending MLD queries of one link, and when their replies are due (RFC 3810 6.2 and 8.2). Sans-IO."""

from collections.abc import Collection
from math import inf
from typing import Final

from announcer.layer2.wire.mld import Query
from announcer.layer2.wire.ndp import solicited

GENERAL_GAP_S: Final = 1.0
"""The minimum interval between replies to general MLD queries, however many arrive."""
SPECIFIC_GAP_S: Final = 0.1
"""The minimum interval between replies to group-specific MLD queries."""
MAX_ASKED: Final = 256
"""The most multicast groups with a pending MLD query. A further query is answered by reporting all groups."""
V1_S: Final = 260.0
"""How long all reports use MLDv1 after a general query of that version. Derived from RFC 3810 9.12."""


class Querier:
    """The queries that wait for a reply. Times are monotonic seconds, and `inf` means never."""

    def __init__(self) -> None:
        self.v1_until = -inf
        self._queried: set[bytes] = set()
        self._general_at = inf
        self._specific_at = inf
        self._general_from = -inf
        self._specific_from = -inf

    @property
    def due_at(self) -> float:
        """When the next reply is due."""
        return min(self._general_at, self._specific_at)

    def hear(self, query: Query, chance: float, now: float) -> None:
        """Schedule the reply to an MLD query. `chance` is a random number from 0 to 1 that sets the delay.

        The delay lies in the first half of the query's maximum response delay, which leaves the second half for
        sending many reports.
        """
        group = query.group
        due_at = now + chance * query.max_delay_s / 2
        if group is None and query.version == 1:
            self.v1_until = now + V1_S
        if group is not None and solicited(group) != group:
            return
        if group is None or len(self._queried) >= MAX_ASKED:
            self._general_at = min(self._general_at, max(due_at, self._general_from))
        else:
            self._queried.add(group)
            self._specific_at = min(self._specific_at, max(due_at, self._specific_from))

    def take_due(self, addresses: Collection[bytes], now: float) -> Collection[bytes]:
        """Return those `addresses` whose multicast groups need an MLD report now, and clear the answered queries."""
        if now < self.due_at:
            return ()
        queried = self._queried
        self._queried = set()
        self._specific_at = inf
        self._specific_from = now + SPECIFIC_GAP_S
        if now < self._general_at:
            return [address for address in addresses if solicited(address) in queried]
        self._general_at = inf
        self._general_from = now + GENERAL_GAP_S
        return addresses
