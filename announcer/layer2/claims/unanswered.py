"""The back-off for addresses that are probed for on links where no neighbour replies. Sans-IO."""

from typing import Final

RETRY_S: Final = 0.2
"""The minimum interval between two probe windows for one address, on a link where no neighbour replies."""
AT_ONCE: Final = 16
"""The most addresses that are probed for within RETRY_S on the same interfaces. With more, each waits longer.
Without this limit, a node that receives nothing would flood the segment with probes.
"""


class Unanswered:
    """The addresses that back off because no neighbour replies, grouped by their interfaces.

    Once a neighbour is heard on those interfaces, the whole group is probed for again.
    """

    def __init__(self) -> None:
        self._homes: dict[bytes, tuple[int, ...]] = {}
        self._waiting: dict[tuple[int, ...], dict[bytes, None]] = {}

    def add(self, address: bytes, home: tuple[int, ...]) -> float:
        """Record an unanswered window on these interfaces. Return the seconds until the next window."""
        self._homes[address] = home
        waiting = self._waiting.setdefault(home, {})
        waiting[address] = None
        return RETRY_S * max(1.0, len(waiting) / AT_ONCE)

    def discard(self, address: bytes) -> None:
        """Forget the address: its claim has stopped probing, or has opened another window."""
        home = self._homes.pop(address, None)
        if home is not None:
            waiting = self._waiting[home]
            del waiting[address]
            if not waiting:
                del self._waiting[home]

    def homes(self) -> list[tuple[int, ...]]:
        """The groups of interfaces that have waiting addresses."""
        return list(self._waiting)

    def take(self, home: tuple[int, ...]) -> list[bytes]:
        """A neighbour was heard on these interfaces. Remove and return the addresses to probe for at once."""
        addresses = list(self._waiting.pop(home, ()))
        for address in addresses:
            del self._homes[address]
        return addresses

    def clear(self) -> None:
        """Forget all addresses."""
        self._homes.clear()
        self._waiting.clear()
