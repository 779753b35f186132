"""Multiplexes a node's timers, so that its caller needs only the earliest deadline."""

import heapq
from enum import IntEnum


class TimerKind(IntEnum):
    """What a deadline is for."""

    PROBE_TICK = 1
    PROBE_TIMEOUT = 2
    PROBE_END = 3
    RELAY = 4
    SUSPICION = 5
    GOSSIP = 6
    PUSH_PULL = 7
    STREAM = 8
    META = 9
    EXPAND = 13
    RETURN = 14
    FAST_TICK = 10
    DIRECT = 11
    HEAL = 12
    QUICK_RETRY = 15
    MISSED_SLOT = 16
    FLOOD = 17


type TimerKey = tuple[TimerKind, str | int]
"""Identifies a timer by its kind, and by a member's name, a sequence number, a stream number or 0."""


class _Entry:
    """A timer's heap entry. Its key becomes None when the timer is rescheduled or cancelled."""

    __slots__ = ("key",)

    def __init__(self, key: TimerKey) -> None:
        self.key: TimerKey | None = key


class Timers:
    """A set of timers with one deadline per key. Equal deadlines fire in the order in which they were set."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, _Entry]] = []
        self._current: dict[TimerKey, _Entry] = {}
        self._number = 0

    def __contains__(self, key: TimerKey) -> bool:
        return key in self._current

    def __len__(self) -> int:
        return len(self._current)

    def set(self, key: TimerKey, at: float) -> None:
        """Fire at this monotonic second; an earlier setting of the same key is forgotten."""
        self.cancel(key)
        self._number += 1
        entry = _Entry(key)
        self._current[key] = entry
        heapq.heappush(self._heap, (at, self._number, entry))
        if len(self._heap) > 64 and len(self._heap) > 4 * len(self._current):
            self._heap = [item for item in self._heap if item[2].key is not None]
            heapq.heapify(self._heap)

    def cancel(self, key: TimerKey) -> None:
        """Forget a deadline; unknown keys are fine."""
        entry = self._current.pop(key, None)
        if entry is not None:
            entry.key = None

    def next(self) -> float | None:
        """The earliest deadline, None if there is none. It drops cancelled heap entries, which changes no result."""
        heap = self._heap
        while heap:
            at, _, entry = heap[0]
            if entry.key is not None:
                return at
            heapq.heappop(heap)
        return None

    def pop(self, now: float) -> tuple[TimerKey, float] | None:
        """Remove the earliest expired timer, and return its key and deadline. None if none has expired."""
        at = self.next()
        if at is None or at > now:
            return None
        key = heapq.heappop(self._heap)[2].key
        assert key is not None
        del self._current[key]
        return key, at
