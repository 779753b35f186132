"""What a trip records, and which promises it has broken."""

import itertools
from collections.abc import Iterator
from typing import NamedTuple

import msgspec


class State(msgspec.Struct, frozen=True):
    """The cluster at rest.

    `addresses` are by Service. `paths` has the attributes that the router has for each prefix, by node.
    `bfd` lists the nodes whose BFD session is up.
    """

    addresses: dict[str, str]
    paths: dict[str, dict[str, str]]
    bfd: list[str]


class Change(NamedTuple):
    """From `at` on, the router's kernel sends an address to these nodes."""

    at: float
    address: str
    nodes: tuple[str, ...]


class Gap(NamedTuple):
    """A time in which a node or an address lacked routes."""

    began: float
    ended: float
    who: str


class Command(msgspec.Struct, frozen=True):
    """A line of the manual, and its exit status."""

    line: str
    began: float
    ended: float
    status: int


class Leg(msgspec.Struct, frozen=True, kw_only=True):
    """One direction. Times are seconds from its first command, and `seconds` run until the cluster is at rest.

    `changes` begin with each address's route at time 0. `requests` has the failed and all requests of each Service,
    and `connections` the broken and all connections.
    `unrest` says what was still missing if the cluster did not come to rest.
    """

    commands: list[Command]
    seconds: float
    changes: list[Change]
    requests: dict[str, tuple[int, int]]
    connections: dict[str, tuple[int, int]]
    after: State
    unrest: str = ""

    def fewest_hops(self) -> dict[str, int]:
        """The smallest number of next hops that each address had."""
        addresses = dict.fromkeys(change.address for change in self.changes)
        return {
            address: min(len(change.nodes) for change in self.changes if change.address == address)
            for address in addresses
        }

    def unrouted(self) -> list[Gap]:
        """When an address had no route."""
        return self._gaps((at, {name for name in now if not now[name]}) for at, _, now in self._tables())

    def absences(self) -> list[Gap]:
        """When a node lacked a route that it had at the beginning."""
        return self._gaps(
            (at, {node for name in now for node in first[name] - now[name]})
            for at, first, now in self._tables()
        )

    def _tables(self) -> Iterator[tuple[float, dict[str, set[str]], dict[str, set[str]]]]:
        first: dict[str, set[str]] = {}
        now: dict[str, set[str]] = {}
        for at, address, nodes in self.changes:
            now[address] = set(nodes)
            first.setdefault(address, now[address])
            yield at, first, now

    def _gaps(self, lacking: Iterator[tuple[float, set[str]]]) -> list[Gap]:
        since: dict[str, float] = {}
        found = []
        for at, names in [*lacking, (self.seconds, set())]:
            found += [Gap(began, at, name) for name, began in since.items() if name not in names]
            since = {name: since.get(name, at) for name in names}
        return sorted(found)


class Trip(msgspec.Struct, kw_only=True):
    """One case in one lab. After an `error` it has only the legs before that. `load` is the load average at the end."""

    case: str
    commit: str
    versions: str
    before: State | None = None
    legs: dict[str, Leg] = {}
    error: str = ""
    load: float = 0.0

    def complaints(self) -> list[str]:
        """The broken promises. Failed requests and broken connections are only reported."""
        found = [f"{name}: {text}" for name, leg in self.legs.items() for text in _broken(self.before, leg)]
        return [*found, self.error] if self.error else found


def _broken(before: State, leg: Leg) -> Iterator[str]:
    for command in leg.commands:
        if command.status:
            yield f"`{command.line}` ended with {command.status}"
    if leg.unrest:
        yield leg.unrest
    yield from (f"{gap.who} had no route for {gap.ended - gap.began:.2f} s" for gap in leg.unrouted())
    for earlier, later in itertools.combinations(leg.absences(), 2):
        if later.began < earlier.ended:
            yield f"{later.who} lost routes at {later.began:.1f} s, before {earlier.who} had its routes again"
    for field in State.__struct_fields__:
        old = getattr(before, field)
        new = getattr(leg.after, field)
        if old != new:
            yield f"{field} changed from {old} to {new}"
