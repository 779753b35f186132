"""The back-off for addresses that are probed for on links where no neighbour replies. Sans-IO."""

from typing import Final

RETRY_S: Final = 0.2
"""The minimum pause before the ARP or NDP probes for an address are retried, on a link where no neighbour replies."""
AT_ONCE: Final = 16
"""The most addresses whose probes are retried per RETRY_S on the same interfaces. If more wait, the back-off grows.
Without this limit, a node that receives nothing would spend its CPU time on retries.
"""


class Unanswered:
    """The addresses that back off because no neighbour replies, grouped by their interfaces.

    Once a neighbour is heard on those interfaces, the whole group is probed for again.
    """

    def __init__(self) -> None:
        self._homes: dict[bytes, tuple[int, ...]] = {}
        self._waiting: dict[tuple[int, ...], dict[bytes, None]] = {}

    def add(self, address: bytes, home: tuple[int, ...]) -> float:
        """Put the address into back-off, and return the seconds to wait before probing for it again.

        `home` holds the indexes of the address's interfaces, on which no neighbour has replied.
        """
        self._homes[address] = home
        waiting = self._waiting.setdefault(home, {})
        waiting[address] = None
        return RETRY_S * max(1.0, len(waiting) / AT_ONCE)

    def discard(self, address: bytes) -> None:
        """Remove the address from those that wait to retry their probes. Does nothing if it is not waiting."""
        home = self._homes.pop(address, None)
        if home is not None:
            waiting = self._waiting[home]
            del waiting[address]
            if not waiting:
                del self._waiting[home]

    def homes(self) -> list[tuple[int, ...]]:
        """The tuples of interface indexes on which some address waits to retry its probes."""
        return list(self._waiting)

    def take(self, home: tuple[int, ...]) -> list[bytes]:
        """End the back-off on the interfaces `home`, whose link works again. Return the addresses to probe for now."""
        addresses = list(self._waiting.pop(home, ()))
        for address in addresses:
            del self._homes[address]
        return addresses

    def clear(self) -> None:
        """Forget all addresses."""
        self._homes.clear()
        self._waiting.clear()
