"""Which links the speaker is told are lost: those that carry nothing, and those without which an address has no home. Sans-IO.

`LinkProven` covers the addresses in a link's prefixes. For all others, the speaker decides by `PortsChanged`.
"""

from collections.abc import Callable, Collection, Mapping

from announcer.layer2.messages import LinkProven, PortsChanged
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.ports import Port, PortState
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.wire.frame import Network


class LostLinks:
    """Tells each link once, by name: methods return what is to be said."""

    def __init__(self, selection: InterfaceSelection, members: MemberTable) -> None:
        self._selection = selection
        self._members = members
        self._used: frozenset[str] = frozenset()
        self._reported: dict[str, tuple[Network, ...]] = {}
        """Those told as lost, with the prefixes that are missed with them."""
        self.left: frozenset[str] = frozenset()
        """Interfaces that are gone, and on which members were heard that have lived since."""
        self.unusable: Mapping[str, PortState] = {}
        """The kernel's links that cannot be used."""
        self._ports: tuple[Port, ...] = ()

    def refresh(self) -> None:
        """Other interfaces are in use, or members are back, as `neighbours` knows by now."""
        self._used = frozenset(view.name for view in self._selection.interfaces.values())
        left = self._members.left_behind
        self.left = (self.left & left(living=False) | left(living=True)) - self._used

    def report(self, *names: str, proven: bool) -> list[LinkProven]:
        """These links are lost, or back. If it is the only one in use, all addresses miss it; else those in its prefixes that no other has."""
        events = []
        for name in names:
            alone = self._used == {name}
            prefixes = () if alone else self._selection.missing(name)
            if proven or not (alone or prefixes):
                if self._reported.pop(name, None) is not None:
                    events.append(LinkProven(name, True))
            elif self._reported.get(name) != prefixes:
                self._reported[name] = prefixes
                events.append(LinkProven(name, False, prefixes))
        return events

    def report_down(self) -> list[LinkProven]:
        """Links told as lost that are in use no more: what is missed with them may be another by now."""
        return self.report(*sorted(self._reported.keys() - self._used), proven=False)

    def forget(self, *, but: Collection[str]) -> list[LinkProven]:
        """Links that nothing waits for are lost no more."""
        return self.report(*sorted(self._reported.keys() - but), proven=True)

    def report_ports(self, is_silent: Callable[[int], bool]) -> list[PortsChanged]:
        """The states of the interfaces, if they have changed. `is_silent` takes the index of one in use."""
        silent = [view.name for index, view in self._selection.interfaces.items() if is_silent(index)]
        states = dict(self.unusable)
        for name in sorted(self.left.union(silent)):
            if states.get(name, PortState.DOWN) is PortState.DOWN:
                states[name] = PortState.LOST
        before, self._ports = self._ports, tuple(self._selection.ports(states)) if states else ()
        return [PortsChanged(self._ports)] if self._ports != before else []
