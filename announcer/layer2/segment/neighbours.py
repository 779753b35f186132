"""Builds the objects that track this node's neighbours, and passes changes of interfaces to them. Sans-IO.

Each object owns the state of one subject, such as the members' MACs or the probes of the gateway. A caller takes just
the objects that it needs, so that its signature shows what it depends on. Mixins were rejected, because every method
could still change every field.
"""

from collections.abc import Mapping
from typing import Final

from announcer.layer2.segment.hellos import Hellos
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.repeatedhellos import RepeatedHellos
from announcer.layer2.segment.ringmembers import RingMembers
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Wire


class Neighbours:
    """Bundles the objects that track this node's interfaces, the members on them, and their links.

    Each object depends only on those that `__init__` creates before it. A class that needs at most three of the
    objects should take them as separate arguments, instead of this bundle.
    """

    def __init__(self, wire: Wire = arp) -> None:
        self.selection: Final = InterfaceSelection(wire.version)
        self.ring: Final = RingMembers(self.selection)
        self.members: Final = MemberTable(self.ring)
        self.sender: Final = Sender(wire, self.selection, self.members)
        self.link_probes: Final = LinkProbes(self.selection, self.ring, self.members, self.sender)
        self.hellos: Final = Hellos(self.selection, self.ring, self.members, self.sender, self.link_probes)
        self.repeated: Final = RepeatedHellos(self.ring, self.members, self.link_probes)

    def set_interfaces(self, interfaces: Mapping[int, InterfaceView], now: float) -> None:
        """Set the interfaces in use. Broadcast this node's MAC to the members on each one that came up or changed."""
        before = self.selection.interfaces
        self.selection.use(interfaces)
        self.sender.limit.set_interfaces(interfaces, now)
        self.ring.interfaces_changed()
        self.repeated.clear()
        for index in before.keys() - interfaces.keys():
            self.members.interface_gone(index, before[index].name)
            self.link_probes.interface_gone(index)
        for index, view in interfaces.items():
            self.members.interface_used(index, view.name, now)
            if before.get(index) != view:
                self.hellos.request_greetings(index, now)
                self.link_probes.probe_gateway(index, now)
        if interfaces:
            self.hellos.start(now)

    def replace(self, successors: Mapping[str, str]) -> bool:
        """Move the neighbours and prefixes of replaced interfaces to their `successors`. True if there were any."""
        had_members = self.members.succeed(successors)
        had_prefixes = self.selection.succeed(successors)
        return had_prefixes or had_members
