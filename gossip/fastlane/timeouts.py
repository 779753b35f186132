"""The inputs of the adaptive timeout: each member's earlier silences, and this node's own scheduling delay."""

from collections import deque
from typing import Final

from gossip.fastconfig import FastLaneConfig

_MEMORY_S: Final = 600.0
"""How long a silence from which a member recovered is remembered.
With a lower value, a member that stalls rarely is declared dead each time. With a higher one, its real death is
found late for longer."""

_LONGEST: Final = 10
"""The cap on a remembered silence, in heartbeat intervals. Derived: it is half of MISSES_MAX."""

_EARLY: Final = 0.1
"""The tolerance when a silence is rounded down to whole heartbeat intervals, because a tick may fire early."""

_MEMBERS_MAX: Final = 256
"""Once this many members have a history of silences, the expired histories are dropped."""

_SCORE_MAX: Final = 3
_PUNCTUAL_TICKS: Final = 10
"""This many punctual heartbeat ticks lower the lateness score by one. With fewer, an overloaded node accuses others too
soon. With more, one late tick slows its failure detection for longer.
"""


class Silences:
    """The silences from which one member recovered. Loss bursts and stalls recur, and must not look like a death."""

    __slots__ = ("_ended",)

    def __init__(self) -> None:
        # A sliding-window maximum of (end time, length). A silence is dropped once a later one is at least as long.
        self._ended: deque[tuple[float, int]] = deque()

    def ended(self, intervals: int, now: float) -> None:
        """Record that the member answered again after a silence of `intervals` heartbeat intervals."""
        intervals = min(intervals, _LONGEST)
        while self._ended and self._ended[-1][1] <= intervals:
            self._ended.pop()
        self._ended.append((now, intervals))

    def refuted(self, now: float) -> None:
        """Record that the member was wrongly declared dead, which counts as a silence of the maximum length."""
        self.ended(_LONGEST, now)

    def longest(self, now: float) -> int:
        """Return the longest silence of the last 10 minutes in heartbeat intervals, or 0."""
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
        """Record a tick's delay. Return True if the tick is too late to count missed heartbeats.

        The `skipped` ticks before it are assumed to have had the same delay.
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
        """The multiplier for the missed heartbeats that an accusation needs: 1 while ticks are punctual, up to 4."""
        return 1 + self._score


class Timeouts:
    """The history that extends a member's failure timeout: its earlier silences, and this node's own lateness."""

    def __init__(self, config: FastLaneConfig) -> None:
        self.lateness: Final = Lateness(config.pace_s)
        self._config = config
        self._silences: dict[str, tuple[Silences, Silences]] = {}
        """For each member, the recent silences of its whole machine, and the stalls in which its kernel still answered."""

    def __len__(self) -> int:
        return len(self._silences)

    def recovered(self, name: str, seconds: float, now: float, *, stalled: bool) -> None:
        """A member's silence has ended. `stalled`: its kernel answered meanwhile."""
        self._of(name, now)[stalled].ended(max(1, int(seconds / self._config.pace_s + _EARLY)), now)

    def refuted(self, name: str, now: float) -> None:
        """Give a member the longest timeout, because it was wrongly declared dead."""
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
