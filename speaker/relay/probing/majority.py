"""Whether this node reaches enough other nodes to end a connection: docs/decisions/089-one-grace-period.md. Pure.

A node that is cut off sees every other node die. So does one whose own firewall drops the probes, and still forwards.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Final, Protocol

MISSES: Final = 3
"""An address no longer counts as answering after so many pings. It is below the misses that make a node silent."""
SAMPLE: Final = 20
SAMPLE_ABSENT: Final = 3
"""In a large cluster, a node has a majority if at most SAMPLE_ABSENT nodes of its sample do not answer.
For a node in an isolated quarter of the cluster, the probability of that is 3 in 100 million."""
WIDE_SAMPLE: Final = 128
"""If more are absent, half of this larger sample must answer."""


class Pinged(Protocol):
    """One address of a node."""

    misses: int
    """The unanswered pings since `answered_at`."""
    answered_at: float


def answers(addresses: Collection[Pinged], *, in_ring: bool, since: float = -math.inf) -> bool:
    """Whether a node answers pings, and has done so from `since` on. The ring speaks for one that has never answered any."""
    if in_ring and all(each.answered_at == -math.inf for each in addresses):
        return True
    return any(each.misses < MISSES and each.answered_at >= since for each in addresses)


def is_majority(others: Collection[bool]) -> bool:
    """Whether at least half of the nodes answer. `others` has each other node that should run a speaker, also a dead one.

    This node counts as an answer.
    """
    return 2 * (1 + sum(others)) >= 1 + len(others)
