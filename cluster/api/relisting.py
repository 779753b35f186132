"""Spreads the speakers' lists of Nodes and Pods over a window that grows with the cluster. Pure.

Every node lists one object for each node, so the API server's load grows with the square of the cluster's size
(docs/decisions/103-lists-in-large-clusters.md).
"""

from __future__ import annotations

import random
from collections.abc import Sized
from typing import Final

LISTS_PER_S: Final = 25
"""Lists of one kind in the whole cluster. With a lower value, speakers work with outdated Nodes for longer."""
SMALL_CLUSTER: Final = 125
"""Up to this many nodes, the 5 s of `Backoff.spread` keep the lists below that rate."""
MAX_WINDOW_S: Final = 120.0


class RelistSlot:
    """One client's place in the window. `nodes` is a live collection with one entry for each node.

    The window must begin when the server answers again. A delay that passes during the outage spreads nothing.
    """

    def __init__(self, nodes: Sized, rng: random.Random) -> None:
        self._nodes = nodes
        self._rng = rng
        self._drawn = False

    @property
    def needed(self) -> bool:
        """Whether the client must draw a slot before it lists."""
        return len(self._nodes) > SMALL_CLUSTER and not self._drawn

    def draw(self) -> float:
        """The server has just answered. Returns the seconds until this client may list."""
        self._drawn = True
        return self._rng.uniform(0.0, min(len(self._nodes) / LISTS_PER_S, MAX_WINDOW_S))

    def release(self) -> None:
        """The list is complete, or the server is down again. The next list needs a new slot."""
        self._drawn = False
