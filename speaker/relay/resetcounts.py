"""Counts the connections that were reset, in total and for each dead node. Sans-IO."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple, TypeAlias

from announcer.relay.messages import ConnectionsReset

QUIET_S: Final = 6.0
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


class DeathSummary(NamedTuple):
    """The connections to a node that were reset from the time `at` on, by `Target`."""

    node: str
    counts: Mapping[str, int]
    at: float


class ResetCounts:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.totals: Final = _zeros()
        self._expected: dict[Order, tuple[str, Target]] = {}
        self._expected_until: float | None = None
        self._open: dict[str, tuple[dict[str, int], float, float]] = {}
        """By node: the counts, and the times of the first and the last reset."""
        self._outputs: list[DeathSummary] = []

    def expect(self, order: Order, node: str, target: Target, now: float) -> None:
        """A command may reset connections to this node."""
        self._expected[order], self._expected_until = (node, target), now + EXPECTED_S

    def receive(self, event: ConnectionsReset, now: float) -> None:
        """Count an answer."""
        if (expected := self._expected.get((event.death, event.endpoint, event.port))) is None:
            return
        node, target = expected
        counts, first, _ = self._open.get(node) or (_zeros(), now, now)
        counts[target] += event.connections
        self.totals[target] += event.connections
        self._open[node] = counts, first, now

    def handle_timer(self, now: float) -> None:
        """Sum up the deaths whose resets have ended."""
        for node, (counts, first, last) in list(self._open.items()):
            if now >= last + QUIET_S:
                del self._open[node]
                self._outputs.append(DeathSummary(node, counts, first))
        if self._expected_until is not None and now >= self._expected_until:
            self._expected, self._expected_until = {}, None

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        return min((last + QUIET_S for _, _, last in self._open.values()), default=self._expected_until)

    def take_outputs(self) -> list[DeathSummary]:
        """The summaries to log."""
        outputs, self._outputs = self._outputs, []
        return outputs


def _zeros() -> dict[str, int]:
    return {target.value: 0 for target in Target}
