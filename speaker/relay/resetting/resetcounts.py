"""Counts the connections that this speaker ends, in total and for each dead node. Sans-IO."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, TypeAlias

from announcer.relay.messages import ConnectionsReset

QUIET_S: Final = 7.0
"""A death is summed up when no reset has come for so long."""
AFTER_GRACE_S: Final = 2.0
"""The first summary also waits for so long after the grace period, so that it has all targets."""
EXPECTED_S: Final = 120.0
"""How long after the latest command its answers are still expected."""

Order: TypeAlias = tuple[int, bytes, int]
"""The fields by which a ConnectionsReset names its command."""


class Target(StrEnum):
    """What a connection had to do with the dead node."""

    API_SERVER = "apiServer"
    MARKED_POD = "markedPod"
    LOAD_BALANCER = "loadBalancer"
    """A Pod behind a LoadBalancer's address, marked or not."""
    THROUGH_NODE = "throughNode"
    """The node itself carried a connection to a LoadBalancer. One whose end its neighbour has missed counts too."""


class Withheld(StrEnum):
    """Why some connections were left alone."""

    NO_MAJORITY = "noMajority"
    TARGET_ANSWERS = "targetAnswers"


def _zeros() -> dict[str, int]:
    return {target.value: 0 for target in Target}


@dataclass(slots=True)
class DeathSummary:
    """A node's connections that were ended, by `Target`. `unanswered` of them got no reset: only their entry was deleted."""

    node: str
    due: float
    first_at: float | None = None
    """When the first was ended."""
    counts: dict[str, int] = field(default_factory=_zeros)
    unanswered: int = 0
    withheld: set[Withheld] = field(default_factory=set)


class ResetCounts:
    """Times are monotonic seconds. `grace_s` is the relay's grace period."""

    def __init__(self, grace_s: float = 0.0) -> None:
        self._first_summary_s = max(QUIET_S, grace_s + AFTER_GRACE_S)
        self.totals: Final = _zeros()
        self._expected: dict[Order, tuple[str, Target]] = {}
        self._expected_until: float | None = None
        self._open: dict[str, DeathSummary] = {}
        self._outputs: list[DeathSummary] = []

    def begin(self, node: str, now: float) -> None:
        """A node gets a summary after its grace period, even if nothing is reset."""
        self._summary(node, now + self._first_summary_s)

    def withhold(self, node: str, reason: Withheld) -> None:
        """Add a reason to a node's summary, unless that is out."""
        if node in self._open:
            self._open[node].withheld.add(reason)

    def expect(self, order: Order, node: str, target: Target, now: float) -> None:
        """A command may reset connections to this node."""
        self._expected[order], self._expected_until = (node, target), now + EXPECTED_S

    def receive(self, event: ConnectionsReset, now: float) -> None:
        """Count an answer. A connection whose client stayed silent has lost its entry, so it has ended too."""
        if (expected := self._expected.get((event.death, event.endpoint, event.port))) is None:
            return
        node, target = expected
        summary = self._summary(node, now + QUIET_S)
        ended = event.connections + event.unanswered
        summary.counts[target] += ended
        summary.unanswered += event.unanswered
        self.totals[target] += ended
        if ended and summary.first_at is None:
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

    def _summary(self, node: str, not_before: float) -> DeathSummary:
        summary = self._open.setdefault(node, DeathSummary(node, not_before))
        summary.due = max(summary.due, not_before)
        return summary
