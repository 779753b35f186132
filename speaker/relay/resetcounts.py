"""Counts the connections that were reset, in total and for each dead node. Sans-IO."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, TypeAlias

from announcer.relay.messages import ConnectionsReset

QUIET_S: Final = 7.0
"""A death is summed up when no reset has come for so long. It exceeds the grace period, so that one summary has all targets."""
EXPECTED_S: Final = 120.0
"""How long after the latest command its answers are still expected."""

Order: TypeAlias = tuple[int, bytes, int]
"""The fields by which a ConnectionsReset names its command."""


class Target(StrEnum):
    """What a connection led to."""

    API_SERVER = "apiServer"
    MARKED_POD = "markedPod"
    LOAD_BALANCER = "loadBalancer"
    """A Pod behind a LoadBalancer's address, marked or not."""


class Withheld(StrEnum):
    """Why some connections were left alone."""

    NO_MAJORITY = "noMajority"
    TARGET_ANSWERS = "targetAnswers"


def _zeros() -> dict[str, int]:
    return {target.value: 0 for target in Target}


@dataclass(slots=True)
class DeathSummary:
    """The connections to a node that were reset, by `Target`. `unanswered` more got no reset, although it was tried."""

    node: str
    due: float
    first_at: float | None = None
    """When the first was reset."""
    counts: dict[str, int] = field(default_factory=_zeros)
    unanswered: int = 0
    withheld: set[Withheld] = field(default_factory=set)


class ResetCounts:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.totals: Final = _zeros()
        self._expected: dict[Order, tuple[str, Target]] = {}
        self._expected_until: float | None = None
        self._open: dict[str, DeathSummary] = {}
        self._outputs: list[DeathSummary] = []

    def begin(self, node: str, now: float) -> DeathSummary:
        """A node gets a summary in QUIET_S, even if nothing is reset."""
        summary = self._open.setdefault(node, DeathSummary(node, now))
        summary.due = now + QUIET_S
        return summary

    def withhold(self, node: str, reason: Withheld) -> None:
        """Add a reason to a node's summary, unless that is out."""
        if node in self._open:
            self._open[node].withheld.add(reason)

    def expect(self, order: Order, node: str, target: Target, now: float) -> None:
        """A command may reset connections to this node."""
        self._expected[order], self._expected_until = (node, target), now + EXPECTED_S

    def receive(self, event: ConnectionsReset, now: float) -> None:
        """Count an answer."""
        if (expected := self._expected.get((event.death, event.endpoint, event.port))) is None:
            return
        node, target = expected
        summary = self.begin(node, now)
        summary.counts[target] += event.connections
        summary.unanswered += event.unanswered
        self.totals[target] += event.connections
        if event.connections and summary.first_at is None:
            summary.first_at = now

    def handle_timer(self, now: float) -> None:
        """Sum up the deaths whose resets have ended."""
        ended = [node for node, summary in self._open.items() if now >= summary.due]
        self._outputs += map(self._open.pop, ended)
        if self._expected_until is not None and now >= self._expected_until:
            self._expected, self._expected_until = {}, None

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        return min((summary.due for summary in self._open.values()), default=self._expected_until)

    def take_outputs(self) -> list[DeathSummary]:
        """The summaries to log."""
        outputs, self._outputs = self._outputs, []
        return outputs
