"""Keeps the maps of the spread addresses up to date, and turns them into entries of the relay's rules. Pure.

A map names neighbours by number. So a neighbour that is no longer proven gets no packet from the next Commit on, even
while the maps are still being computed.
"""

from __future__ import annotations

from array import array
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from itertools import cycle
from typing import Final, NamedTuple

from announcer.relay.messages import (
    HOP_BITS,
    MAX_MAPS,
    BucketMap,
    Command,
    Neighbour,
    OtherPort,
    SpreadAddress,
)
from cluster.address import Address
from election import spread
from election.spread import Spread, SpreadRule
from speaker.relay.topology import Link

LINGER_S: Final = 3600.0
"""How long open connections are still searched after an address has stopped being spread."""
_BUCKET_WORK: Final = 3
"""In the planner's units, besides a quarter for each node."""


class _Inputs(NamedTuple):
    """All that a map's hops depend on. `numbers` lacks this node."""

    weights: Mapping[str, int]
    holders: Mapping[str, int]
    numbers: Mapping[str, int]


@dataclass(slots=True, eq=False)
class _Map:
    """The buckets of one rule on one link. `number` is 0 while the map is beyond the limit."""

    link: Link
    rule: SpreadRule
    number: int = 0
    users: dict[Address, None] = field(default_factory=dict)
    written: _Inputs | None = None
    computing: _Inputs | None = None
    hops: array[int] = field(default_factory=lambda: array("I"))
    """Of the parts that are computed so far."""


@dataclass(slots=True)
class _Spread:
    """A spread address, and the entries that the rules have for it."""

    how: Spread
    other_ports: frozenset[OtherPort] = frozenset()
    maps: tuple[_Map, ...] = ()
    entries: frozenset[SpreadAddress | OtherPort] = frozenset()


