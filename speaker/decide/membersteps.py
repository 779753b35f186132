"""Passes a change of the ring's members to the election in steps, so that no batch computes too many hashes. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import NamedTuple

from cluster.address import Address, Network
from election.election import Election
from speaker.decide.queries import Lost


class MemberSteps:
    """`due` are the members to reach, or None without a ring. `moved` gets the addresses whose owner changed, and the cause."""

    def __init__(self, election: Election, moved: Callable[[Iterable[Address], str], None]) -> None:
        self.due: Lost | None = None
        self._election = election
        self._moved = moved
        self._causes: dict[str, str] = {}

    def want(self, live: Collection[str] | Lost, cause: str) -> bool:
        """Set the members to reach. Returns whether one has gone."""
        due = dict(live) if isinstance(live, Mapping) else dict.fromkeys(live, frozenset[Network]())
        before, self.due = self.due or {}, due
        changed = (name for name in due.keys() | before.keys() if due.get(name) != before.get(name))
        self._causes.update(dict.fromkeys(changed, cause))
        return bool(before.keys() - due.keys())

    def advance(self, members: Lost | None, at_once: int) -> Lost | None:
        """Take at most `at_once` steps from the `members` that the election has. Returns those that it has then."""
        due = self.due
        if due is None or due == members:
            return members
        counted = dict(members or {})
        if members is None:
            self._moved(self._election.set_members(()), "joined")
        for name, lost in _steps(counted, due)[:at_once]:
            cause = self._causes.get(name, "joined")
            if lost is None:
                del counted[name]
                self._moved(self._election.set_members(counted), cause)
            else:
                counted[name] = lost
            self._moved(self._election.set_lost(name, lost or frozenset()), cause)
            if lost is not None:
                self._moved(self._election.set_members(counted), cause)
            if counted.get(name) == due.get(name):
                self._causes.pop(name, None)
        return counted


class _Step(NamedTuple):
    """A change of one member: the prefixes that it has lost afterwards, or None if it is gone."""

    name: str
    lost: frozenset[Network] | None


def _steps(counted: Lost, due: Lost) -> list[_Step]:
    """The steps from one membership to the other. Those that take addresses from members come before those that give some."""
    gone = [_Step(name, None) for name in sorted(counted.keys() - due.keys())]
    changed = [_Step(name, due[name]) for name in sorted(due) if due[name] != counted.get(name)]
    known = [name for name, _ in changed if name in counted]
    losing = [_Step(name, counted[name] | due[name]) for name in known if not due[name] <= counted[name]]
    return [*gone, *losing, *(step for step in changed if step not in losing)]
