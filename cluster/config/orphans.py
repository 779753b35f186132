"""Would a configuration orphan an address, that is, leave one in use without a pool? Pure.

Controller, speakers, `vipring plan` and the choice between two sources all ask here. A ConfigMap that would is refused.
Resources are applied, and the address has a grace period (docs/decisions/039-grace-period.md).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from cluster.address import Address, by_number
from cluster.config.model import Config
from cluster.config.reading import Refusal, without_room

GRACE_S: Final = 10.0
"""How long an address waits for a pool or an advertisement: the objects of one commit arrive seconds apart."""


def orphans(config: Config, in_use: Iterable[Address]) -> list[Address]:
    """Those of these addresses that no pool may hand out, in numerical order."""
    return sorted((address for address in in_use if not config.allows(address)), key=by_number)


def refusal_for(config: Config, users: Mapping[Address, Collection[str]]) -> Refusal | None:
    """Why a running process refuses a configuration, None if it does not. `users` are the keys of the Services on each address."""
    found = orphans(config, users) if config.source == "configmap" else []
    return without_room(found[0], users[found[0]]) if found else None
