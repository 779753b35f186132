"""Picks the first of the frames with which another member announces an address, for the speaker's journal. Sans-IO."""

from typing import Final

WINDOW_S: Final = 6.0
"""After this time, the same announcement is reported again. A margin over the 4.4 s that its frames take."""
MAX_REPORTS: Final = 5_000
"""The most reports in one window, because a host on the segment can replay frames."""


class Sightings:
    """Times are monotonic seconds, addresses packed, names hashed."""

    def __init__(self) -> None:
        self._last: dict[bytes, bytes] = {}
        self._names: dict[bytes, bytes] = {}
        self._reports = 0
        self._ends = 0.0
        self._new: list[tuple[bytes, bytes, float]] = []

    def announced(self, address: bytes, name: bytes, now: float) -> None:
        """Another member, verified, has announced an address."""
        self.expire(now)
        if self._last.get(address) == name or self._reports == MAX_REPORTS:
            return
        if not self._reports:
            self._ends = now + WINDOW_S
        self._reports += 1
        self._last[address] = self._names.setdefault(name, name)
        self._new.append((address, name, now))

    def forget(self, address: bytes) -> None:
        """This node announces the address, so any other member's next announcement is news."""
        self._last.pop(address, None)

    def expire(self, now: float) -> None:
        """Free the memory of a window that has ended."""
        if self._reports and now >= self._ends:
            self._last, self._names, self._reports = {}, {}, 0

    def take(self) -> list[tuple[bytes, bytes, float]]:
        """Return address, member and time of each announcement since the last call."""
        new, self._new = self._new, []
        return new
