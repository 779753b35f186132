"""Reports when another member begins to announce an address, for the speaker's journal. Sans-IO."""

from typing import Final

WINDOW_S: Final = 6.0
"""For how long repeats of a reported announcement are suppressed. A burst of gratuitous frames takes 4.4 s."""
MAX_REPORTS: Final = 5_000
"""The most announcements of other members that are reported within WINDOW_S, to bound a flood of replayed frames."""


class Sightings:
    """Reduces each burst of another member's gratuitous frames to one report.

    Times are monotonic seconds, addresses are packed, and names are hashed.
    """

    def __init__(self) -> None:
        self._last: dict[bytes, bytes] = {}
        self._names: dict[bytes, bytes] = {}
        self._reports = 0
        self._ends = 0.0
        self._new: list[tuple[bytes, bytes, float]] = []

    def record_announcement(self, address: bytes, name: bytes, now: float) -> None:
        """Queue a report that the member `name` announced the address. Repeats are suppressed for up to WINDOW_S."""
        self.expire(now)
        if self._last.get(address) == name or self._reports == MAX_REPORTS:
            return
        if not self._reports:
            self._ends = now + WINDOW_S
        self._reports += 1
        self._last[address] = self._names.setdefault(name, name)
        self._new.append((address, name, now))

    def forget(self, address: bytes) -> None:
        """Forget who last announced the address, so that any member's next announcement is reported."""
        self._last.pop(address, None)

    def expire(self, now: float) -> None:
        """Forget the reported announcements once WINDOW_S has passed, to free their memory."""
        if self._reports and now >= self._ends:
            self._last = {}
            self._names = {}
            self._reports = 0

    def take(self) -> list[tuple[bytes, bytes, float]]:
        """Return address, member and time of each announcement since the last call."""
        new = self._new
        self._new = []
        return new
