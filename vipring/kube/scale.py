"""The cluster size above which commands summarise their output, and the type of their progress callbacks. Pure."""

from collections.abc import Callable
from typing import Final

SMALL_NODES: Final = 64
"""Up to this many nodes, the commands summarise nothing, and each speaker's relay probes every node."""

type Progress = Callable[[str], None]
"""Receives the current step, such as "asking the speakers: 310 of 1000"."""


def no_progress(_step: str) -> None:
    """Ignore a progress update. This is the default `Progress` callback."""


def is_large(nodes: int) -> bool:
    """Return whether a cluster with this number of nodes or speakers counts as large."""
    return nodes > SMALL_NODES
