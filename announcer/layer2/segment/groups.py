"""Sends MLD reports for the solicited-node multicast groups of IPv6 addresses, so that switches forward them. Sans-IO.

The kernel could join the groups, but it searches its whole list for each one: a thousand take half a second.
See docs/internals/layer2.md#multicast-groups.
"""

from collections.abc import Iterable
from itertools import islice
from math import inf
from typing import Final

from announcer.layer2.segment.querier import Querier
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.mld import Query, reports, v1_report
from announcer.layer2.wire.ndp import solicited

AGAIN_S: Final = 1.0
"""A report is repeated after this time, because it may be lost. Derived from RFC 3810 9.11."""
ALL_S: Final = 60.0
"""The interval between reports of all groups. A switch forgets a group after 260 s (RFC 3810 9.4)."""
V1_AT_ONCE: Final = 64
"""The most MLDv1 reports in one batch. MLDv1 needs one frame for each group."""
V1_GAP_S: Final = 0.02
"""The pause between batches of MLDv1 reports, which leaves time to answer solicitations."""


class Groups:
    """Reports the joined groups on every interface in use, both unsolicited and in reply to queries.

    Times are monotonic seconds, and addresses are packed.
    """

    def __init__(self, selection: InterfaceSelection, sender: Sender) -> None:
        self._selection = selection
        self._sender = sender
        self._wanted: dict[bytes, None] = {}
        self._new: list[bytes] = []
        self._again: list[bytes] = []
        self._again_at: float | None = None
        self._all_at = 0.0
        self._queriers: dict[int, Querier] = {}
        self._v1_unsent: dict[int, dict[bytes, None]] = {}
        """By interface, the addresses whose MLDv1 reports are queued."""
        self._v1_at = -inf

    def join(self, address: bytes) -> None:
        """Start reporting the address's group."""
        if address not in self._wanted:
            self._wanted[address] = None
            self._new.append(address)

    def leave(self, address: bytes) -> None:
        """Stop reporting the address's group.

        The switch's entry is left to expire, because other addresses may share it.
        """
        self._wanted.pop(address, None)

    def clear(self) -> None:
        """Stop reporting all groups."""
        self._wanted.clear()

    def report_all(self) -> None:
        """Report all groups again, because a switch behind a new interface may know none of them."""
        self._new = list(self._wanted)

    def hear(self, interface: int, query: Query, chance: float, now: float) -> bool:
        """Schedule the reply to an MLD query, and return whether that has made the interface's next report due earlier.

        `chance` is a random number from 0 to 1, which selects the reply's delay.
        """
        querier = self._queriers.setdefault(interface, Querier())
        before = querier.due_at
        querier.hear(query, chance, now)
        return querier.due_at < before

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do."""
        if self._new:
            return -inf
        if not self._wanted:
            return None
        return min(
            self._all_at,
            inf if self._again_at is None else self._again_at,
            self._v1_at if self._v1_unsent else inf,
            *(querier.due_at for querier in self._queriers.values()),
        )

    def handle_timer(self, now: float) -> None:
        """Report the groups that are new, due or queried."""
        for index, querier in list(self._queriers.items()):
            if index not in self._selection.interfaces:
                del self._queriers[index]
                self._v1_unsent.pop(index, None)
                continue
            due = querier.take_due(self._wanted, now)
            if due:
                self._report_on(index, due, now, asked=True)
        again = self._again_at is not None and now >= self._again_at
        if self._wanted and now >= self._all_at:
            self._all_at = now + ALL_S
            self._report(self._wanted, now)
        elif self._new or again:
            self._report([*self._new, *(self._again if again else ())], now)
        if again:
            self._again = []
            self._again_at = None
        if self._new:
            self._again += self._new
            self._again_at = self._again_at or now + AGAIN_S
            self._new = []
        if self._v1_unsent and now >= self._v1_at:
            self._v1_at = now + V1_GAP_S
            self._send_v1()

    def _report(self, addresses: Iterable[bytes], now: float) -> None:
        known = [address for address in addresses if address in self._wanted]
        for index in self._selection.interfaces:
            self._report_on(index, known, now, asked=False)

    def _report_on(self, index: int, addresses: Iterable[bytes], now: float, *, asked: bool) -> None:
        querier = self._queriers.get(index)
        if querier is not None and now < querier.v1_until:
            self._v1_unsent.setdefault(index, {}).update(dict.fromkeys(addresses))
        elif (sender := self._own_address(index)) is not None:
            frames = reports(addresses, mac=self._selection.interfaces[index].mac, sender=sender, asked=asked)
            self._sender.frames += [(index, frame) for frame in frames]

    def _send_v1(self) -> None:
        for index, unsent in list(self._v1_unsent.items()):
            addresses = list(islice(unsent, V1_AT_ONCE))
            for address in addresses:
                del unsent[address]
            if not unsent:
                del self._v1_unsent[index]
            if (sender := self._own_address(index)) is not None:
                mac = self._selection.interfaces[index].mac
                groups = dict.fromkeys(solicited(each) for each in addresses if each in self._wanted)
                self._sender.frames += [(index, v1_report(group, mac=mac, sender=sender)) for group in groups]

    def _own_address(self, index: int) -> bytes | None:
        return next((own.packed for own in self._sender.own_addresses(index)), None)
