"""The warning about pools that contain node addresses, shared by `vipring plan`, `vipring explain` and an Event.

Pure.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Final

from cluster.address import Address, by_number
from cluster.config.model import Pool
from cluster.text import shown

NAMED: Final = 3
"""The maximum number of addresses that the warning about a pool lists. The rest appear as "and N more"."""


def pools_over_nodes(
    pool_of: Callable[[Address], Pool | None], homes: Mapping[Address, Collection[str]]
) -> dict[str, str]:
    """Return a warning for each pool that contains a node IP, by pool name. `homes` maps node IPs to their Nodes."""
    found: dict[str, list[str]] = {}
    for address in sorted(homes, key=by_number):
        pool = pool_of(address)
        if pool is not None:
            found.setdefault(pool.name, []).append(f"{address} ({', '.join(sorted(homes[address]))})")
    return {name: _sentence(name, addresses) for name, addresses in found.items()}


def _sentence(pool: str, addresses: list[str]) -> str:
    more = f" and {len(addresses) - NAMED} more" if len(addresses) > NAMED else ""
    return (
        f'pool "{shown(pool)}" holds addresses of Nodes: {", ".join(addresses[:NAMED])}{more}; '
        "its own Node announces such an address or nobody, so take it out of the pool unless that is meant"
    )
