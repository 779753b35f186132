"""What the commands share for large clusters: the size from which they summarise, and their reports of progress. Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

SMALL_NODES: Final = 64
"""Up to this many nodes, the commands summarise nothing, and each speaker's relay probes every node."""

Progress: TypeAlias = Callable[[str], None]
"""Receives the current step, such as "asking the speakers: 310 of 1000"."""


def no_progress(_step: str) -> None:
    """The `Progress` of a caller that shows none."""


def is_large(nodes: int) -> bool:
    """Whether a cluster of so many nodes or speakers counts as large."""
    return nodes > SMALL_NODES
