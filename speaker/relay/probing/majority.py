"""Decides whether this node reaches enough other nodes to be allowed to reset connections. Pure.

To an isolated node, every other node looks dead. The same holds for a node whose firewall drops the probes, but still
forwards. See docs/decisions/089-one-grace-period.md.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Final, Protocol

MISSES: Final = 3
"""After this many missed pings, an address no longer counts towards the majority.

It is fewer than the missed pings after which a node is declared unreachable.
"""
SAMPLE: Final = 20
SAMPLE_ABSENT: Final = 3
"""In a large cluster, a node has a majority if at most SAMPLE_ABSENT nodes of its sample do not answer.
For a node in an isolated quarter of the cluster, the probability of that is 3 in 100 million."""
WIDE_SAMPLE: Final = 128
"""The size of the larger sample that is used if over SAMPLE_ABSENT sampled nodes do not answer. Half of it must answer."""


class Pinged(Protocol):
    """The ping history of one address of a node."""

    misses: int
    """The unanswered pings since `answered_at`."""
    answered_at: float


def answers(addresses: Collection[Pinged], *, in_ring: bool, since: float = -math.inf) -> bool:
    """Whether a node answers pings, most recently at or after `since`. True for a ring member that never answered any."""
    if in_ring and all(each.answered_at == -math.inf for each in addresses):
        return True
    return any(each.misses < MISSES and each.answered_at >= since for each in addresses)


def is_majority(others: Collection[bool]) -> bool:
    """Whether at least half of the nodes answer. `others` has each other node that should run a speaker, also a dead one.

    This node counts as an answer.
    """
    return 2 * (1 + sum(others)) >= 1 + len(others)
