"""Decides whether this node reaches enough other nodes to be allowed to reset connections. Pure.

To an isolated node, every other node looks dead. The same holds for a node whose firewall drops the probes, but still
forwards. See docs/decisions/078-resets.md#the-grace-period.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Final, Protocol

MISSES: Final = 3
"""After this many missed pings, an address is treated as absent when checking that this node reaches a majority.

Declaring a node unreachable takes more misses, so an isolated node notices its own isolation first.
"""
SAMPLE: Final = 20
SAMPLE_ABSENT: Final = 3
"""The most nodes of a pinged sample that may fail to answer for this node to conclude that it reaches a majority.

Only large clusters use a sample. A node in an isolated quarter of the cluster wrongly passes this test with a
probability of 3 in 100 million.
"""
WIDE_SAMPLE: Final = 128
"""The size of the larger sample that is used if over SAMPLE_ABSENT sampled nodes do not answer. Half of it must answer."""


class Pinged(Protocol):
    """The ping history of one address of a node."""

    misses: int
    """The unanswered pings since `answered_at`."""
    answered_at: float


def answers(addresses: Collection[Pinged], *, in_ring: bool, since: float = -math.inf) -> bool:
    """Whether one of a node's addresses currently answers pings, and last did so at or after `since`.

    A ring member (`in_ring`) that has never answered a ping also passes, because a firewall may drop its pings.
    """
    if in_ring and all(each.answered_at == -math.inf for each in addresses):
        return True
    return any(each.misses < MISSES and each.answered_at >= since for each in addresses)


def is_majority(others: Collection[bool]) -> bool:
    """Whether at least half of the nodes answer pings, counting this node as one that does.

    `others` holds, for each other node that should run a speaker, whether it answers. Dead nodes are included.
    """
    return 2 * (1 + sum(others)) >= 1 + len(others)
