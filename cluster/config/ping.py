"""Applies the ConfigMap's annotation that lists the pools whose addresses answer ping.

The setting is an annotation because MetalLB refuses a ConfigMap with an unknown key.
"""

import dataclasses
from collections.abc import Iterable
from typing import Final

from cluster.annotations import PING
from cluster.config.model import Pool
from cluster.config.poolnames import named_pools
from cluster.text import few, quoted

ANNOTATION: Final = PING


def pinged(pools: Iterable[Pool], text: str, config_map: str) -> tuple[tuple[Pool, ...], list[str]]:
    """Enable `ping` on the pools that the annotation value `text` lists.

    Returns all pools, and warnings about listed names that have no effect.
    """
    names = {pool.name: pool for pool in pools}
    where = f"annotation {ANNOTATION} of ConfigMap {config_map}"
    wanted, every, remarks = named_pools(names, text, where)
    routed = [quoted(name) for name in names if name in wanted and "layer2" not in names[name].protocols]
    if routed and (not every or len(routed) == len(wanted)):
        remarks.append(f"{where}: addresses of {few(routed)} do not answer: only those of layer2 pools do")
    return tuple(
        dataclasses.replace(pool, ping=True) if name in wanted else pool for name, pool in names.items()
    ), remarks
