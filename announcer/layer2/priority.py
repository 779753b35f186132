"""The priority of each address in rate-limited queues. Sans-IO."""

from collections.abc import Iterable
from typing import Final

LAST_TURN: Final = 2**31 - 1
"""The turn of an address that goes before no other."""
ELSEWHERE: Final = LAST_TURN + 1
"""What is announced on an interface where no host is expected to ask goes after all that has a turn."""


class Priorities:
    """The turn of each address: a number, lower goes first. Whoever waits at a pace looks it up when the waiting begins, so
    another turn by itself has nothing done, or done again."""

    def __init__(self) -> None:
        self._priorities: dict[bytes, int] = {}

    def give(self, addresses: Iterable[bytes], priority: int) -> None:
        """These addresses have this turn from now on."""
        for address in addresses:
            if priority == LAST_TURN:
                self._priorities.pop(address, None)
            else:
                self._priorities[address] = priority

    def of(self, address: bytes) -> int:
        """The turn of an address; LAST_TURN where none was given."""
        return self._priorities.get(address, LAST_TURN)

    def forget(self, address: bytes) -> None:
        """Nobody here has to do with the address any more."""
        self._priorities.pop(address, None)

    def clear(self) -> None:
        """Forget every address."""
        self._priorities.clear()
