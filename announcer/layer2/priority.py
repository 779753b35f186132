"""The priority of each address in rate-limited queues. Sans-IO."""

from collections.abc import Iterable
from typing import Final

LAST_TURN: Final = 2**31 - 1
"""The lowest priority of an address, and the default. Lower numbers go first."""
ELSEWHERE: Final = LAST_TURN + 1
"""The priority of announcements on interfaces outside the address's segment. They go after all others."""


class Priorities:
    """The priority of each address: a number, of which the lowest goes first.

    A queue reads the priority when the address enters it, so a change neither reorders nor repeats anything.
    """

    def __init__(self) -> None:
        self._priorities: dict[bytes, int] = {}

    def give(self, addresses: Iterable[bytes], priority: int) -> None:
        """Set the priority of these addresses."""
        for address in addresses:
            if priority == LAST_TURN:
                self._priorities.pop(address, None)
            else:
                self._priorities[address] = priority

    def of(self, address: bytes) -> int:
        """The address's priority, or the lowest one (LAST_TURN) if none was set."""
        return self._priorities.get(address, LAST_TURN)

    def forget(self, address: bytes) -> None:
        """Delete the priority of an address that this node no longer claims."""
        self._priorities.pop(address, None)

    def clear(self) -> None:
        """Forget every address."""
        self._priorities.clear()
