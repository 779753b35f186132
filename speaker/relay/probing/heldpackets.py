"""Tells a node that has lost its network from the last survivor, by whether packets of clients still arrive. Sans-IO.

Neither has a majority. The first must spare the other nodes' connections until its network returns. The second must not
let their clients hang.
"""

from __future__ import annotations

from announcer.relay.messages import ReadCounters
from speaker.relay.probing.nodeprobes import SILENT_S, NodeProbes


class HeldPackets:
    """Reads the rules' counter of held packets while nodes are awaited without a majority. Times are monotonic seconds."""

    def __init__(self, node_probes: NodeProbes) -> None:
        self._node_probes = node_probes
        self._read_at: float | None = None
        self._count: int | None = None

    def handle_timer(self, now: float) -> list[ReadCounters]:
        """The commands that are due."""
        verdicts = self._node_probes.verdicts()
        if verdicts.majority or not verdicts.awaited:
            self._read_at = self._count = None
        elif self._read_at is None or now >= self._read_at:
            self._read_at = now + SILENT_S
            return [ReadCounters()]
        return []

    def receive(self, count: int, now: float) -> None:
        """The counter has this value."""
        if self._read_at is not None:
            if self._count is not None and count > self._count:
                self._node_probes.clients_arrive(now)
            self._count = count

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        return self._read_at
