"""Counts the connections that this speaker ends, in total and for each dead node. Sans-IO."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from announcer.relay.messages import ConnectionsReset

QUIET_S: Final = 7.0
"""The log line that sums up a dead node's connection resets is written after this long without another reset."""
AFTER_GRACE_S: Final = 2.0
"""The minimum time from the end of a dead node's grace period to the first log line that sums up its resets.

Many resets begin only when the grace period ends, and the line should include them.
"""
EXPECTED_S: Final = 120.0
"""How long after the latest reset command the relay process's reports still add to the reset statistics."""

type Order = tuple[int, bytes, int]
"""The key that matches a `ConnectionsReset` event to its command.

It has the ID of the node failure, the packed endpoint IP and the port.
"""


class ResetKind(StrEnum):
    """How a reset connection depended on a dead node. Resets are counted separately for each kind."""

    API_SERVER = "apiServer"
    """The connection led to the node's API server."""
    MARKED_POD = "markedPod"
    """The connection led to a Pod that the reporter has marked, by a ClusterIP or the Pod's own address."""
    LOAD_BALANCER = "loadBalancer"
    """The connection led through a LoadBalancer's address to any Pod on the node."""
    THROUGH_NODE = "throughNode"
    """The connection led to a LoadBalancer's address, and the node itself carried it. A neighbour probes its client,
    busy or idle. A connection whose end that neighbour has missed counts too.
    """


class Withheld(StrEnum):
    """Why some connections to a dead node were not reset."""

    NO_MAJORITY = "noMajority"
    TARGET_ANSWERS = "targetAnswers"


def _zeros() -> dict[str, int]:
    return {kind.value: 0 for kind in ResetKind}


@dataclass(slots=True)
class DeathSummary:
    """The counts, by `ResetKind`, of a dead node's connections that this node has ended.

    `unanswered` of them got no reset: only their conntrack entry was deleted.
    """

    node: str
    due: float
    first_at: float | None = None
    """When the first of the dead node's connections was ended, if any was."""
    counts: dict[str, int] = field(default_factory=_zeros)
    unanswered: int = 0
    withheld: set[Withheld] = field(default_factory=set)


class ResetCounts:
    """Counts the connections that were reset, and produces a summary for each dead node.

    `grace_s` is the relay's grace period. Times are monotonic seconds.
    """

    def __init__(self, grace_s: float = 0.0) -> None:
        self._first_summary_s = max(QUIET_S, grace_s + AFTER_GRACE_S)
        self.totals: Final = _zeros()
        self._expected: dict[Order, tuple[str, ResetKind]] = {}
        self._expected_until: float | None = None
        self._open: dict[str, DeathSummary] = {}
        self._outputs: list[DeathSummary] = []

    def begin(self, node: str, now: float) -> None:
        """Start counting a dead node's reset connections, so that a summary is logged even if the count stays zero."""
        self._hold_summary(node, now + self._first_summary_s)

    def withhold(self, node: str, reason: Withheld) -> None:
        """Record why some connections to a dead node were not reset. Ignored if the node has no log summary pending."""
        if node in self._open:
            self._open[node].withheld.add(reason)

    def expect(self, order: Order, node: str, kind: ResetKind, now: float) -> None:
        """Register a reset command, so that the connections it ends are counted for `node` and `kind`."""
        self._expected[order] = (node, kind)
        self._expected_until = now + EXPECTED_S

    def receive(self, event: ConnectionsReset, now: float) -> None:
        """Add the connections that the relay process reports as reset to the totals and to the dead node's summary.

        Connections that got no TCP reset (`event.unanswered`) are added too, because their conntrack entries were
        deleted.
        """
        if (expected := self._expected.get((event.death, event.endpoint, event.port))) is None:
            return
        node, kind = expected
        summary = self._hold_summary(node, now + QUIET_S)
        ended = event.connections + event.unanswered
        summary.counts[kind] += ended
        summary.unanswered += event.unanswered
        self.totals[kind] += ended
        if ended and summary.first_at is None:
            summary.first_at = now

    def handle_timer(self, now: float) -> None:
        """Emit the summaries of dead nodes whose resets have finished, and forget expired commands."""
        ended = [node for node, summary in self._open.items() if now >= summary.due]
        for node in ended:
            summary = self._open.pop(node)
            self._outputs.append(summary)
        if self._expected_until is not None and now >= self._expected_until:
            self._expected = {}
            self._expected_until = None

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        return min((summary.due for summary in self._open.values()), default=self._expected_until)

    def take_outputs(self) -> list[DeathSummary]:
        """Return and clear the summaries of dead nodes' reset connections that are ready to be logged."""
        outputs = self._outputs
        self._outputs = []
        return outputs

    def _hold_summary(self, node: str, not_before: float) -> DeathSummary:
        summary = self._open.setdefault(node, DeathSummary(node, not_before))
        summary.due = max(summary.due, not_before)
        return summary
