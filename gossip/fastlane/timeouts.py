"""Adaptive timeouts, from a member's earlier silences and this node's own scheduling delay."""

from collections import deque
from typing import Final

_MEMORY_S: Final = 600.0
"""A margin: how long a silence from which a member recovered is remembered."""

_LONGEST: Final = 10
"""The most paces that one silence counts. Derived: twice this is the most misses that a member is granted."""

_SCORE_MAX: Final = 3
_PUNCTUAL_TICKS: Final = 10
"""A margin: so many punctual ticks lower the score by one."""


class Silences:
    """The silences from which one member recovered. Loss bursts and stalls recur, and must not look like a death."""

    __slots__ = ("_ended",)

    def __init__(self) -> None:
        # Each entry is shorter than the one before it: an older and shorter one can never again be the longest.
        self._ended: deque[tuple[float, int]] = deque()

    def ended(self, paces: int, now: float) -> None:
        """A silence of so many paces has ended with a sign of life."""
        paces = min(paces, _LONGEST)
        while self._ended and self._ended[-1][1] <= paces:
            self._ended.pop()
        self._ended.append((now, paces))

    def refuted(self, now: float) -> None:
        """The member was wrongly declared dead. That counts as the longest silence."""
        self.ended(_LONGEST, now)

    def longest(self, now: float) -> int:
        """The paces of the longest silence in the last 10 minutes, or 0."""
        while self._ended and now - self._ended[0][0] > _MEMORY_S:
            self._ended.popleft()
        return self._ended[0][1] if self._ended else 0


class Lateness:
    """How late this node's ticks are. A node that is late itself must not accuse others (Lifeguard's local health)."""

    __slots__ = ("_limit_s", "_punctual", "_score")

    def __init__(self, pace_s: float) -> None:
        self._limit_s = pace_s / 3
        self._score = 0
        self._punctual = 0

    def tick(self, lag_s: float) -> bool:
        """Record a tick's delay. True if it is too late for its misses to count. The limit is a margin."""
        if lag_s >= self._limit_s:
            self._score = min(_SCORE_MAX, self._score + 1)
            self._punctual = 0
            return True
        self._punctual += 1
        if self._punctual >= _PUNCTUAL_TICKS:
            self._score = max(0, self._score - 1)
            self._punctual = 0
        return False

    @property
    def stretch(self) -> int:
        """The factor for the misses that a verdict needs: 1 while ticks are punctual, and up to 4."""
        return 1 + self._score
