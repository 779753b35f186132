"""Maintains the bucket maps, which assign a spread address's clients to nodes by hash, as rule entries. Pure.

A map holds node numbers, which a separate table translates to IPs. Deleting a failed node from that table stops
traffic to it without waiting for the maps to be recomputed. Each namespace has an equal quota of maps, and the
namespaces' maps are computed round-robin.
"""

from array import array
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import IntEnum, auto
from itertools import chain, cycle
from typing import Final, NamedTuple

from announcer.relay.messages import (
    HOP_BITS,
    MAX_MAPS,
    BucketMap,
    Command,
    NeighbourNumber,
    OtherPort,
    SpreadAddress,
)
from cluster.address import Address
from election import spread
from election.spread import Spread, SpreadRule
from speaker.relay.topology import Link

LINGER_S: Final = 3600.0
"""How long packets of open connections are still relayed to their node after an address has stopped being spread.

Connections that last longer can be reset.
"""
_BUCKET_WORK: Final = 3
"""The estimated microseconds needed to assign one hash bucket to a node. Each candidate node adds 0.25."""


class _Inputs(NamedTuple):
    """The inputs of a bucket map, which assigns clients to nodes by hash. Each is keyed by node name.

    `weights` divides the new connections. `holders` has the weights of the nodes that may have open connections.
    `numbers` has the IDs by which the map refers to the other nodes.
    """

    weights: Mapping[str, int]
    holders: Mapping[str, int]
    numbers: Mapping[str, int]


class _Claim(IntEnum):
    """A bucket map's priority for one of the MAX_MAPS slots. At the limit, a map evicts one with a lower priority."""

    LINGERING = auto()
    SURPLUS = auto()
    """Each namespace that needs this bucket map has already used up its share of the MAX_MAPS slots."""
    OUTDATED = auto()
    """The bucket map is obsolete, but an address uses it until a replacement that is entitled to a slot is ready."""
    SHARE = auto()


@dataclass(slots=True, eq=False)
class _Map:
    """The bucket map of one spreading rule on one link. `number` is its slot in the rules, or 0 while it has none."""

    link: Link
    rule: SpreadRule
    number: int = 0
    wanted_by: set[Address] = field(default_factory=set)
    namespaces: Counter[str] = field(default_factory=Counter)
    """For each namespace, the number of its Service addresses that need this bucket map."""
    used_by: set[Address] = field(default_factory=set)
    """The addresses whose rule entries refer to this map. An address keeps its old map until the new one is ready."""
    ready: bool = False
    """Whether this bucket map has been computed. Until then, its slot may still hold the map that it replaces."""
    written: _Inputs | None = None
    computing: _Inputs | None = None
    hops: array[int] = field(default_factory=lambda: array("I"))
    """The packed next hops of the buckets that have been computed so far."""


@dataclass(slots=True)
class _Spread:
    """A spread address, and the entries that the rules have for it."""

    how: Spread
    namespace: str = ""
    other_ports: frozenset[OtherPort] = frozenset()
    wanted: dict[Link, _Map] = field(default_factory=dict)
    used: dict[Link, _Map] = field(default_factory=dict)
    entries: frozenset[SpreadAddress | OtherPort] = frozenset()


