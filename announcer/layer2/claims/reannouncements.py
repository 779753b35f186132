"""Repeats gratuitous ARP or NDP, within rate limits, when hosts may not know an address's current owner. Sans-IO."""

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.states import (
    ANSWERING,
)
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.selection import InterfaceSelection

REANNOUNCE_S: Final = 0.25
"""The minimum interval between re-announcements, against a second owner or after a partition.
A higher value leaves hosts with the wrong owner for longer. A lower one lets a conflict cause more broadcasts."""
REANNOUNCED_AT_ONCE: Final = 256
"""The most addresses that are re-announced in one batch, before waiting ARP or NDP requests are served again.

Thousands at once would block the responder long enough to trigger its own stall detection. Measured with 10,000
addresses in commit 7c61bd95: requests wait 4 to 12 ms with this limit, and 40 to 110 ms without.
"""
GATEWAY_BACK_S: Final = 600.0
"""A gateway that becomes reachable again triggers a re-announcement at most once in this time, on average.

With a lower value, a flapping gateway causes more broadcasts. With a higher one, hosts keep stale ARP entries for
longer after more than GATEWAY_BACK_AT_ONCE flaps.
"""
GATEWAY_BACK_AT_ONCE: Final = 6
"""How many recoveries of a flapping gateway in quick succession each trigger a re-announcement of all addresses.

After that, the rate is limited to one re-announcement in GATEWAY_BACK_S.
"""
GATEWAY_BACK_ALONE_S: Final = 0.5
"""How long to delay re-announcing after the gateway is reachable again, if no other member on the segment is alive.

If the members were only partitioned from this node, their first reply ends the delay. With a lower value, this node
could attract traffic before its kernel has resolved the MACs of the nodes that it forwards to.
"""


class Reannouncements:
    """The queue of addresses to announce again. Times are monotonic seconds, and addresses are packed."""

    def __init__(
        self, claims: Mapping[bytes, Claim], selection: InterfaceSelection, members: MemberTable
    ) -> None:
        self._claims = claims
        self._selection = selection
        self._members = members
        self._last = float("-inf")
        self._all_due: float | None = None
        """When the next re-announcement of all addresses is due, or None if none is scheduled."""
        self._repeats: dict[bytes, None] = {}
        """The addresses that the speaker wants re-announced, at `_repeat_due`."""
        self._repeat_due: float | None = None
        self._queue: dict[bytes, None] = {}
        """The addresses whose re-announcement is due, in order."""
        self._gateway_back_at = float("-inf")

    def repeat_all(self, at: float) -> None:
        """Schedule all addresses for `at`, or REANNOUNCE_S after the last re-announcement if that is later."""
        due = max(at, self._last + REANNOUNCE_S)
        self._all_due = due if self._all_due is None else min(self._all_due, due)

    def repeat(self, addresses: Iterable[bytes], now: float) -> None:
        """Schedule these addresses for now, or REANNOUNCE_S after the last re-announcement if that is later."""
        self._repeats.update(dict.fromkeys(addresses))
        if self._repeats and self._repeat_due is None:
            self._repeat_due = max(now, self._last + REANNOUNCE_S)

    def handle_gateway_return(self, interface: int, now: float) -> None:
        """Schedule a re-announcement of all addresses, because the interface's gateway is reachable again.

        Nothing happens unless this node answers for an address on that interface's segment.
        """
        if self._all_due is None and any(
            claim.state in ANSWERING and interface in self._selection.home(address)
            for address, claim in self._claims.items()
        ):
            wait = 0.0 if self._members.expects_members(interface) else GATEWAY_BACK_ALONE_S
            self.repeat_all(max(now + wait, self._gateway_back_at))
            saved = (GATEWAY_BACK_AT_ONCE - 1) * GATEWAY_BACK_S
            self._gateway_back_at = max(self._gateway_back_at, now - saved) + GATEWAY_BACK_S

    def clear(self) -> None:
        """Cancel all re-announcements."""
        self._queue.clear()
        self._repeats = {}
        self._repeat_due = None
        self._all_due = None

    def next_deadline(self) -> float | None:
        """When `take` has something to do."""
        deadlines = (self._last if self._queue else self._all_due, self._repeat_due)
        return min([deadline for deadline in deadlines if deadline is not None], default=None)

    def take(self, now: float) -> list[bytes]:
        """The next batch of addresses to re-announce. This node answers for each of them."""
        if self._all_due is not None and self._all_due <= now:
            self._last = now
            self._all_due = None
            self._queue.update(dict.fromkeys(a for a, c in self._claims.items() if c.state in ANSWERING))
        if self._repeat_due is not None and self._repeat_due <= now:
            self._queue.update(self._repeats)
            self._last = now
            self._repeats = {}
            self._repeat_due = None
        batch = list(islice(self._queue, REANNOUNCED_AT_ONCE))
        for address in batch:
            del self._queue[address]
        if not self._queue:
            # Use a new dict, because one whose entries were deleted keeps its peak memory.
            self._queue = {}
        return [a for a in batch if a in self._claims and self._claims[a].state in ANSWERING]
