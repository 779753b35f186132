"""Reacts when interfaces appear, disappear or fail their link check, and informs the speaker. Sans-IO."""

from collections.abc import Iterable, Mapping

from announcer.layer2.announcements import Announcements
from announcer.layer2.answered import AnsweredRequests
from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.counts import Tally
from announcer.layer2.lostlinks import LostLinks
from announcer.layer2.messages import (
    InterfaceFailed,
    InterfacesChanged,
    ResponderEvent,
)
from announcer.layer2.segment.interfaces import MAX_INTERFACES, InterfaceView
from announcer.layer2.segment.linkcheck import LinkCheck
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.ports import PortState
from announcer.layer2.segment.requesters import Requesters
lazy from announcer.layer2.segment.groups import Groups


class Links:
    """Tracks the interfaces in use, and passes their changes to the claims and announcements.

    `table` is a live view of the announced addresses. Events for the speaker are appended to `outputs`.
    """

    def __init__(
        self,
        *,
        neighbours: Neighbours,
        link_check: LinkCheck,
        claims: ClaimBook,
        table: Mapping[bytes, Tally],
        announcements: Announcements,
        answered: AnsweredRequests,
        requesters: Requesters,
        groups: Groups | None,
        outputs: list[ResponderEvent],
    ) -> None:
        self._neighbours = neighbours
        self._link_check = link_check
        self._claims = claims
        self._table = table
        self._announcements = announcements
        self._answered = answered
        self._requesters = requesters
        self._groups = groups
        self._outputs = outputs
        self._interfaces: dict[int, InterfaceView] = {}
        self._interfaces_reported = False
        self._lost = LostLinks(neighbours.selection, neighbours.members)

    @property
    def interfaces(self) -> Mapping[int, InterfaceView]:
        """A live view of the interfaces in use, by index."""
        return self._interfaces

    def set_interfaces(
        self, interfaces: Iterable[InterfaceView], successors: Mapping[str, str], now: float
    ) -> bool:
        """Use these interfaces from now on. Return False if nothing has changed.

        `successors` maps the name of a replaced interface to that of its replacement.
        """
        qualified = tuple(interfaces)
        wanted = {view.index: view for view in qualified[:MAX_INTERFACES]}
        succeeded = self._neighbours.replace(successors)
        if wanted == self._interfaces and self._interfaces_reported and not succeeded:
            return False
        for view in qualified[MAX_INTERFACES:]:
            self._outputs.append(InterfaceFailed(view.name, f"more than {MAX_INTERFACES} interfaces qualify"))
        self._interfaces_reported = True
        self._answered.count(now)
        before = dict(self._interfaces)
        self._interfaces.clear()
        self._interfaces.update(wanted)
        if any(self._neighbours.members.members_on(index) for index in before.keys() - wanted.keys()):
            # Announce again on the remaining interfaces, because clients may have cached the removed one's MAC.
            self._claims.repeat(self._table, now)
        # `_neighbours` is updated before the other parts, because it selects the interfaces for each address.
        self._neighbours.set_interfaces(wanted, now)
        self._lost.refresh()
        if self._groups is not None:
            self._groups.report_all()
        for index in before.keys() - wanted.keys():
            self._requesters.stop_interface(index)
        self._outputs += self._announcements.set_interfaces(wanted, self._table.keys(), now)
        self._outputs.append(InterfacesChanged(tuple(wanted.values())))
        # Report each link's state, because an interface may have taken another's name. Report lost links first, so that
        # the speaker never briefly considers this node eligible to own their addresses.
        for index, view in sorted(wanted.items(), key=lambda item: not self._link_check.is_lost(item[0])):
            self._outputs += self._lost.report(view.name, proven=not self._link_check.is_lost(index))
        self._outputs += self._lost.report_down()
        self._claims.interfaces_changed(now)
        self._report_vanished_links()
        self._link_check.watch(self._claims.sole_homes(), now)
        return True

    def forget_deleted(self, names: Iterable[str], now: float) -> bool:
        """Forget the interfaces that are not among the kernel's `names`. Return True if claims may have changed.

        A deleted interface that led to other ring members is still remembered, so that this node leaves the addresses
        of that segment to them.
        """
        kept = {*names, *self._neighbours.members.left_behind(living=False)}
        self._outputs += self._lost.forget(but=kept)
        forgotten = self._neighbours.selection.forget_prefixes(but=kept)
        if forgotten:
            self._claims.interfaces_changed(now)
        return forgotten

    def set_unusable(self, unusable: Mapping[str, PortState]) -> None:
        """Record why each of the named interfaces cannot be used, and report any change."""
        self._lost.unusable = unusable
        self._outputs += self._lost.report_ports(self._link_check.is_lost)

    def members_joined(self) -> None:
        """Report the links' states to the speaker again after members have joined the ring.

        A join can change a state: a vanished interface is reported as lost once a member on its segment is alive, and
        so could take over its addresses.
        """
        self._lost.refresh()
        self._report_vanished_links()
        self._outputs += self._lost.report_ports(self._link_check.is_lost)

    def apply_check_results(self, now: float) -> None:
        """Apply the results of the link checks, and report them to the speaker.

        The addresses on a failed link are withdrawn. On a recovered link, the members are asked to announce their
        MACs.
        """
        for index, proven in self._link_check.take_changes():
            if proven:
                self._neighbours.hellos.request_greetings(index, now)
            else:
                self._claims.link_lost(index, now)
            self._outputs += self._lost.report(self._interfaces[index].name, proven=proven)
            self._outputs += self._lost.report_ports(self._link_check.is_lost)

    def _report_vanished_links(self) -> None:
        """Report each vanished interface that led to other members as lost, so that they take over its addresses."""
        self._outputs += self._lost.report(*sorted(self._lost.left), proven=False)
