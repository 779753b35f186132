"""Tracks what extends a member's failure timeout: its earlier gaps in answering, and this node's scheduling delay."""

from collections import deque
from typing import Final

from gossip.fastconfig import FastLaneConfig

_MEMORY_S: Final = 600.0
"""For how long a member's failure timeout stays extended after it has stopped answering and recovered.

With a lower value, a member with infrequent stalls is declared dead at each stall. With a higher value, detection of a
real failure stays slow for longer.
"""

_LONGEST: Final = 10
"""The cap on the recorded length of a member's gap in answering, in heartbeat intervals. Derived: it is half of
MISSES_MAX, because the failure timeout grows to twice the longest recent gap.
"""

_EARLY: Final = 0.1
"""The fraction of a heartbeat interval that is added to a duration before it is rounded down to whole intervals. It
compensates for a heartbeat timer that fires slightly early.
"""

_MEMBERS_MAX: Final = 256
"""Once gaps in answering heartbeats are recorded for this many members, those without a recent gap are dropped."""

_SCORE_MAX: Final = 3
_PUNCTUAL_TICKS: Final = 10
"""After this many punctual heartbeats, a node lowers by one the timeout multiplier that its late timers have raised.

With a lower value, an overloaded node accuses others too soon. With a higher value, one late timer slows its failure
detection for longer.
"""


class Silences:
    """One member's recent gaps in answering heartbeats.

    They extend its timeout, because loss bursts and stalls recur.
    """

    __slots__ = ("_ended",)

    def __init__(self) -> None:
        # The (end time, length) of each gap in the member's answers. Only the longest recent gap matters, so an entry
        # is dropped once a later one is at least as long.
        self._ended: deque[tuple[float, int]] = deque()

    def record_silence(self, intervals: int, now: float) -> None:
        """Record that the member answered again after a silence of `intervals` heartbeat intervals."""
        intervals = min(intervals, _LONGEST)
        while self._ended and self._ended[-1][1] <= intervals:
            self._ended.pop()
        self._ended.append((now, intervals))

    def record_refutation(self, now: float) -> None:
        """Record that the member was wrongly declared dead, which counts as a silence of the maximum length."""
        self.record_silence(_LONGEST, now)

    def longest(self, now: float) -> int:
        """Return the longest silence of the last 10 minutes in heartbeat intervals, or 0."""
        for ended_at, intervals in self._ended:
            if now - ended_at <= _MEMORY_S:
                return intervals
        return 0


class Lateness:
    """Tracks how late this node's heartbeat timer fires, so that an overloaded node is slower to accuse others.

    This corresponds to local health in Lifeguard, the extension of SWIM.
    """

    __slots__ = ("_limit_s", "_punctual", "_score")

    def __init__(self, interval_s: float) -> None:
        self._limit_s = interval_s / 3
        self._score = 0
        self._punctual = 0

    def tick(self, lag_s: float, skipped: int = 0) -> bool:
        """Record that the heartbeat timer fired `lag_s` late. Return whether that is too late to blame silent peers.

        The `skipped` heartbeats that this node left out just before are assumed to have had the same delay.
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
        """The multiplier for the missed heartbeats that accuse a member: 1, or up to 4 if this node's timers lag."""
        return 1 + self._score


class Timeouts:
    """The history that extends a member's failure timeout: its earlier silences, and this node's own lateness."""

    def __init__(self, config: FastLaneConfig) -> None:
        self.lateness: Final = Lateness(config.pace_s)
        self._config = config
        self._silences: dict[str, tuple[Silences, Silences]] = {}
        """Two histories for each member: when its whole machine stopped answering, and when only its process did."""

    def __len__(self) -> int:
        return len(self._silences)

    def record_recovery(self, name: str, seconds: float, now: float, *, stalled: bool) -> None:
        """Record that a member answers again after `seconds` of silence. `stalled`: its kernel still answered ICMP."""
        histories = self._ensure_histories(name, now)
        histories[stalled].record_silence(max(1, int(seconds / self._config.pace_s + _EARLY)), now)

    def record_refutation(self, name: str, now: float) -> None:
        """Give a member the longest timeout, because it was wrongly declared dead."""
        machine, _ = self._ensure_histories(name, now)
        machine.record_refutation(now)

    def longest(self, name: str, now: float) -> tuple[int, int]:
        """Return the longest recent silence of a member's machine and of its process alone, in heartbeat intervals."""
        if name not in self._silences:
            return 0, 0
        machine, process = self._silences[name]
        return machine.longest(now), process.longest(now)

    def _ensure_histories(self, name: str, now: float) -> tuple[Silences, Silences]:
        if name not in self._silences and len(self._silences) >= _MEMBERS_MAX:
            kept = self._silences.items()
            self._silences = {
                other: both for other, both in kept if any(silences.longest(now) for silences in both)
            }
        return self._silences.setdefault(name, (Silences(), Silences()))
