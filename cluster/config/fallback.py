"""Keeps what a process falls back to while pools or advertisements are invalid. Pure.

That is what it applied last, and the copy that the controller stores (docs/decisions/130-invalid-pools.md).
"""

import dataclasses
from collections.abc import Iterable, Iterator

from cluster.address import Address
from cluster.config.held import former_pools, from_records
from cluster.config.model import Config, Pool
from cluster.config.resources import lastvalid
from cluster.config.resources.lastvalid import LastValid
from cluster.config.resources.poolchoice import InUse
from cluster.config.resources.whole import Resources, Verdict, read_resources
from cluster.errors import ConfigError
from cluster.objects import ConfigMap


class Fallback:
    """The last valid version of each pool and L2Advertisement, and the former pools of addresses in use.

    Every process reads the stored copy if it starts beside an invalid object. With `follows_copy`, it prefers the copy
    to its own memory from then on too. Speakers do that, because one of them may have missed a valid version. The
    controller must not, because it would read back its own earlier writes.
    """

    def __init__(self, lb_class: str, *, follows_copy: bool) -> None:
        self._lb_class = lb_class
        self.stored = lastvalid.NOTHING
        self.stored_error = ""
        """The error from decoding the stored copy, or empty."""
        self.former: dict[Address, Pool] = {}
        """For each address in use that has lost its pool or an advertisement, a pool that announces it as before."""
        self.holding = False
        """Whether the active configuration has an invalid pool or advertisement."""
        self._follows_copy = follows_copy
        self._versions: LastValid | None = None
        self._config: Config | None = None
        self._informed = False
        """Whether the memory is complete, because the copy has been read or all objects were once valid."""

    @property
    def wants_copy(self) -> bool:
        """Whether the stored copy matters while an object is invalid."""
        return self._follows_copy or not self._informed

    @property
    def snapshot(self) -> LastValid | None:
        """What the controller should store. None while that could overwrite a copy that it has not read."""
        if self._versions is None or not self._informed:
            return None
        return lastvalid.with_former(self._versions, self.former)

    def set_stored(self, config_map: ConfigMap | None) -> None:
        """Decode the ConfigMap with the stored copy. None means that there is none."""
        self.stored = lastvalid.NOTHING
        self.stored_error = ""
        try:
            if config_map is not None:
                self.stored = lastvalid.stored_in(config_map, self._lb_class)
        except ConfigError as error:
            self.stored_error = str(error)
        if not self._informed:
            self._informed = True
            self._versions = None
            self._config = None

    def last_versions(self) -> Resources:
        """Return the pools and L2Advertisements that were in force last, including those that have been deleted."""
        if self._versions is None or (self._follows_copy and self.stored.pools):
            return lastvalid.in_place_of({}, self.stored)
        return lastvalid.in_place_of({}, self._versions)

    def apply(self, verdict: Verdict, live: Resources, in_use: InUse) -> Config:
        """Remember a verdict as the active one, and return its configuration with the addresses that are held."""
        config = verdict.config
        self.holding = verdict.holds_addresses
        before = self._config
        stored: dict[Address, Pool] = {}
        if self.holding and (before is None or self._follows_copy):
            stored = from_records(self.stored.held)
        if self.holding and before is None:
            before = read_resources(lastvalid.in_place_of(live, self.stored), {}).config

        def earlier(address: Address, name: str) -> Iterator[Pool | None]:
            yield stored.get(address)
            yield self.former.get(address)
            yield before.pool_of(address) if before is not None and before.allows(address) else None
            yield from _invalid_homes(config, address, name)

        self.former = former_pools(config, in_use(), earlier) if before is not None else {}
        self._config = config
        self._versions = lastvalid.last_valid_of(verdict.in_force, config)
        self._informed |= not self.holding
        return dataclasses.replace(config, held=self.former) if self.holding else config

    def end_grace(self) -> None:
        """Forget the lost advertisements. An address without a pool is remembered until its Service loses it."""
        config = self._config or Config()
        self.former = {address: pool for address, pool in self.former.items() if not config.allows(address)}

    def forget(self) -> None:
        """Forget what was applied, because the resources are not the active source."""
        self.holding = False
        self.former = {}
        self._versions = None
        self._config = None


def _invalid_homes(config: Config, address: Address, name: str) -> Iterable[Pool]:
    """The invalid pools that an address may come from, in case no earlier version of its pool `name` is known."""
    if not config.allows(address):
        return (pool for pool in config.invalid_pools if pool.name == name or pool.allows(address))
    return (pool for pool in config.invalid_pools if pool.name == name and config.pool(name) is None)
