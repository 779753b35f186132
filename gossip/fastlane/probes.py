"""Tracks unanswered pings.

An ack that matches one proves that a member is alive, while other packets may be replays.
"""

from enum import Enum, auto
from typing import Final

import msgspec

from gossip.context import Context

LIFETIME_S: Final = 3.0
"""How long the ack to a ping is accepted. It exceeds the 2 s for which a stalled member may be silent without being
declared dead.
"""


class Way(Enum):
    """How a member was pinged."""

    DIRECT = auto()
    BY_RELAY = auto()
    BY_TCP = auto()
    HEAL = auto()
    """A ping to a member that is considered dead, to detect the end of a partition."""


class _Probe(msgspec.Struct, frozen=True, gc=False):
    name: str
    way: Way
    at: float


class PendingProbes:
    """The sequence numbers of unanswered pings, each with its member."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._open: dict[int, _Probe] = {}

    def __len__(self) -> int:
        return len(self._open)

    def ask(self, name: str, way: Way, now: float) -> int:
        """Register a new ping to a member, and return its sequence number. Expired pings are dropped."""
        while self._open:
            oldest = next(iter(self._open))
            if now - self._open[oldest].at < LIFETIME_S:
                break
            del self._open[oldest]
        sequence = self._context.take_sequence()
        self._open[sequence] = _Probe(name, way, now)
        return sequence

    def take(self, sequence: int) -> tuple[str, Way] | None:
        """Remove the pending ping with this sequence number. Return its target and how it was sent, or None."""
        probe = self._open.pop(sequence, None)
        return None if probe is None else (probe.name, probe.way)
