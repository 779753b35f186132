"""Which Service has which address, by MetalLB's allocation rules (internal/allocator). Pure."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain, filterfalse, islice, product

from cluster.address import Address, by_number
from cluster.config.model import Config, Pool, Source
from cluster.config.orphans import orphans, refusal_for
from cluster.config.reading import Refusal
from cluster.config.reservations import Reservations
from cluster.services.families import Version
from cluster.services.uses import UsedAddress, Via
from cluster.text import NAMED
from controller.errors import AllocationError, IncompatiblePoolsError, PendingCode
from controller.externaluses import ExternalUses
from controller.pools import Assignment, Pools, PoolState, Port, Taken, Terms
from controller.reasons import (
    has_family,
    held_while_deleted,
    in_use,
    kept_for_others,
    listed,
    not_shared,
    nothing_beside,
    nothing_left,
    port_in_use,
    shown_by,
    used_by,
    why_none_fits,
)
from controller.usage import FamilyUsage as FamilyUsage  # noqa: PLC0414 - released under this name
from controller.usage import PoolUsage, usage_of

_REFUSALS = 64
"""The size of the cache of messages about exhausted pools."""


class Allocator:
    """Assigns addresses to Services, which are named by their keys (`namespace/name`).

    An address is taken in one of three ways. A Service *holds* it if the allocator has assigned it, and holds at most
    one of each family (`hold`). A Service *shows* it if it is in its status, and then no other Service gets it
    (`show`). A Service *uses* it externally, in spec.externalIPs or through another load balancer, and then others get
    it only on request (`use`).

    `releases` counts the changes that may help a pending Service: an address or a port became free, or sharing keys
    changed. `source` is the format of the active configuration, because some rules and messages differ between the two.
    """

    def __init__(self) -> None:
        self._pools = Pools(())
        self._assignments: dict[Address, Assignment] = {}
        """The held addresses."""
        self._held: dict[str, tuple[Address, ...]] = {}
        """The addresses that each Service holds."""
        self._shared: dict[tuple[str, str], dict[Address, Assignment]] = {}
        """The held addresses that may be shared, by `Terms.keys`."""
        self._shared_ports: Counter[tuple[tuple[str, str], Port]] = Counter()
        """For each port, the number of addresses with these keys on which it is taken."""
        self._shown: dict[Address, dict[str, Terms]] = {}
        """The Services that show each address. `_shows` is the same by Service."""
        self._shows: dict[str, frozenset[Address]] = {}
        self._deleted: dict[str, tuple[str, ...]] = {}
        """The finalizers of each Service that is being deleted."""
        self._spared: frozenset[Address] = frozenset()
        self.external_uses = ExternalUses()
        self.releases = 0
        self.source: Source = "configmap"
        self.reservations = Reservations()

    @property
    def used(self) -> ExternalUses:
        """The released name of `external_uses`."""
        return self.external_uses

    def conflict(self, config: Config) -> Refusal | None:
        """Why `set_pools` would refuse the pools of this configuration."""
        return refusal_for(
            config, {address: assignment.holders for address, assignment in self._assignments.items()}
        )

    def set_pools(self, pools: Sequence[Pool], source: Source = "configmap") -> None:
        """Replace the pools. Each held address moves to the new pool that contains it.

        A held address may be in no new pool, or be barred by avoid-buggy-ips. With resources, its Services then lose
        it. With a ConfigMap, this raises IncompatiblePoolsError.
        """
        config = Config(tuple(pools), source=source)
        if refusal := self.conflict(config):
            raise IncompatiblePoolsError(refusal.error)
        for address in orphans(config, self._assignments):
            for service in list(self._assignments[address].holders):
                self._drop(service, address)
        fresh = Pools(pools)
        homes = {
            address: state for address in self._assignments if (state := fresh.find(address)) is not None
        }
        self._pools, self.source = fresh, source
        self.reservations.set_pools(pools)
        for address, state in homes.items():
            self._assignments[address].state = state
            state.addresses[address.version] += 1
        for address in self.external_uses.by_address:
            self._index_external_use(address)
        for held in self._held.values():
            for state in self._states_of(held):
                state.services += 1

    def show(self, service: str, addresses: Iterable[Address], terms: Terms) -> None:
        """Set all addresses that the API server may have in a Service's status.

        Addresses outside the pools are kept too, because a later pool may contain them.
        """
        before, now = self._shows.get(service, frozenset()), frozenset(addresses)
        for address in before - now:
            showing = self._shown[address]
            del showing[service]
            if not showing:
                del self._shown[address]
            if address not in self._held.get(service, ()):
                self._give_back(address)
                self.releases += 1
        for address in now:
            showing = self._shown.setdefault(address, {})
            if showing.get(service, terms) != terms:
                self.releases += 1
            showing[service] = terms
        if now:
            self._shows[service] = now
        else:
            self._shows.pop(service, None)

    def use(self, service: str, used: Sequence[UsedAddress], terms: Terms) -> None:
        """Set all addresses that a Service uses externally. It may also hold some of them."""
        # If another load balancer gives an address up, a Service that has it in spec.externalIPs may now get it.
        self.releases += any(use.via is Via.OTHER_CLASS for use in self.external_uses.of(service))
        ended = self.external_uses.set(service, used, terms)
        for address in chain(ended, (use.address for use in used)):
            self._index_external_use(address)
        for address in ended:
            self._give_back(address)
            self.releases += 1

    def _index_external_use(self, address: Address) -> None:
        if (state := self._pools.find(address)) is None:
            return
        if self.external_uses.users(address):
            state.external_uses[address.version][address] = None
        else:
            state.external_uses[address.version].pop(address, None)

    def spare(self, addresses: Iterable[Address]) -> None:
        """Set the addresses for which Services wait. Others get one of them only if its pool has no other left."""
        before, self._spared = self._spared, frozenset(addresses)
        for address in before - self._spared:
            self._give_back(address)

    def set_finalizers(self, service: str, finalizers: tuple[str, ...]) -> bool:
        """Set the finalizers that delay a Service's deletion; empty if there are none. Returns whether they changed."""
        before = self._deleted.pop(service, ()) if not finalizers else self._deleted.get(service, ())
        if finalizers:
            self._deleted[service] = finalizers
        return before != finalizers

    def holders(self, address: Address) -> Mapping[str, Terms]:
        """The services that hold an address."""
        assignment = self._assignments.get(address)
        return {} if assignment is None else assignment.holders

    def is_taken(self, address: Address) -> bool:
        """Whether a Service holds, shows or uses the address."""
        return address in self._taken

    def covers(self, address: Address) -> bool:
        """Whether some pool may hand out the address."""
        return self._pools.find(address) is not None

    def check(self, service: str, address: Address, terms: Terms) -> None:
        """Raise AllocationError if a Service cannot have this address on these terms.

        The address may be in no pool, its holders may not share it, or only another Service's status may show it.
        """
        assignment = self._assignments.get(address)
        if assignment is not None and assignment.holders.get(service) == terms:
            return
        if self._pools.find(address) is None:
            raise AllocationError(
                f"{listed([address], self.source)} is not allowed in config", code=PendingCode.NOT_IN_POOL
            )
        if assignment is not None:
            self._check_terms(assignment, service, address, terms)
        other = None if address in self._shows.get(service, ()) else self._bar(service, address, terms)
        if other is not None:
            raise self._refusal(address, [other], shown_by(address, other))

    def _check_terms(self, assignment: Assignment, service: str, address: Address, terms: Terms) -> None:
        """Raise AllocationError unless `service` may be on a held address on these terms."""
        # All holders of an address have the same keys, so one comparison is enough.
        theirs = next((held for holder, held in assignment.holders.items() if holder != service), None)
        if theirs is not None and not terms.may_share(theirs):
            others = sorted(holder for holder in assignment.holders if holder != service)
            raise self._refusal(
                address, others, in_use(service, others, terms.keys, theirs.keys, self.source)
            )
        if (taken := assignment.clash(service, terms)) is not None:
            raise self._refusal(address, [taken[1]], port_in_use(taken[0], address, taken[1]))

    def _refusal(self, address: Address, others: Sequence[str], why: str) -> AllocationError:
        """If only services that are being deleted stand in the way, their finalizers are the cause."""
        if all(other in self._deleted for other in others):
            why = held_while_deleted(address, others[0], self._deleted[others[0]])
        return AllocationError(why)

    def assign(self, service: str, address: Address, terms: Terms) -> None:
        """The same as `hold`, for one address."""
        self.hold(service, (address,), terms)

    def hold(self, service: str, addresses: Sequence[Address], terms: Terms) -> None:
        """Replace a Service's addresses with these, at most one of each family. The call is idempotent.

        Raises AllocationError and changes nothing if the Service cannot have one of them.
        """
        for address in addresses:
            self.check(service, address, terms)
        for address in self._held.get(service, ()):
            if address not in addresses or self._assignments[address].holders[service] != terms:
                self._drop(service, address)
        for address in addresses:
            if address not in self._held.get(service, ()):
                self._take(service, address, terms)
        if addresses:
            self._held[service] = tuple(addresses)

    def allocate(self, service: str, version: Version, terms: Terms, pool: str | None = None) -> Address:
        """The same as `choose`, for one address of one family. The controller itself calls `choose`."""
        return self.choose(service, [(version,)], terms, pool)[0]

    def choose(
        self,
        service: str,
        choices: Sequence[Sequence[Version]],
        terms: Terms,
        pool: str | None = None,
        given: Sequence[Address] = (),
        rounds: Sequence[Sequence[str]] = (),
    ) -> tuple[Address, ...]:
        """Release a Service's addresses, assign it the first ones that it can have, and return them.

        Each of `choices` is a set of IP versions whose addresses must come from one pool. The first choice that any
        pool can meet wins. `given` are requested addresses that have passed `check`; no other address of their families
        is tried.

        The search covers `pool`, or else all pools with auto-assign in the order of the configuration. `rounds`
        replaces that with groups of pool names, and every choice is tried in one group before the next. An address in
        the Service's status is preferred, and then one in its spec.externalIPs.

        Raises AllocationError if the pool is unknown or no address is left.
        """
        self.release(service)
        groups = list(rounds) or [[state.pool.name for state in self._pools.open_to(pool)]]
        # Try first the pool of an address in the Service's status, then that of an address in its spec.externalIPs.
        preferred, shown = reversed(self._preferred(service, terms)), self._shows.get(service, ())
        homes = {self.pool_at(address): -2 if address in shown else -1 for address in preferred}
        if homes:
            groups = [sorted(names, key=lambda name: homes.get(name, 0)) for names in groups]
            groups.sort(key=lambda names: homes.get(names[0], 0) if names else 0)
        # Search these pools even if they are full: they have a preferred address, or one to share.
        despite = {*homes, *(assignment.state.pool.name for _, assignment in self._sharable(terms))}
        of_family = {address.version: address for address in given}
        for names, versions in product(groups, choices):
            hopeful: Iterable[str] = names
            for full in (self._pools.full[version] for version in versions if version not in of_family):
                hopeful = filterfalse((full - despite if despite else full).__contains__, hopeful)
            for state in map(self._pools.states.__getitem__, hopeful):
                found = [
                    of_family.get(version) or self._first(service, state, version, terms)
                    for version in versions
                ]
                addresses = tuple(address for address in found if address is not None)
                if len(addresses) == len(versions):
                    self.hold(service, addresses, terms)
                    return addresses
        raise self._nothing_left(service, tuple(chain(*groups)), choices[0], terms, pool)

    def add(self, service: str, version: Version, terms: Terms) -> Address:
        """Assign a Service a second address, of the other family and from the same pool, and return it.

        Raises AllocationError if there is none.
        """
        held = self._held[service]
        state = self._assignments[held[0]].state
        address = self._first(service, state, version, terms)
        if address is None:
            raise AllocationError(
                nothing_beside(state.pool, version, self.source) + self._hints([state], [version], terms)
            )
        self.hold(service, (*held, address), terms)
        return address

    def has_pool(self, name: str) -> bool:
        """Whether there is a pool of this name."""
        return name in self._pools.states

    def offers(self, pool: str, version: Version) -> bool:
        """Whether a pool has addresses of a family at all."""
        return has_family(self._pools.states[pool].pool, version)

    def has_room(self, service: str, pool: str, version: Version, terms: Terms) -> bool:
        """Whether a pool has an address of a family for the service now."""
        return self._first(service, self._pools.states[pool], version, terms) is not None

    def _nothing_left(
        self,
        service: str,
        names: tuple[str, ...],
        versions: Sequence[Version],
        terms: Terms,
        asked: str | None,
    ) -> AllocationError:
        """Why no pool has an address of each of these families for a service."""
        states = list(map(self._pools.states.__getitem__, names))
        gone = [
            (state.pool.name, version)
            for state in (states if len(versions) > 1 else ())
            if all(has_family(state.pool, wanted) for wanted in versions)
            for version in versions
            if self._first(service, state, version, terms) is None
        ]
        request = names, tuple(versions), asked, tuple(gone)
        if request not in self._pools.refusals:
            pools = [state.pool for state in self._pools.states.values()]
            why = nothing_left(pools, versions, asked, gone, self.source)
            if asked is None:
                tried = set(names)
                why += kept_for_others(
                    [pool.name for pool in pools if pool.auto_assign and pool.name not in tried]
                )
            if len(self._pools.refusals) >= _REFUSALS:
                self._pools.refusals.clear()
            unfit = why_none_fits(pools, versions, asked, self.source)
            self._pools.refusals[request] = why, PendingCode.OTHER if unfit else PendingCode.POOL_EXHAUSTED
        why, code = self._pools.refusals[request]
        return AllocationError(why + self._hints(states, versions, terms), code=code)

    def _hints(self, states: Sequence[PoolState], versions: Sequence[Version], terms: Terms) -> str:
        """Text for the error that names addresses which look free, and says what takes them."""
        used = (
            used_by(address, *next(iter(self.external_uses.users(address).items())))
            for state, version in product(states if self.external_uses.by_address else (), versions)
            for address in state.external_uses[version]
            if address not in self._assignments
        )
        deleted = (
            held_while_deleted(address, holder, finalizers)
            for holder, finalizers in self._deleted.items()
            for address in self.addresses_of(holder)
            if address.version in versions
            and self._assignments[address].state in states
            and all(other in self._deleted for other in self._assignments[address].holders)
        )
        named = "".join(f"; {hint}" for hint in (*islice(used, NAMED), *islice(deleted, 1)))
        return named + "".join(self._clash(states, version, terms) for version in versions)

    def _clash(self, states: Sequence[PoolState], version: Version, terms: Terms) -> str:
        """Why a service with a sharing key does not share an address of these pools."""
        for address in self._shared.get(terms.keys, ()) if terms.sharing_key else ():
            assignment = self._assignments[address]
            if (
                assignment.state in states
                and address.version == version
                and (taken := assignment.clash("", terms))
            ):
                return f"; {port_in_use(taken[0], address, taken[1])}, which has the same sharing key"
        if not terms.sharing_key:
            return ""
        # Name the likeliest mistake: the same sharing key with another selector or policy, then another key, then no key.
        keys = sorted(self._shared, key=lambda pair: pair[0] != terms.sharing_key)
        for address in chain(*(self._shared[pair] for pair in keys if pair != terms.keys), self._assignments):
            assignment = self._assignments[address]
            other, theirs = next(iter(assignment.holders.items()))
            if assignment.state in states and address.version == version and theirs.keys != terms.keys:
                return f"; {not_shared(address, other, terms.keys, theirs.keys, self.source)}"
        return ""

    def release(self, service: str) -> Address | None:
        """Take a service's addresses away and return the first; None if it has none."""
        held = self._held.get(service, ())
        for address in held:
            self._drop(service, address)
        return held[0] if held else None

    def evict(self, service: str, address: Address) -> None:
        """Take one address away from a service, which keeps its other one."""
        self._drop(service, address)

    def _take(self, service: str, address: Address, terms: Terms) -> None:
        """Record the assignment of an address that `check` has allowed."""
        state = self._pools.find(address)
        assert state is not None
        assignment = self._assignments.get(address)
        if assignment is None:
            assignment = self._assignments[address] = Assignment(state)
            state.addresses[address.version] += 1
        assignment.holders[service] = terms
        if terms.port_bits:
            assignment.large += (service,)
        assignment.ports.update(dict.fromkeys(terms.ports, service))
        held = self._held.get(service, ())
        if state not in self._states_of(held):
            state.services += 1
        self._held[service] = (*held, address)
        if terms.sharing_key:
            self._shared.setdefault(terms.keys, {})[address] = assignment
            self._shared_ports.update((terms.keys, port) for port in terms.ports)
            # An external use kept other Services from sharing the address. Now that its user holds it, they may.
            self.releases += service in self.external_uses.users(address)

    def _drop(self, service: str, address: Address) -> None:
        """Take one address away from a service."""
        assignment = self._assignments[address]
        terms = assignment.holders.pop(service)
        assignment.large = tuple(holder for holder in assignment.large if holder != service)
        for port in terms.ports:
            del assignment.ports[port]
            if terms.sharing_key:
                self._shared_ports[terms.keys, port] -= 1
                if not self._shared_ports[terms.keys, port]:
                    del self._shared_ports[terms.keys, port]
        held = tuple(other for other in self._held.pop(service) if other != address)
        if held:
            self._held[service] = held
        if assignment.state not in self._states_of(held):
            assignment.state.services -= 1
        if not assignment.holders:
            del self._assignments[address]
            assignment.state.addresses[address.version] -= 1
            self._give_back(address)
            if terms.sharing_key:
                sharers = self._shared[terms.keys]
                del sharers[address]
                if not sharers:
                    del self._shared[terms.keys]
        self.releases += 1

    def _states_of(self, held: Iterable[Address]) -> set[PoolState]:
        """The pools of these held addresses."""
        return {self._assignments[address].state for address in held}

    def address_of(self, service: str) -> Address | None:
        """The first address that a Service holds."""
        return next(iter(self._held.get(service, ())), None)

    def addresses_of(self, service: str) -> tuple[Address, ...]:
        """All addresses that a service holds."""
        return self._held.get(service, ())

    def pool_of(self, service: str) -> str | None:
        """The name of the pool of a Service's first address."""
        address = self.address_of(service)
        return None if address is None else self._assignments[address].state.pool.name

    def pool_at(self, address: Address) -> str | None:
        """Name of the pool that may hand out the address."""
        state = self._pools.find(address)
        return None if state is None else state.pool.name

    def usage(self) -> list[PoolUsage]:
        """The size and usage of each pool, in the order of the configuration. Shown and externally used addresses count."""
        unheld = Counter(
            (state.pool.name, address.version)
            for address in self._shown.keys() | self.external_uses.by_address.keys()
            if address not in self._assignments and (state := self._pools.find(address)) is not None
        )
        return [usage_of(state, unheld) for state in self._pools.states.values()]

    def _first(self, service: str, state: PoolState, version: Version, terms: Terms) -> Address | None:
        """The best address of a pool for a Service.

        That is one of `_preferred`, or else the first in the pool's order that is free or can be shared.
        """
        for address in self._preferred(service, terms):
            if address.version == version and self._pools.find(address) is state:
                return address
        space = state.spaces[version]
        best = space.first_free(Taken(self._taken, self._spared, ()) if self._spared else self._taken)
        if best is None:
            free = (each for each in self._spared if each.version == version and each not in self._taken)
            best = min(
                (each for each in free if self._pools.find(each) is state), key=by_number, default=None
            )
        if best is None:
            self._pools.full[version].add(state.pool.name)
        limit = None if best is None else space.position(best)
        for address, assignment in self._sharable(terms):
            if assignment.state is not state or address.version != version:
                continue
            position = space.position(address)
            if position is None or (limit is not None and position > limit):
                continue
            if (
                self._bar("", address, terms) is None
                and self.external_uses.users(address).keys() <= assignment.holders.keys()
            ):
                best, limit = address, position
        return best

    def _sharable(self, terms: Terms) -> list[tuple[Address, Assignment]]:
        """The shared addresses that have the same keys as these terms, and none of their ports."""
        shared = self._shared.get(terms.keys, {})
        if any(self._shared_ports[terms.keys, port] == len(shared) for port in terms.ports):
            return []
        return [entry for entry in shared.items() if entry[1].clash("", terms) is None]

    def _preferred(self, service: str, terms: Terms) -> list[Address]:
        """The addresses of a Service's status, then of its spec.externalIPs, that it may have but does not hold."""
        found, held = [], self._held.get(service, ())
        own = (
            address
            for address in self.external_uses.own(service)
            if terms.sharing_key or address not in self._assignments
        )
        for address in chain(sorted(self._shows.get(service, ()), key=by_number), own):
            with contextlib.suppress(AllocationError):
                self.check(service, address, terms)
                found.append(address)
        return [address for address in found if address not in held]

    def _bar(self, service: str, address: Address, terms: Terms) -> str | None:
        """Another Service that blocks the address: it shows it without holding it, and cannot share it on these terms."""
        for other, theirs in self._shown.get(address, {}).items():
            if other == service or address in self._held.get(other, ()):
                continue
            if not terms.may_share(theirs) or terms.common_port(theirs):
                return other
        return None

    @property
    def _taken(self) -> Taken:
        return Taken(self._assignments, self._shown, self.external_uses.by_address)

    def _give_back(self, address: Address) -> None:
        """Return an address to its pool, unless a Service still holds, shows or uses it."""
        if address in self._taken:
            return
        if (state := self._pools.find(address)) is not None:
            state.spaces[address.version].give_back(address)
            self._pools.full[address.version].discard(state.pool.name)