class SpreadPlanner:
    """Plans the rule entries that spread addresses' connections over several nodes.

    Setters queue work, `step` performs it, and `take_commands` returns the entries, which may be committed at any
    time.
    """

    def __init__(self, node: str) -> None:
        self._node = node
        self._now = 0.0
        self._eligible = frozenset[str]()
        self._maintenance = frozenset[str]()
        self._cordoned = frozenset[str]()
        self._last_resorts = frozenset[str]()
        self._proven: Mapping[Link, Mapping[str, bytes]] = {}
        self._neighbours: dict[tuple[Link, str], NeighbourNumber] = {}
        self._number_cycle = cycle(range(1, 2**HOP_BITS))
        self._addresses: dict[Address, _Spread] = {}
        self._lingering: dict[Address, float] = {}
        """For each address that is no longer spread, until when its open connections are relayed.

        The earliest is first.
        """
        self._maps: dict[tuple[Link, SpreadRule], _Map] = {}
        self._free = {version: list(range(MAX_MAPS, 0, -1)) for version in (4, 6)}
        self._numbered: dict[_Map, None] = {}
        self._waiting: dict[int, dict[_Map, None]] = {version: {} for version in self._free}
        self._contested: set[int] = set()
        """The IP versions with more bucket maps than slots, for which `step` must decide which maps get one."""
        self._new: dict[_Map, None] = {}
        self._stale: dict[_Map, None] = {}
        self._current: _Map | None = None
        self._in_line: list[str] = []
        """The round-robin queue of namespaces that wait for a map to be computed. The last one is being served."""
        self._commands: list[Command] = []

    # Inputs: setters that record changes, and queue bucket maps for computation

    def set_time(self, now: float) -> None:
        """Advance the clock, and forget the addresses that stopped being spread more than LINGER_S ago."""
        self._now = now
        while self._lingering and next(iter(self._lingering.values())) <= now:
            self.set_address(next(iter(self._lingering)), (), None)

    def set_nodes(
        self,
        eligible: frozenset[str],
        maintenance: frozenset[str],
        cordoned: frozenset[str] = frozenset(),
        last_resorts: frozenset[str] = frozenset(),
    ) -> None:
        """Set the nodes that may get new connections, and those that rank lower for it, as `spread.weights` says."""
        before = (self._eligible, self._maintenance, self._cordoned, self._last_resorts)
        if (eligible, maintenance, cordoned, last_resorts) != before:
            self._eligible = eligible
            self._maintenance = maintenance
            self._cordoned = cordoned
            self._last_resorts = last_resorts
            self._queue_maps()

    def set_proven(self, proven: Mapping[Link, Mapping[str, bytes]]) -> None:
        """Set the packed address of each verified neighbour, and queue the bucket maps for recomputation."""
        if proven != self._proven:
            self._proven = proven
            self._number_neighbours()
            self._queue_maps()

    def set_address(
        self,
        address: Address,
        links: Collection[Link],
        how: Spread | None,
        other_ports: frozenset[OtherPort] = frozenset(),
    ) -> None:
        """Set how an address's connections are spread over nodes. Empty `links` remove the address at once.

        If `how` is None, spreading ends, but the address's bucket maps stay for LINGER_S so that open connections
        still reach their nodes. `other_ports` belong to Services that share the address and are not spread.
        """
        known = self._addresses.get(address)
        if known is None:
            if how is None or not links:
                return
            known = _Spread(how)
            self._addresses[address] = known
        if how is None and links:
            self._lingering.setdefault(address, self._now + LINGER_S)
        else:
            self._lingering.pop(address, None)
        known.how = how or known.how
        known.other_ports = other_ports if links else frozenset()
        had_maps = bool(self._maps)
        before = known.wanted
        known.wanted = {}
        for link in links:
            known.wanted[link] = self._ensure_map(link, known.how.rule)
        for bucket_map in before.values():
            bucket_map.wanted_by.remove(address)
            bucket_map.namespaces[known.namespace] -= 1
            if not bucket_map.namespaces[known.namespace]:
                del bucket_map.namespaces[known.namespace]
        known.namespace = min(known.how.services, default="").partition("/")[0]
        for bucket_map in known.wanted.values():
            bucket_map.wanted_by.add(address)
            bucket_map.namespaces[known.namespace] += 1
        for bucket_map in before.values():
            self._drop_if_unused(bucket_map)
        self._write(address)
        if not links:
            del self._addresses[address]
        if had_maps != bool(self._maps):
            self._number_neighbours()
        self._admit_waiting()

    # Outputs: computing the bucket maps and rule changes, and queries about spread addresses

    def __bool__(self) -> bool:
        """Whether any address is spread, or was within the last LINGER_S."""
        return bool(self._addresses)

    def __contains__(self, address: Address) -> bool:
        """Whether this address is spread, or was within the last LINGER_S."""
        return address in self._addresses

    @property
    def pending(self) -> bool:
        """Whether `step` or `take_commands` has work to do."""
        return bool(self._new or self._stale or self._contested or self._commands)

    def step(self, allowed: int) -> bool:
        """Compute bucket maps for an estimated `allowed` microseconds. Return whether a map was finished."""
        work = 0
        finished = False
        while self._contested:
            self._share_out(self._contested.pop())
        while work < allowed:
            bucket_map = self._choose_next_map()
            if bucket_map is None:
                break
            if bucket_map.computing is None:
                inputs = self._inputs(bucket_map)
                work += len(inputs.holders)
                bucket_map.computing = inputs
            if bucket_map.computing != bucket_map.written:
                work += self._compute_part(bucket_map, bucket_map.computing)
                if len(bucket_map.hops) < spread.BUCKETS:
                    continue
                self._commands.append(
                    BucketMap(bucket_map.link.version, bucket_map.number, bucket_map.hops.tobytes())
                )
                finished = True
            bucket_map.written = bucket_map.computing
            bucket_map.computing = None
            bucket_map.hops = array("I")
            del (self._new if bucket_map in self._new else self._stale)[bucket_map]
            self._current = None
            if bucket_map.written != self._inputs(bucket_map):
                self._stale[bucket_map] = None
            if not bucket_map.ready:
                bucket_map.ready = True
                finished = True
                for address in bucket_map.wanted_by:
                    self._write(address)
                self._admit_waiting()
        return finished

    def take_commands(self) -> list[Command]:
        """Return the rule changes that have accumulated since the last call."""
        commands = self._commands
        self._commands = []
        return commands

    def shares(self, address: Address) -> dict[Link, dict[str, float]]:
        """Each node's fraction of the address's new connections, on each link where it has a map."""
        known = self._addresses.get(address) if address not in self._lingering else None
        maps = known.used.values() if known is not None else ()
        return {
            bucket_map.link: spread.shares(bucket_map.written.weights)
            for bucket_map in maps
            if bucket_map.written is not None
        }

    def rule_of(self, address: Address) -> SpreadRule | None:
        """Return the spreading rule of an address that is spread, or was within the last LINGER_S."""
        return self._addresses[address].how.rule if address in self._addresses else None

    def targets(self, address: Address) -> set[str]:
        """Return the nodes that get a share of the address's new connections, or did until spreading was turned off."""
        maps = self._addresses[address].used.values() if address in self._addresses else ()
        return {
            node
            for bucket_map in maps
            if bucket_map.written is not None
            for node in bucket_map.written.weights
        }

    def lacks_map(self, address: Address) -> bool:
        """Whether a bucket map that the address needs has none of the MAX_MAPS slots.

        It may still use an outdated map.
        """
        known = self._addresses.get(address) if address not in self._lingering else None
        return known is not None and not all(bucket_map.number for bucket_map in known.wanted.values())

    def _ensure_map(self, link: Link, rule: SpreadRule) -> _Map:
        if (link, rule) not in self._maps:
            self._maps[link, rule] = _Map(link, rule)
            self._waiting[link.version][self._maps[link, rule]] = None
        return self._maps[link, rule]

    def _drop_if_unused(self, bucket_map: _Map) -> None:
        if not bucket_map.wanted_by and not bucket_map.used_by:
            self._release_number(bucket_map)
            self._waiting[bucket_map.link.version].pop(bucket_map, None)
            self._maps.pop((bucket_map.link, bucket_map.rule), None)

    def _release_number(self, bucket_map: _Map) -> None:
        if bucket_map.number:
            if bucket_map.written is not None:
                self._commands.append(BucketMap(bucket_map.link.version, bucket_map.number))
            self._free[bucket_map.link.version].append(bucket_map.number)
            self._waiting[bucket_map.link.version][bucket_map] = None
            for queue in (self._numbered, self._new, self._stale):
                queue.pop(bucket_map, None)
            bucket_map.number = 0
            bucket_map.ready = False
            bucket_map.written = None
            bucket_map.computing = None
            bucket_map.hops = array("I")

    def _give_number(self, waiting: _Map, number: int) -> None:
        del self._waiting[waiting.link.version][waiting]
        waiting.number = number
        self._numbered[waiting] = None
        self._new[waiting] = None

    def _admit_waiting(self) -> None:
        """Give each waiting bucket map one of the MAX_MAPS slots in the rules. If too few are free, `step` chooses."""
        if not any(self._waiting.values()):
            return
        for outdated in [bucket_map for bucket_map in self._numbered if not bucket_map.wanted_by]:
            if outdated.used_by:
                self._rewrite_in_place(outdated)
        for version, waiting in self._waiting.items():
            if len(waiting) > len(self._free[version]):
                self._contested.add(version)
            else:
                for bucket_map in list(waiting):
                    self._admit(bucket_map)

    def _admit(self, waiting: _Map) -> None:
        self._give_number(waiting, self._free[waiting.link.version].pop())
        for address in waiting.wanted_by:
            self._write(address)

    def _share_out(self, version: int) -> None:
        """Give slots to the waiting bucket maps by priority, evicting lower priorities. The oldest map wins a tie."""
        claims = self._claims(version)
        weakest_last = sorted(
            (bucket_map for bucket_map in self._numbered if bucket_map.link.version == version),
            key=claims.__getitem__,
            reverse=True,
        )
        for waiting in sorted(self._waiting[version], key=claims.__getitem__, reverse=True):
            while not self._free[version]:
                if not weakest_last or claims[weakest_last[-1]] >= claims[waiting]:
                    return
                given = weakest_last.pop()
                self._release_number(given)
                for address in given.used_by | given.wanted_by:
                    self._write(address)
            self._admit(waiting)

    def _claims(self, version: int) -> Mapping[_Map, _Claim]:
        """Return each bucket map's priority for one of the MAX_MAPS slots in the rules.

        Each namespace is entitled to an equal share of the slots. Its share goes first to maps that already have a
        slot, then to those without, and last to the maps of addresses that are no longer spread.
        """
        wishes = [
            (address in self._lingering, wanted, known)
            for address, known in self._addresses.items()
            if address.version == version
            for wanted in known.wanted.values()
        ]
        wishes.sort(key=lambda wish: (wish[0], not wish[1].number))
        within: dict[str, set[_Map]] = {known.namespace: set() for _, _, known in wishes}
        share = max(MAX_MAPS // max(len(within), 1), 1)
        claims = defaultdict[_Map, _Claim](lambda: _Claim.LINGERING)
        for lingers, wanted, known in wishes:
            own = within[known.namespace]
            if len(own) < share:
                own.add(wanted)
            claim = _Claim.SHARE if wanted in own else _Claim.LINGERING if lingers else _Claim.SURPLUS
            claims[wanted] = max(claims[wanted], claim)
            if used := known.used.get(wanted.link):
                claims[used] = max(claims[used], min(claim, _Claim.OUTDATED))
        return claims

    def _choose_next_map(self) -> _Map | None:
        """Return the next bucket map to compute.

        Namespaces get one map each in rotation, new maps before stale ones.
        """
        if self._current in self._new or self._current in self._stale:
            return self._current
        first: dict[str, _Map] = {}
        for bucket_map in chain(self._new, self._stale):
            for namespace in bucket_map.namespaces or [self._addresses[min(bucket_map.used_by)].namespace]:
                first.setdefault(namespace, bucket_map)
        served = self._in_line[-1:]
        line = sorted(dict.fromkeys(chain(self._in_line, first)), key=served.__contains__)
        line = [namespace for namespace in line if namespace in first]
        self._in_line = line[1:] + line[:1]
        self._current = first[line[0]] if line else None
        return self._current

    def _rewrite_in_place(self, outdated: _Map) -> None:
        """Let a new bucket map take over the slot of `outdated`, if all addresses using `outdated` need that new map.

        Only the differences between the two maps then have to be written to nftables.
        """
        link = outdated.link
        successor = self._addresses[next(iter(outdated.used_by))].wanted[link]
        if successor.number or not outdated.used_by <= successor.wanted_by:
            return
        self._give_number(successor, outdated.number)
        successor.written = outdated.written
        successor.used_by = outdated.used_by
        del self._maps[link, outdated.rule]
        for queue in (self._numbered, self._new, self._stale):
            queue.pop(outdated, None)
        for address in successor.used_by:
            self._addresses[address].used[link] = successor
        for address in successor.wanted_by:
            self._write(address)

    def _write(self, address: Address) -> None:
        """Switch the address to those of its maps that are ready, and bring its entries up to date."""
        known = self._addresses[address]
        lingering = address in self._lingering
        before = known.used
        known.used = {
            link: bucket_map
            for link, bucket_map in before.items()
            if link in known.wanted and bucket_map.number
        }
        known.used.update((link, bucket_map) for link, bucket_map in known.wanted.items() if bucket_map.ready)
        for bucket_map in before.values():
            bucket_map.used_by.remove(address)
        for bucket_map in known.used.values():
            bucket_map.used_by.add(address)
        for bucket_map in before.values():
            self._drop_if_unused(bucket_map)
        flags = known.how.by_client, not known.how.rule.serves(self._node), lingering
        entries = known.other_ports.union(
            SpreadAddress(link.interface, address.packed, number, *flags, bool(wanted.number and not number))
            for link, wanted in known.wanted.items()
            for number in [known.used[link].number if link in known.used else 0]
        )
        self._commands += [entry._replace(present=False) for entry in known.entries - entries]
        self._commands += entries - known.entries
        known.entries = entries

    def _number_neighbours(self) -> None:
        """Give each verified neighbour the number by which bucket maps refer to it.

        Numbers are assigned cyclically, so that an outdated map does not reach the wrong node through a reused number.
        """
        proven = self._proven if self._maps else {}
        wanted = {(link, node): via for link, nodes in proven.items() for node, via in nodes.items()}
        for key, neighbour in list(self._neighbours.items()):
            if wanted.get(key) != neighbour.via:
                del self._neighbours[key]
                self._commands.append(neighbour._replace(present=False))
        taken = {(key[0].version, neighbour.number) for key, neighbour in self._neighbours.items()}
        for key in sorted(wanted.keys() - self._neighbours.keys()):
            for _ in range(1, 2**HOP_BITS):
                number = next(self._number_cycle)
                if (key[0].version, number) not in taken:
                    taken.add((key[0].version, number))
                    self._neighbours[key] = NeighbourNumber(number, wanted[key])
                    self._commands.append(self._neighbours[key])
                    break

    def _queue_maps(self) -> None:
        self._stale.update(self._numbered)

    def _inputs(self, wanted: _Map) -> _Inputs:
        link = wanted.link
        nodes = {
            self._node,
            *(node for node in self._proven.get(link, ()) if (link, node) in self._neighbours),
        }
        holders = spread.holders(wanted.rule, nodes)
        # If no node may take new connections, use those that may have open ones, so that their packets are still
        # relayed.
        weights = (
            spread.weights(
                wanted.rule, nodes, self._eligible, self._maintenance, self._cordoned, self._last_resorts
            )
            or holders
        )
        numbers = {node: self._neighbours[link, node].number for node in holders if node != self._node}
        return _Inputs(weights, holders, numbers)

    def _compute_part(self, wanted: _Map, inputs: _Inputs) -> int:
        """Assign the next batch of a map's hash buckets to nodes. Return the estimated CPU cost in microseconds."""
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
