"""Reports, for each interface, a few IP addresses of the ring members whose frames arrive there. Sans-IO.

All nodes on a segment pick the lowest addresses, so their samples overlap. From that, `vipring status` can tell which
interfaces share a segment, even if an interface has no IP address.
"""

from itertools import groupby, islice
from typing import Final

from announcer.layer2.messages import MembersHeard
from announcer.layer2.segment.membertable import UNHEARD_S, MemberTable
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.frame import Address, unpacked

SAMPLE: Final = 3
"""How many members' addresses are reported for each interface.
With several, two nodes' samples overlap even if one node has missed a member.
"""
EVERY_S: Final = 1.0
"""The minimum interval between updates of the report on which members' frames arrive on each interface.
A lower value costs CPU time. A higher one leaves /status outdated for longer.
"""


class HeardMembers:
    """Samples the lowest addresses of the live members on each interface. Times are monotonic seconds."""

    def __init__(self, selection: InterfaceSelection, members: MemberTable, sender: Sender) -> None:
        self._selection = selection
        self._members = members
        self._sender = sender
        self._reported: dict[str, tuple[Address, ...]] = {}
        self._due = float("-inf")

    def take_news(self, now: float) -> list[MembersHeard]:
        """Return an event if an interface's sample of member addresses has changed. Checks at most once in EVERY_S."""
        if now < self._due:
            return []
        self._due = now + EVERY_S
        views = self._selection.interfaces.items()
        samples = {view.name: sample for index, view in views if (sample := self._sample(index, now))}
        if samples == self._reported:
            return []
        self._reported = samples
        return [MembersHeard(samples)]

    def _sample(self, interface: int, now: float) -> tuple[Address, ...]:
        members = self._members.alive_on(interface, above=self._sender.unspecified)
        senders = (member.address for member in members if now - member.heard < UNHEARD_S)
        distinct = (address for address, _ in groupby(senders))
        return tuple(map(unpacked, islice(distinct, SAMPLE)))
