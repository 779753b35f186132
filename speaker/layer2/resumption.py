"""Avoids logging every address as withdrawn and announced after a responder's watchdog expiry. Sans-IO.

The withdrawals are deferred. An address that this node simply announces again is not logged. For any other, the
withdrawal is logged late, so `serviceAnnounced` and `serviceWithdrawn` still alternate for each Service. Only the log
is affected: status, metrics, Events and the journal show every interruption.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from announcer.layer2.claims.states import State
from announcer.layer2.messages import ClaimChanged, ResponderEvent, Sighted
from cluster.address import Address
from speaker.announcements import Announcements, Notice, ServiceAnnounced
from speaker.logevents import Line
from speaker.lognames import AddressLog

RESUME_S: Final = 10.0
"""How long the logging of withdrawals is deferred after the responder's watchdog timer has stopped all announcements.

The time restarts whenever an address is announced again, which normally takes a fraction of a second. With a higher
value, addresses that stay down appear later in the log.
"""


class Resumption:
    """Tracks the addresses that were interrupted by the responder's watchdog timer. Times are monotonic seconds."""

    def __init__(self, announced: Announcements) -> None:
        self._announced = announced
        self._deferred: dict[Address, list[Notice]] = {}
        """The unlogged withdrawal notices of each interrupted address. A floating next hop's list is empty."""
        self._interfaces: dict[Address, set[str]] = {}
        """For each interrupted address, the interfaces on which its announcement has not resumed yet."""
        self._resumed = 0
        self._until = 0.0

    def interrupt_all(self, now: float) -> int:
        """Mark all addresses as withdrawn after a watchdog expiry, but defer the log lines. Return their number."""
        addresses = self._announced.addresses()
        for address in addresses:
            self._deferred.setdefault(address, [])
            self._interfaces.setdefault(address, set()).update(self._announced.interfaces(address))
        for notice in self._announced.withdraw_after_expiry():
            self._deferred[notice.offer.ip].append(notice)
        self._resumed = 0
        self._until = now + RESUME_S
        return len(addresses)

    def is_repeat(self, address: Address, interface: str) -> bool:
        """Whether this announcement only resumes one that the watchdog timer interrupted, and so needs no log line."""
        return interface in self._interfaces.get(address, ())

    def record_announcement(self, address: Address, interface: str, now: float) -> Sequence[Notice]:
        """Record that an address was announced on an interface, and return the notices to log for its Services.

        If the responder's watchdog timer had interrupted the address, its withdrawals have not been logged yet. They
        come first in the result, except for the Services that are now announced again.
        """
        notices = self._announced.add_interface(address, interface)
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

    def handle_event(self, event: ResponderEvent) -> list[Notice]:
        """Stop waiting for an interrupted address if `event` shows that it will not simply resume.

        That is the case if this node has stopped claiming the address, or another node has answered for it. Return the
        address's unlogged withdrawals.
        """
        match event:
            case ClaimChanged(state=State.ASKING | State.ANNOUNCING, holder=b""):
                return []
            case ClaimChanged() | Sighted():
                return self.end([event.address])
            case _:
                return []

    def end(self, addresses: Iterable[Address]) -> list[Notice]:
        """Stop waiting for these addresses to resume, and return their deferred withdrawals.

        Any later announcement of them is logged as usual.
        """
        notices: list[Notice] = []
        for address in addresses:
            self._interfaces.pop(address, None)
            notices += self._deferred.pop(address, ())
        return notices

    def tick(self, now: float) -> list[Notice | Line]:
        """Return the overdue withdrawals, and the log line `announcingResumed` once no address is still interrupted."""
        if not self._interfaces and not self._resumed:
            return []
        outputs: list[Notice | Line] = []
        if now >= self._until:
            outputs += self.end(list(self._interfaces))
        if self._resumed and not self._deferred:
            outputs.append(Line("info", AddressLog.ANNOUNCING_RESUMED, {"addresses": self._resumed}))
            self._resumed = 0
        return outputs
