"""Passes a change of the ring's members to the election in steps, so that no batch computes too many hashes. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import NamedTuple

from cluster.address import Address, Network
from election.election import Election
from speaker.decide.queries import Lost


class MemberSteps:
    """`moved` gets the addresses whose owner changed, and the cause."""

    def __init__(self, election: Election, moved: Callable[[Iterable[Address], str], None]) -> None:
        self.counted: dict[str, frozenset[Network]] | None = None
        """The members that the election has. None without a ring."""
        self._due: dict[str, frozenset[Network]] | None = None
        """The members to reach."""
        self._causes: dict[str, str] = {}
        """The cause for each member that differs between the two."""
        self._election = election
        self._moved = moved

    @property
    def pending(self) -> bool:
        """Whether `advance` has work to do."""
        return bool(self._causes) or (self.counted is None and self._due is not None)

    def ring_off(self, cause: str) -> None:
        """Let every node count as a member, at once."""
        self.counted = self._due = None
        self._causes.clear()
        self._moved(self._election.set_members(None), cause)

    def want(self, live: Collection[str] | Lost, cause: str) -> bool:
        """Set the members to reach. Returns whether one has gone."""
        due = live if isinstance(live, Mapping) else dict.fromkeys(live, frozenset[Network]())
        self._due = self._due or {}
        gone = self._due.keys() - due.keys()
        for name in (*gone, *due):
            self.want_one(name, due.get(name), cause)
        return bool(gone)

    def want_one(self, name: str, lost: frozenset[Network] | None, cause: str) -> bool:
        """Set one member's lost prefixes, or remove the member with None. Returns whether it has gone."""
        due = self._due = self._due or {}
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
        """Take at most `at_once` steps."""
        if self._due is None:
            return
        if self.counted is None:
            self.counted = {}
            self._moved(self._election.set_members(()), "joined")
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
    """A change of one member: the prefixes that it has lost afterwards, or None if it is gone."""

    name: str
    lost: frozenset[Network] | None


def _steps(names: Collection[str], counted: Lost, due: Lost) -> list[_Step]:
    """The steps for these changed members. Those that take addresses from members come before those that give some."""
    gone = [_Step(name, None) for name in names if name not in due]
    changed = [_Step(name, due[name]) for name in names if name in due]
    known = [name for name, _ in changed if name in counted]
    losing = [_Step(name, counted[name] | due[name]) for name in known if not due[name] <= counted[name]]
    return list(dict.fromkeys([*gone, *losing, *changed]))
