"""Messages that go directly to many members, without waiting for gossip."""

import heapq
from collections.abc import Sequence
from typing import Final

from gossip.context import Context
from gossip.member import Member
from gossip.timers import TimerKind
from gossip.transmit import Transmitter

_BATCH: Final = 64
"""The number of datagrams sent in one batch. The node handles its other work between batches."""

_PAUSE_S: Final = 0.005
"""The pause between two batches of datagrams, as a margin for the node's other work."""

_AGAIN: Final = (0, 1, 4, 10)
"""The delays after which the copies of a message are sent to its recipients, in heartbeat intervals.

The repeats protect against bursts of packet loss, because gossip does not retransmit a failure declaration.
"""

_AGAIN_IF_LOSSY: Final = range(16)
"""Replaces _AGAIN if this node's link loses packets. At 60 % loss, one recipient in eight would miss four copies."""


class Direct:
    """Sends each message at once, and three more times within ten heartbeat intervals."""

    def __init__(self, context: Context, transmitter: Transmitter, interval_s: float) -> None:
        self._context = context
        self._transmitter = transmitter
        self._interval_s = interval_s
        self._jobs: list[tuple[float, int, list[bytes], Sequence[Member]]] = []
        self._number = 0

    def __len__(self) -> int:
        return len(self._jobs)

    def send(self, members: Sequence[Member], message: bytes, now: float, *, lossy: bool = False) -> None:
        """Send an encoded message to these members, and more copies of it if this node's link is `lossy`."""
        for intervals in _AGAIN_IF_LOSSY if lossy else _AGAIN:
            self._push(now + intervals * self._interval_s, [message], members)
        self.send_due(now)

    def forward(self, members: Sequence[Member], messages: list[bytes], now: float) -> None:
        """Send encoded messages to all `members` now, and once more to each later, a third of the members at a time.

        One repeat for each member is enough, because other nodes forward the same messages.
        """
        repeats = _AGAIN[1:]
        for parts in self._transmitter.in_packets(messages):
            self._push(now, parts, members)
            for number, intervals in enumerate(repeats):
                self._push(now + intervals * self._interval_s, parts, members[number :: len(repeats)])
        self.send_due(now)

    def send_due(self, now: float) -> None:
        """Send one batch of each message that is due."""
        jobs = self._jobs
        while jobs and jobs[0][0] <= now:
            _, _, parts, members = heapq.heappop(jobs)
            for member in members[:_BATCH]:
                self._transmitter.send_together(member, parts)
            if len(members) > _BATCH:
                self._push(now + _PAUSE_S, parts, members[_BATCH:])
        if jobs:
            self._context.timers.set((TimerKind.DIRECT, 0), jobs[0][0])

    def _push(self, at: float, parts: list[bytes], members: Sequence[Member]) -> None:
        self._number += 1
        heapq.heappush(self._jobs, (at, self._number, parts, members))
