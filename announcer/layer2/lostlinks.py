"""Reports lost links to the speaker: those that fail their link check, and those that have vanished. Sans-IO.

The event `LinkProven` tells the speaker which subnets this node cannot serve. For an address outside the interfaces'
subnets, the speaker derives that from the interface states in the event `PortsChanged`.
"""

from collections.abc import Callable, Collection, Mapping

from announcer.layer2.messages import LinkProven, PortsChanged
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.ports import Port, PortState
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.wire.frame import Network


class LostLinks:
    """Remembers which links were reported as lost, so that its methods return events only for changes."""

    def __init__(self, selection: InterfaceSelection, members: MemberTable) -> None:
        self._selection = selection
        self._members = members
        self._used: frozenset[str] = frozenset()
        self._reported: dict[str, tuple[Network, ...]] = {}
        """The names of the links that were reported as lost, each with the prefixes that this node cannot serve."""
        self.left: frozenset[str] = frozenset()
        """The names of the vanished interfaces that are reported as lost, so that members on their segments take over.

        An interface is added if a live member is known on its segment, and stays if that member dies later.
        """
        self.unusable: Mapping[str, PortState] = {}
        """The kernel's links that cannot be used."""
        self._ports: tuple[Port, ...] = ()

    def refresh(self) -> None:
        """Recompute the used and the vanished interfaces, after interfaces have changed or members have joined."""
        self._used = frozenset(view.name for view in self._selection.interfaces.values())
        left = self._members.left_behind
        self.left = (self.left & left(living=False) | left(living=True)) - self._used

    def report(self, *names: str, proven: bool) -> list[LinkProven]:
        """Return the events that report these links as working (`proven`) or lost, unless already reported.

        The loss of the only link in use affects all addresses. Any other loss affects the prefixes that no other link
        covers.
        """
        events = []
        for name in names:
            alone = self._used == {name}
            prefixes = () if alone else self._selection.missing(name)
            if proven or not (alone or prefixes):
                last_report = self._reported.pop(name, None)
                if last_report is not None:
                    events.append(LinkProven(name, True))
            elif self._reported.get(name) != prefixes:
                self._reported[name] = prefixes
                events.append(LinkProven(name, False, prefixes))
        return events

    def report_down(self) -> list[LinkProven]:
        """Report again the lost links that are no longer in use, if the prefixes that they affect have changed."""
        return self.report(*sorted(self._reported.keys() - self._used), proven=False)

    def forget(self, *, but: Collection[str]) -> list[LinkProven]:
        """Return the events that clear the lost state of all links except those in `but`."""
        return self.report(*sorted(self._reported.keys() - but), proven=True)

    def report_ports(self, is_silent: Callable[[int], bool]) -> list[PortsChanged]:
        """Return an event if any interface's state has changed.

        `is_silent(index)` is true after a failed link check.
        """
        silent = [view.name for index, view in self._selection.interfaces.items() if is_silent(index)]
        states = dict(self.unusable)
        for name in sorted(self.left.union(silent)):
            if states.get(name, PortState.DOWN) is PortState.DOWN:
                states[name] = PortState.LOST
        before = self._ports
        self._ports = tuple(self._selection.ports(states)) if states else ()
        return [PortsChanged(self._ports)] if self._ports != before else []
