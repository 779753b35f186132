"""The grace period: an address stays announced after its pool or advertisement is deleted. Pure.

docs/decisions/039-grace-period.md has the reasons. Times are monotonic seconds.
"""

import dataclasses
import math
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_network
from typing import Final, override

from cluster.address import Address, Network
from cluster.annotations import FROM_POOL, reserved_addresses
from cluster.config.held import with_advertisements
from cluster.config.model import Advertisement, Config, Pool
from cluster.config.orphans import GRACE_S, orphans
from cluster.config.resources.advertisements import Attached
from cluster.objects import Service
from speaker.decide.queries import DecisionState
from speaker.decide.views import addresses_of

INFERRED_S: Final = 3 * GRACE_S
"""How long a new speaker announces an address whose pool was deleted before the speaker started.

Normally the controller removes the address from its Service after GRACE_S. This limit is longer, in case the
controller is being replaced too.
"""


@dataclasses.dataclass(frozen=True, slots=True)
class ConfigWithGrace(Config):
    """A configuration in which the addresses in `kept` retain their previous pool during a grace period."""

    kept: Mapping[Address, Pool] = dataclasses.field(default_factory=dict)

    @property
    @override
    def pinged(self) -> Iterator[Network]:
        """The networks for which pings are answered, including grace-period addresses whose old pool enabled ping."""
        yield from Config(self.pools).pinged
        for address, pool in self.kept.items():
            if pool.ping and "layer2" in pool.protocols:
                yield ip_network(address)

    @override
    def pool_of(self, address: Address) -> Pool | None:
        """Return the address's pool. During a grace period, that is its retained pool."""
        return self.kept.get(address) or Config.pool_of(self, address)


def with_grace(written: Config, kept: Mapping[Address, Pool]) -> Config:
    """Return the configuration in which the addresses in `kept` have these pools."""
    if not kept:
        return written
    fields = {field.name: getattr(written, field.name) for field in dataclasses.fields(Config) if field.init}
    return ConfigWithGrace(**fields, kept=kept)


class ConfigGrace:
    """Extends the cluster's configuration so that addresses outlive a deleted pool or advertisement for a while.

    `kept` maps those addresses to their former pools. An address whose pool was deleted stays announced until the
    controller removes it from its Service, so all speakers withdraw it together. If a pool loses its last layer 2 or
    BGP advertisement, the old advertisements still apply to its addresses for GRACE_S. No period runs for the
    addresses in `Config.held`.
    """

    def __init__(self, decider: DecisionState) -> None:
        self.kept: Mapping[Address, Pool] = {}
        self.advertisements: Sequence[Attached[Advertisement]] = ()
        """All advertisements in the cluster's configuration, including those that select no pool."""
        self._decider = decider
        self._written: Config | None = None
        self._starting = True
        self._until: dict[Address, float] = {}
        self._inferred: dict[Address, float] = {}
        self._due = math.inf

    def set_config(self, written: Config, now: float, *, listed: bool) -> Config:
        """Take a new configuration, and return it with grace periods applied.

        `listed`: the initial lists of Services and Nodes are complete.
        """
        self._written = written
        return self._settle(written, self._decider.config or Config(), now, listed=listed)

    def service_changed(self) -> None:
        """Schedule a recheck of the grace periods, because a Service was added, changed or deleted."""
        if self.kept:
            self._due = -math.inf

    def handle_timer(self, now: float, *, listed: bool) -> Config | None:
        """Update the grace periods if that is due. Return the effective configuration if it has changed, else None."""
        if self._written is None or (now < self._due and not (self._starting and listed)):
            return None
        kept = self.kept
        config = self._settle(self._written, ConfigWithGrace(kept=kept), now, listed=listed)
        return config if self.kept != kept else None

    def _settle(self, written: Config, before: Config, now: float, *, listed: bool) -> Config:
        users = dict(self._users()) if written.source == "resources" else {}
        starts = self._starting and listed
        self._starting &= not listed
        kept = dict(written.held)
        for address in orphans(written, users.keys() - kept.keys()):
            pool = before.pool_of(address)
            if pool is None and starts and (pool := self._former_pool(address, users[address], written)):
                self._inferred[address] = now + INFERRED_S
            if written.invalid_pools:
                # The controller takes no address away meanwhile.
                self._inferred.pop(address, None)
            if pool is not None and now < self._inferred.get(address, math.inf):
                kept[address] = pool
        inferred = kept.keys() - written.held.keys()
        self._inferred = {address: end for address, end in self._inferred.items() if address in inferred}
        until = {}
        merged = dict[tuple[int, str], Pool]()
        for address in users.keys() - kept.keys():
            old, new = before.pool_of(address), written.pool_of(address)
            if old is None or new is None or old.protocols <= new.protocols:
                continue
            if now < (end := self._until.get(address, now + GRACE_S)):
                if (id(old), new.name) not in merged:
                    lost = (found for found in old.advertisements if found.protocol not in new.protocols)
                    merged[id(old), new.name] = with_advertisements(new, lost)
                kept[address] = merged[id(old), new.name]
                until[address] = end
        self.kept = kept
        self._until = until
        self._due = min((*until.values(), *self._inferred.values()), default=math.inf)
        return with_grace(written, kept)

    def _users(self) -> Iterator[tuple[Address, Service]]:
        for key, service in self._decider.services.items():
            if self._decider.is_ours(service):
                addresses = (*addresses_of(service), *self._decider.kept(key))
                yield from ((address, service) for address in addresses)

    def _former_pool(self, address: Address, service: Service, written: Config) -> Pool | None:
        """Reconstruct the pool that an address had before this speaker started.

        Return None if another controller assigned the address. A deleted pool's labels are unknown, so an
        advertisement that now selects no pool, or all pools, is assumed to have selected it.
        """
        name = service.metadata.annotations.get(FROM_POOL)
        reserved = reserved_addresses(service)
        if name is None or address in self._decider.election.homes or (reserved and address not in reserved):
            return None
        found = (
            advertisement
            for advertisement, chosen, named in self.advertisements
            if (name in named if named else len(chosen) in (0, len(written.pools)))
        )
        return written.pool(name) or Pool(name, advertisements=tuple(found))
