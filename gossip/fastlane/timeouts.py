"""Adaptive timeouts, from a member's earlier silences and this node's own scheduling delay."""

from collections import deque
from typing import Final

from gossip.fastconfig import MISSES_ALLOWED, MISSES_MAX, FastLaneConfig
from gossip.fastlane.watch import Watch, WireAnswer

_MEMORY_S: Final = 600.0
"""How long a silence from which a member recovered is remembered.
With a lower value, a member that stalls rarely is declared dead each time. With a higher one, its real death is
found late for longer."""

_LONGEST: Final = 10
"""The most paces that one silence counts. Derived: twice this is the most misses that a member is granted."""

_EARLY: Final = 0.1
"""A silence ends at a tick, which may come early by this share of a pace. That pace still counts."""

_STALL_S: Final = 0.3
"""How much longer a member may be silent while its kernel answers. Derived: with four misses, that outlasts a stall of 0.6 s."""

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
    def stretch(self) -> int:
        """The factor for the misses that a verdict needs: 1 while ticks are punctual, and up to 4."""
        return 1 + self._score


class Timeouts:
    """How long each member may be silent before this node accuses it."""

    def __init__(self, config: FastLaneConfig) -> None:
        self.lateness: Final = Lateness(config.pace_s)
        self._config = config
        self._stall_paces = config.paces(_STALL_S)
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

    def needed(self, watch: Watch, now: float) -> int:
        """The consecutive misses after which the member is accused."""
        config = self._config
        base = config.misses_without_wire
        if watch.wire is WireAnswer.SILENT:
            # A closed port counts as one miss. That makes up for the wait until the next signed ping.
            base = max(MISSES_ALLOWED[0], config.misses - watch.port_closed)
        needed = min(MISSES_MAX, max(base, 2 * self._longest(watch, now))) * self._stretch(watch)
        # A watcher with a reason for patience relies on nobody else's count.
        return needed if needed > base else max(MISSES_ALLOWED[0], base - watch.unseen_misses)

    def may_be_stalled(self, watch: Watch) -> bool:
        """Whether the kernel's answers still excuse the member's silence."""
        patient = watch.silent_paces < self._config.misses + self._stall_paces
        return patient and watch.echoes.works and not self._is_down(watch)

    def allows_quick(self, watch: Watch, now: float) -> bool:
        """Whether the member's machine has had no silence longer than a lost packet's."""
        return watch.name not in self._silences or self._silences[watch.name][0].longest(now) <= 1

    def delays(self, watch: Watch, now: float) -> tuple[str, ...]:
        """Why a member that has missed the usual number of answers is not accused."""
        if watch.misses < self._config.misses or watch.accused:
            return ()
        delays = {
            "kernelAnswers": self.may_be_stalled(watch),
            "recentSilence": 2 * self._longest(watch, now) > self._config.misses,
            "lateWatcher": self._stretch(watch) > 1,
            "noWire": watch.wire is WireAnswer.NO_WIRE,
            "watcherCutOff": watch.held_back,
        }
        return tuple(code for code, applies in delays.items() if applies)

    def _is_down(self, watch: Watch) -> bool:
        """Whether the kernel is silent too, or says that the process is gone. A lack of CPU time explains neither."""
        misses = watch.echoes.misses + watch.unseen_misses
        return watch.port_closed or (watch.echoes.works and misses >= self._config.misses)

    def _stretch(self, watch: Watch) -> int:
        return 1 if self._is_down(watch) else self.lateness.stretch

    def _longest(self, watch: Watch, now: float) -> int:
        if watch.name not in self._silences:
            return 0
        machine, process = self._silences[watch.name]
        return max(machine.longest(now), 0 if self._is_down(watch) else process.longest(now))

    def _of(self, name: str, now: float) -> tuple[Silences, Silences]:
        if name not in self._silences and len(self._silences) >= _MEMBERS_MAX:
            kept = self._silences.items()
            self._silences = {other: both for other, both in kept if any(each.longest(now) for each in both)}
        return self._silences.setdefault(name, (Silences(), Silences()))
