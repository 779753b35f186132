"""From Kubernetes objects to a configuration, or to why there is none. Controller, speakers and `vipring plan` all read it here."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final

from cluster.address import Address
from cluster.config.configmap import config_of
from cluster.config.model import Config, Source
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from cluster.text import shown


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why a configuration is not taken: one line for logs, statuses and Events.

    `rest` is what a speaker without a last good configuration can still announce: resources without the faulty ones, say.
    With `bgp_only` nothing but BGP objects is invalid, and every process applies `rest`.
    With `stored` it has the stored last valid pools, and is applied too. Only a process without a valid configuration gets that.
    `orphan` is the address in use for which the configuration has no pool.
    """

    error: str
    rest: Config | None = None
    source: Source = "configmap"
    bgp_only: bool = False
    stored: bool = False
    orphan: Address | None = None


MISSING: Final = Refusal("the ConfigMap is missing")

"""There is no configuration. Users of resources are shown `no_pool` instead of this text."""


def no_pool(namespace: str) -> str:
    """What users of resources are told where there is no configuration."""
    return f"There is no IPAddressPool in {shown(namespace)}"


def applicable(found: Config | Refusal) -> Config | None:
    """What every process applies of a configuration; None where it keeps the last good one."""
    if isinstance(found, Config):
        return found
    return found.rest if found.bgp_only or found.stored else None


def read_config(config_map: ConfigMap | None, last_good: Config | None = None) -> Config | Refusal:
    """The configuration that the objects describe. `config_map` is None where there is none; that is MISSING."""
    if config_map is None:
        return MISSING
    try:
        return config_of(config_map, last_good)
    except ConfigError as error:
        return Refusal(str(error))


def without_room(address: Address, services: Collection[str]) -> Refusal:
    """The refusal of a configuration that does not allow an address in use. `services` are the keys of those that use it."""
    user = f'service "{min(services)}"' if services else "a deleted service"
    error = f'new config not compatible with assigned IPs: {user} cannot own "{address}" under new config'
    return Refusal(error, orphan=address)


@dataclass(slots=True)
class ConfigGate:
    """Accepts or refuses each configuration of a controller or speaker. After a refusal, the last good one stays active.

    `refusal` is why the written configuration is not active, or not all of it. `waiting` is that configuration if only an
    address in use stands against it. The process passes it to `take` again when the address may be free.
    """

    refusal: Refusal | None = None
    waiting: Config | None = None

    def take(
        self, found: Config | Refusal, conflict: Callable[[Config], Refusal | None], *, loaded: bool
    ) -> Config | None:
        """What to apply, if anything. `conflict` judges by the addresses in use. MISSING is no error until one is `loaded`."""
        if isinstance(found, Config):
            self.refusal = conflict(found)
            self.waiting = found if self.refusal else None
            return None if self.refusal else found
        self.refusal, self.waiting = None if found == MISSING and not loaded else found, None
        return applicable(found)
