"""Keeps an expired lease from logging every address twice, as withdrawn and as announced again. Sans-IO.

The withdrawals are deferred. An address that this node simply announces again gets no line of its own. For any other,
the withdrawal is logged late, so `serviceAnnounced` and `serviceWithdrawn` still alternate for each Service.
Only the log is affected: status, metrics, Events and the journal show every interruption.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from announcer.layer2.claims.states import State
from announcer.layer2.messages import ClaimChanged, ResponderEvent, Sighted
from cluster.address import Address
from speaker.announcements import Announcements, Notice, ServiceAnnounced
from speaker.logevents import Line

RESUME_S: Final = 10.0
"""If no address resumes for this long, the remaining ones are logged as withdrawn.
A claim normally takes a fraction of a second. A higher value would hide for longer which addresses are down."""


class Resumption:
    """The addresses that were announced when the lease expired. Times are monotonic seconds."""

    def __init__(self, announced: Announcements) -> None:
        self._announced = announced
        self._deferred: dict[Address, list[Notice]] = {}
        """The withdrawals of each address that has not resumed yet. A next hop has none."""
        self._interfaces: dict[Address, set[str]] = {}
        """The interfaces on which each address was announced, and is not yet again."""
        self._resumed = 0
        self._until = 0.0

    def lease_expired(self, now: float) -> int:
        """Withdraw all addresses, and defer the notices. Return the number of addresses that were announced."""
        addresses = self._announced.addresses()
        for address in addresses:
            self._deferred.setdefault(address, [])
            self._interfaces.setdefault(address, set()).update(self._announced.interfaces(address))
        for notice in self._announced.lease_expired():
            self._deferred[notice.offer.ip].append(notice)
        self._resumed, self._until = 0, now + RESUME_S
        return len(addresses)

    def is_repeat(self, address: Address, interface: str) -> bool:
        """Whether an announcement on this interface only restores what the log already says."""
        return interface in self._interfaces.get(address, ())

    def reported(self, address: Address, interface: str, now: float) -> Sequence[Notice]:
        """Pass an announcement on. Return its notices, after the withdrawals of the Services that have not resumed."""
        notices = self._announced.reported(address, interface)
        if address not in self._interfaces or not self._announced.is_announcing(address):
            return notices
        self._interfaces[address].discard(interface)
        self._until = now + RESUME_S
        self._resumed += address in self._deferred
        deferred = self._deferred.pop(address, [])
        resumed = {each.offer for each in deferred} & {each.offer for each in notices}
        return [
            *(each for each in deferred if each.offer not in resumed),
            *(ServiceAnnounced(each.offer, resumed=each.offer in resumed) for each in notices),
        ]

    def heard(self, event: ResponderEvent) -> list[Notice]:
        """Return the withdrawals of an address if the report shows that it was lost, or that another node had it."""
        match event:
            case ClaimChanged(state=State.ASKING | State.ANNOUNCING, holder=b""):
                return []
            case ClaimChanged() | Sighted():
                return self.end([event.address])
            case _:
                return []

    def end(self, addresses: Iterable[Address]) -> list[Notice]:
        """These addresses have really changed. Return their withdrawals; any later announcement is logged."""
        notices: list[Notice] = []
        for address in addresses:
            self._interfaces.pop(address, None)
            notices += self._deferred.pop(address, ())
        return notices

    def tick(self, now: float) -> list[Notice | Line]:
        """Return the overdue withdrawals, and the line that announcing has resumed once no address is left."""
        if not self._interfaces and not self._resumed:
            return []
        outputs: list[Notice | Line] = [*self.end(list(self._interfaces) if now >= self._until else ())]
        if self._resumed and not self._deferred:
            outputs.append(Line("info", "announcingResumed", {"addresses": self._resumed}))
            self._resumed = 0
        return outputs
