"""How large a pool is, and how much of it is in use."""

import dataclasses
from collections.abc import Mapping

from cluster.services.families import Version
from controller.allocator.poolstate import PoolState
from controller.allocator.space import SATURATED, capacity


@dataclasses.dataclass(frozen=True, slots=True)
class FamilyUsage:
    """Size and use of the addresses of one family in a pool."""

    capacity: int
    """The number of addresses of this family that the pool can hand out."""
    addresses: int
    """The number of them in use."""


@dataclasses.dataclass(frozen=True, slots=True)
class PoolUsage:
    """One pool's capacity, its addresses in use, and the number of Services that hold one.

    `families` has the first two figures for each family of the pool, because one family may be exhausted alone.
    """

    pool: str
    capacity: int
    addresses: int
    services: int
    families: Mapping[str, FamilyUsage] = dataclasses.field(default_factory=dict, compare=False)


def usage_of(state: PoolState, unheld: Mapping[tuple[str, Version], int]) -> PoolUsage:
    """Compute a pool's capacity and usage.

    `unheld` counts, by pool and IP version, the addresses that are unassigned but not free, such as externalIPs.
    """
    pool = state.pool
    families = {}
    for version in (4, 6):
        networks = [network for network in pool.networks if network.version == version]
        if networks:
            families[f"IPv{version}"] = FamilyUsage(
                capacity(networks, avoid_buggy=pool.avoid_buggy_ips),
                state.addresses[version] + unheld.get((pool.name, version), 0),
            )
    total = min(SATURATED, sum(family.capacity for family in families.values()))
    used = sum(family.addresses for family in families.values())
    return PoolUsage(pool.name, total, used, state.services, families)