class SpreadPlanner:
    """Part of the planner. The inputs queue work, `step` does it, and `take_commands` has the entries."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._now = 0.0
        self._eligible = self._maintenance = frozenset[str]()
        self._proven: Mapping[Link, Mapping[str, bytes]] = {}
        self._neighbours: dict[tuple[Link, str], Neighbour] = {}
        self._turns = cycle(range(1, 2**HOP_BITS))
        self._addresses: dict[Address, _Spread] = {}
        self._lingering: dict[Address, float] = {}
        """Until when, the earliest first."""
        self._maps: dict[tuple[Link, SpreadRule], _Map] = {}
        self._free = {version: list(range(MAX_MAPS, 0, -1)) for version in (4, 6)}
        self._new: dict[_Map, None] = {}
        self._stale: dict[_Map, None] = {}
        self._commands: list[Command] = []

    # Input

    def set_time(self, now: float) -> None:
        """Forget the addresses that have lingered long enough."""
        self._now = now
        while self._lingering and next(iter(self._lingering.values())) <= now:
            self.set_address(next(iter(self._lingering)), (), None)

    def set_nodes(self, eligible: frozenset[str], maintenance: frozenset[str]) -> None:
        """Set the nodes that may announce addresses, and those in maintenance."""
        if (eligible, maintenance) != (self._eligible, self._maintenance):
            self._eligible, self._maintenance = eligible, maintenance
            self._look_again()

    def set_proven(self, proven: Mapping[Link, Mapping[str, bytes]]) -> None:
        """Set the packed address of each proven neighbour."""
        if proven != self._proven:
            self._proven = proven
            self._number_neighbours()
            self._look_again()

    def set_address(
        self,
        address: Address,
        links: Collection[Link],
        how: Spread | None,
        other_ports: frozenset[OtherPort] = frozenset(),
    ) -> None:
        """Say how an address is spread on its links. If it has links but is no longer spread, it lingers."""
        known = self._addresses.get(address)
        if known is None:
            if how is None or not links:
                return
            known = self._addresses[address] = _Spread(how)
        if how is None and links:
            self._lingering.setdefault(address, self._now + LINGER_S)
        else:
            self._lingering.pop(address, None)
        known.how, known.other_ports = how or known.how, other_ports
        had_maps = bool(self._maps)
        # Releasing comes first. A map that only this address used is then rewritten in place.
        for each in known.maps:
            if each.link not in links or each.rule != known.how.rule:
                self._release(each, address)
        known.maps = tuple(self._acquire(link, known.how.rule, address) for link in links)
        self._write(address)
        if not links:
            del self._addresses[address]
        if had_maps != bool(self._maps):
            self._number_neighbours()
        self._admit_waiting(address.version)

    # Results

    def __bool__(self) -> bool:
        """Whether any address is spread, or lingers."""
        return bool(self._addresses)

    @property
    def pending(self) -> bool:
        """Whether `step` or `take_commands` has work to do."""
        return bool(self._new or self._stale or self._commands)

    @property
    def consistent(self) -> bool:
        """Whether the entries so far may be committed: every map that they name is among them."""
        return not self._new

    def step(self, allowed: int) -> bool:
        """Compute maps, new ones first, for about so much work. Returns whether one was finished."""
        work, finished = 0, False
        while (queue := self._new or self._stale) and work < allowed:
            each = next(iter(queue))
            if each.computing is None:
                inputs = self._inputs(each)
                work += len(inputs.holders)
                if inputs == each.written:
                    del queue[each]
                    continue
                each.computing = inputs
            work += self._compute_part(each, each.computing)
            if len(each.hops) == spread.BUCKETS:
                self._commands.append(BucketMap(each.link.version, each.number, each.hops.tobytes()))
                each.written, each.computing, each.hops, finished = each.computing, None, array("I"), True
                del queue[each]
                self._stale[each] = None  # The nodes may have changed meanwhile.
        return finished

    def take_commands(self) -> list[Command]:
        """The entries since the last call."""
        commands, self._commands = self._commands, []
        return commands

    def shares(self, address: Address) -> dict[Link, dict[str, float]]:
        """Each node's fraction of the address's new connections, on each link where it has a map."""
        known = self._addresses.get(address) if address not in self._lingering else None
        maps = known.maps if known is not None else ()
        return {each.link: spread.shares(each.written.weights) for each in maps if each.written is not None}

    def lacks_map(self, address: Address) -> bool:
        """Whether the address asks for spreading, but is beyond the limit on maps."""
        known = self._addresses.get(address) if address not in self._lingering else None
        return known is not None and not all(each.number for each in known.maps)

    # Internals

    def _acquire(self, link: Link, rule: SpreadRule, address: Address) -> _Map:
        found = self._maps.get((link, rule))
        if found is None:
            found = self._maps[link, rule] = _Map(link, rule)
            self._admit(found)
        found.users[address] = None
        return found

    def _release(self, used: _Map, address: Address) -> None:
        del used.users[address]
        if not used.users:
            del self._maps[used.link, used.rule]
            self._take_number(used)

    def _admit(self, waiting: _Map) -> None:
        if free := self._free[waiting.link.version]:
            waiting.number = free.pop()
            self._new[waiting] = None
            for address in waiting.users:
                self._write(address)

    def _take_number(self, used: _Map) -> None:
        if used.number:
            self._commands.append(BucketMap(used.link.version, used.number))
            self._free[used.link.version].append(used.number)
            self._new.pop(used, None)
            self._stale.pop(used, None)
            used.number, used.written, used.computing, used.hops = 0, None, None, array("I")

    def _admit_waiting(self, version: int) -> None:
        """Give free numbers to the maps that have waited longest. A map that only lingers gives way."""
        if len(self._maps) == sum(MAX_MAPS - len(free) for free in self._free.values()):
            return
        if not self._free[version] and not self._lingering:
            return
        maps = [each for each in self._maps.values() if each.link.version == version]
        idle = [each for each in maps if each.users.keys() <= self._lingering.keys()]
        spare = [each for each in idle if each.number]
        for waiting in (each for each in maps if not each.number and each not in idle):
            if not self._free[version] and spare:
                self._take_number(given := spare.pop())
                for address in given.users:
                    self._write(address)
            self._admit(waiting)

    def _write(self, address: Address) -> None:
        known, lingering = self._addresses[address], address in self._lingering
        flags = known.how.by_client, not known.how.rule.serves(self._node), lingering
        entries = known.other_ports.union(
            SpreadAddress(each.link.interface, address.packed, each.number, *flags) for each in known.maps
        )
        self._commands += [each._replace(present=False) for each in known.entries - entries]
        self._commands += entries - known.entries
        known.entries = entries

    def _number_neighbours(self) -> None:
        """Numbers are given in turn, so that an outdated map does not name another node by a reused one."""
        proven = self._proven if self._maps else {}
        wanted = {(link, node): via for link, nodes in proven.items() for node, via in nodes.items()}
        for key, neighbour in list(self._neighbours.items()):
            if wanted.get(key) != neighbour.via:
                self._commands.append(self._neighbours.pop(key)._replace(present=False))
        taken = {(key[0].version, each.number) for key, each in self._neighbours.items()}
        for key in sorted(wanted.keys() - self._neighbours.keys()):
            turns = (next(self._turns) for _ in range(1, 2**HOP_BITS))
            if number := next((each for each in turns if (key[0].version, each) not in taken), 0):
                taken.add((key[0].version, number))
                self._neighbours[key] = Neighbour(number, wanted[key])
                self._commands.append(self._neighbours[key])

    def _look_again(self) -> None:
        self._stale.update((each, None) for each in self._maps.values() if each.number)

    def _inputs(self, wanted: _Map) -> _Inputs:
        link = wanted.link
        nodes = {
            self._node,
            *(node for node in self._proven.get(link, ()) if (link, node) in self._neighbours),
        }
        holders = spread.holders(wanted.rule, nodes)
        # Without a node for new connections, open ones must still be found.
        weights = spread.weights(wanted.rule, nodes, self._eligible, self._maintenance) or holders
        numbers = {node: self._neighbours[link, node].number for node in holders if node != self._node}
        return _Inputs(weights, holders, numbers)

    def _compute_part(self, wanted: _Map, inputs: _Inputs) -> int:
        """Returns the work done."""
        size = spread.BUCKETS // spread.PARTS
        if not inputs.numbers:
            wanted.hops.extend([0] * size)
            return 1
        numbers = dict[str | None, int]([(None, 0), *inputs.numbers.items()])
        part = spread.buckets(inputs.weights, inputs.holders, len(wanted.hops) // size, self._node)
        packed = {}
        for bucket in set(part):
            target, first, following = spread.hops(bucket, self._node)
            packed[bucket] = numbers[target] | numbers[first] << HOP_BITS | numbers[following] << 2 * HOP_BITS
        wanted.hops.extend([packed[bucket] for bucket in part])
        return size * (_BUCKET_WORK + len(inputs.holders) // 4)
