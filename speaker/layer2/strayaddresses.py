"""Finds the Services' addresses that another program, such as kube-vip, has left on this node's interfaces.

The kernel answers ARP or NDP for those before the owner's speaker does, and so draws their traffic to this node. The
owner cannot tell such a reply from that of a switch's ARP cache, so each speaker examines its own node.
"""

from collections.abc import Callable, Collection
from typing import Final

from announcer.layer2.process.localaddresses import LocalAddresses, answering_holder
from announcer.layer2.process.netlink import AddressSet
from cluster.address import Address
from cluster.eventreasons import OnService
from speaker.announcer import Loop
from speaker.decide.readonly import DecisionView
from speaker.layer2.facts import ResponderFacts
from speaker.logevents import Line
from speaker.lognames import AddressLog
from speaker.status import StrayAddressStatus

CHECK_S: Final = 5.0
"""The interval at which the addresses are examined for the log and for Events. /status and the metrics do not wait."""


class StrayAddresses:
    """The stray addresses of the responder's IP version. `holder_of` is the function that asks the kernel."""

    def __init__(
        self,
        decider: DecisionView,
        facts: ResponderFacts,
        loop: Loop,
        holder_of: Callable[[AddressSet, Collection[str]], str] = answering_holder,
    ) -> None:
        self._decider = decider
        self._facts = facts
        self._loop = loop
        self._holder_of = holder_of
        self._local: list[AddressSet] = []
        self._reported: Collection[StrayAddressStatus] = ()
        self._check_at = 0.0

    def set_local(self, found: LocalAddresses) -> None:
        """Replace the addresses on this node's interfaces."""
        self._local = sorted(
            local for local in found.addresses if local.address.version == self._facts.version
        )

    def find(self) -> tuple[StrayAddressStatus, ...]:
        """Return the addresses for which the kernel answers, although another node may own them."""
        found = []
        for local in self._local:
            address = local.address.ip
            if not self._others_may_own(address):
                continue
            if holder := self._holder_of(local, self._announced_on(address)):
                length = local.address.network.prefixlen
                found.append(StrayAddressStatus(str(address), length, holder, self._decider.users(address)))
        return tuple(found)

    def tick(self, now: float) -> None:
        """Log each new stray address, and post an Event on its Services. `now` is monotonic seconds."""
        if now < self._check_at:
            return
        self._check_at = now + CHECK_S
        before = self._reported
        found = self.find()
        self._reported = frozenset(found)
        for stray in found:
            if stray not in before:
                self._report(stray)

    def _report(self, stray: StrayAddressStatus) -> None:
        message = (
            f"node {self._decider.node} has {stray.address} on its interface {stray.interface}, and draws its traffic. "
            f"Stop the program that adds it, and run `{stray.deletion}` there."
        )
        line = Line(
            "warning",
            AddressLog.STRAY_ADDRESS,
            {"ip": stray.address, "interface": stray.interface, "msg": message},
        )
        self._loop.emit([line])
        for service in stray.services:
            self._loop.record(service, "Warning", OnService.FOREIGN_ANSWER, message)

    def _others_may_own(self, address: Address) -> bool:
        """Whether another node may announce the address by layer 2. Otherwise the kernel's replies mislead nobody."""
        decider = self._decider
        # A Node's own address has no group rule.
        if not decider.is_elected(address) or (rule := decider.group_rule(address)) is None:
            return False
        return any(node != decider.node and rule.is_candidate(node) for node in decider.eligible_nodes())

    def _announced_on(self, address: Address) -> list[str]:
        named = self._decider.interfaces(address)
        return [name for name in self._facts.interfaces if not named or name in named]
