"""Adaptive timeouts, from a member's earlier silences and this node's own scheduling delay."""

from collections import deque
from typing import Final

from gossip.fastconfig import FastLaneConfig

_MEMORY_S: Final = 600.0
"""How long a silence from which a member recovered is remembered.
With a lower value, a member that stalls rarely is declared dead each time. With a higher one, its real death is
found late for longer."""

_LONGEST: Final = 10
"""The most paces that one silence counts. Derived: twice this is the most misses that a member is granted."""

_EARLY: Final = 0.1
"""A silence ends at a tick, which may come early by this share of a pace. That pace still counts."""

_MEMBERS_MAX: Final = 256
"""Beyond so many members with silences, those whose silences have expired are dropped."""

_SCORE_MAX: Final = 3
_PUNCTUAL_TICKS: Final = 10
"""So many punctual ticks lower the score by one.
With fewer, an overloaded node accuses others too soon. With more, one late tick slows its verdicts for longer."""


class Silences:
    """The silences from which one member recovered. Loss bursts and stalls recur, and must not look like a death."""

    __slots__ = ("_ended",)

    def __init__(self) -> None:
        # Each entry is shorter than the one before it: an older and shorter one can never again be the longest.
        self._ended: deque[tuple[float, int]] = deque()

    def ended(self, intervals: int, now: float) -> None:
        """A silence of so many paces has ended with a sign of life."""
        intervals = min(intervals, _LONGEST)
        while self._ended and self._ended[-1][1] <= intervals:
            self._ended.pop()
        self._ended.append((now, intervals))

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

    def __init__(self, interval_s: float) -> None:
        self._limit_s = interval_s / 3
        self._score = 0
        self._punctual = 0

    def tick(self, lag_s: float, skipped: int = 0) -> bool:
        """Record a tick's delay. True if it is too late for its misses to count.

        It also stands for the `skipped` ticks before it, whose delays are unknown.
        """
        if lag_s >= self._limit_s:
            self._score = min(_SCORE_MAX, self._score + 1 + skipped)
            self._punctual = 0
            return True
        self._punctual += 1 + skipped
        if self._punctual >= _PUNCTUAL_TICKS:
            self._score = max(0, self._score - 1)
            self._punctual = 0
        return False

    @property
    def factor(self) -> int:
        """The factor for the misses that a verdict needs: 1 while ticks are punctual, and up to 4."""
        return 1 + self._score


class Timeouts:
    """How long each member may be silent before this node accuses it."""

    def __init__(self, config: FastLaneConfig) -> None:
        self.lateness: Final = Lateness(config.pace_s)
        self._config = config
        self._silences: dict[str, tuple[Silences, Silences]] = {}
        """For each member, the silences of its machine, and those of its process alone."""

    def __len__(self) -> int:
        return len(self._silences)

    def recovered(self, name: str, seconds: float, now: float, *, stalled: bool) -> None:
        """A member's silence has ended. `stalled`: its kernel answered meanwhile."""
        self._of(name, now)[stalled].ended(max(1, int(seconds / self._config.pace_s + _EARLY)), now)

    def refuted(self, name: str, now: float) -> None:
        """A member was wrongly declared dead."""
        self._of(name, now)[0].refuted(now)

    def longest(self, name: str, now: float) -> tuple[int, int]:
        """Return the longest recent silence of a member's machine and of its process alone, in heartbeat intervals."""
        if name not in self._silences:
            return 0, 0
        machine, process = self._silences[name]
        return machine.longest(now), process.longest(now)

    def _of(self, name: str, now: float) -> tuple[Silences, Silences]:
        if name not in self._silences and len(self._silences) >= _MEMBERS_MAX:
            kept = self._silences.items()
            self._silences = {other: both for other, both in kept if any(each.longest(now) for each in both)}
        return self._silences.setdefault(name, (Silences(), Silences()))
