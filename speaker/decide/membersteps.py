"""Passes a change of the ring's members to the election in steps, so that no batch computes too many hashes. Pure."""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import NamedTuple

from cluster.address import Address, Network
from election.election import Election
from speaker.decide.changes import Trigger
from speaker.decide.queries import Lost


class MemberSteps:
    """Applies membership changes to the election a few at a time.

    `moved` is called with the addresses whose owner changed, and the cause.
    """

    def __init__(self, election: Election, moved: Callable[[Iterable[Address], str], None]) -> None:
        self.counted: dict[str, frozenset[Network]] | None = None
        """The members applied to the election, each with the prefixes that it cannot serve. None without a ring."""
        self._due: dict[str, frozenset[Network]] | None = None
        """The desired membership, which `advance` applies to the election step by step."""
        self._causes: dict[str, str] = {}
        """The cause of each member's change that has not been applied to the election yet."""
        self._election = election
        self._moved = moved

    @property
    def pending(self) -> bool:
        """Whether `advance` has work to do."""
        return bool(self._causes) or (self.counted is None and self._due is not None)

    def ring_off(self, cause: str) -> None:
        """Make the election treat every node as having a live speaker, because the ring is disabled."""
        self.counted = None
        self._due = None
        self._causes.clear()
        self._moved(self._election.set_members(None), cause)

    def want(self, live: Collection[str] | Lost, cause: str) -> bool:
        """Set the desired membership. Return whether that removes any member."""
        due = live if isinstance(live, Mapping) else dict.fromkeys(live, frozenset[Network]())
        self._due = self._due or {}
        gone = self._due.keys() - due.keys()
        for name in (*gone, *due):
            self.want_one(name, due.get(name), cause)
        return bool(gone)

    def want_one(self, name: str, lost: frozenset[Network] | None, cause: str) -> bool:
        """Queue a change of one ring member for the election. Return True if the change removes the member.

        `lost` has the prefixes that the member cannot serve, or is None to remove the member.
        """
        due = self._due or {}
        self._due = due
        if lost == due.get(name):
            return False
        if lost is None:
            del due[name]
        else:
            due[name] = lost
        if lost == (self.counted or {}).get(name):
            del self._causes[name]
        else:
            self._causes[name] = cause
        return lost is None

    def advance(self, at_once: int) -> None:
        """Apply at most `at_once` pending membership changes to the election."""
        if self._due is None:
            return
        if self.counted is None:
            self.counted = {}
            self._moved(self._election.set_members(()), Trigger.JOINED)
        for name, lost in _steps(sorted(self._causes), self.counted, self._due)[:at_once]:
            cause = self._causes[name]
            if lost is None:
                del self.counted[name]
                self._moved(self._election.set_member(name, alive=False), cause)
                self._moved(self._election.set_lost(name, frozenset()), cause)
            else:
                self.counted[name] = lost
                self._moved(self._election.set_lost(name, lost), cause)
                self._moved(self._election.set_member(name, alive=True), cause)
            if lost == self._due.get(name):
                del self._causes[name]


class _Step(NamedTuple):
    """One membership change. `lost` has the prefixes that the member cannot serve, or is None to remove it."""

    name: str
    lost: frozenset[Network] | None


def _steps(names: Collection[str], counted: Lost, due: Lost) -> list[_Step]:
    """Return the steps from the applied membership `counted` to the desired one `due`, for the given members.

    Steps that take addresses away from members come before steps that give them addresses.
    """
    gone = [_Step(name, None) for name in names if name not in due]
    changed = [_Step(name, due[name]) for name in names if name in due]
    known = [name for name, _ in changed if name in counted]
    losing = [_Step(name, counted[name] | due[name]) for name in known if not due[name] <= counted[name]]
    return list(dict.fromkeys([*gone, *losing, *changed]))
