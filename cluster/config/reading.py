"""Turns Kubernetes objects into a Config, or into a Refusal with the reason.

The controller, the speakers and `vipring plan` share this code.
"""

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
    """The reason why a configuration is refused, and the part of it that is still usable.

    `error` is one line for logs, statuses and Events. `orphan` is an address in use for which there is no pool. `rest`
    is the usable part. Of the resources, it has all but the invalid ones, and every process applies it. Of a ConfigMap,
    a speaker uses it only if it has no earlier valid configuration.

    `bgp_only` means that all invalid objects are BGP objects, and `bgp_error` is the error of the first such one.
    """

    error: str
    rest: Config | None = None
    source: Source = "configmap"
    bgp_only: bool = False
    bgp_error: str = ""
    orphan: Address | None = None


MISSING: Final = Refusal("the ConfigMap is missing")

"""The Refusal for a cluster without any configuration.

If the cluster uses `metallb.io` resources, the message that users see comes from the function `no_pool` instead.
"""


def no_pool(namespace: str) -> str:
    """Return the message for a missing configuration in a cluster that uses `metallb.io` resources."""
    return f"There is no IPAddressPool in {shown(namespace)}"


def applicable(found: Config | Refusal) -> Config | None:
    """Return the Config to apply, which may be the usable part of a refused one. None means keep the active one."""
    if isinstance(found, Config):
        return found
    return found.rest if found.source == "resources" else None


def read_config(config_map: ConfigMap | None, last_good: Config | None = None) -> Config | Refusal:
    """Parse a ConfigMap into a Config, or a Refusal if it is invalid. Returns MISSING if `config_map` is None."""
    if config_map is None:
        return MISSING
    try:
        return config_of(config_map, last_good)
    except ConfigError as error:
        return Refusal(str(error))


def without_room(address: Address, services: Collection[str]) -> Refusal:
    """Build the Refusal of a configuration that has no pool for `address`, which these Services still use."""
    user = f'service "{min(services)}"' if services else "a deleted service"
    error = f'new config not compatible with assigned IPs: {user} cannot own "{address}" under new config'
    return Refusal(error, orphan=address)


@dataclass(slots=True)
class ConfigGate:
    """Accepts or refuses each new configuration of a process. After a refusal, the last good one stays active.

    `refusal` is why the latest configuration is not, or not fully, active. `waiting` holds that configuration if its
    only fault is that it has no pool for an address in use. The process passes it to `take` again when the address may
    be free.
    """

    refusal: Refusal | None = None
    waiting: Config | None = None

    def take(
        self, found: Config | Refusal, conflict: Callable[[Config], Refusal | None], *, loaded: bool
    ) -> Config | None:
        """Accept or refuse a newly read configuration. Returns the Config to apply, or None to change nothing.

        `conflict` checks a Config against the addresses in use. `loaded` is whether the process already has an active
        configuration. If it has none, a missing configuration is not recorded in `refusal`.
        """
        if isinstance(found, Config):
            self.refusal = conflict(found)
            self.waiting = found if self.refusal else None
            return None if self.refusal else found
        self.refusal = None if found == MISSING and not loaded else found
        self.waiting = None
        return applicable(found)
