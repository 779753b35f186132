"""Finds the network that contains an address, by binary search."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence

from cluster.address import Address, Network, by_number

type Bound = tuple[int, int]
"""The first or last address of a network, as (IP version, integer value)."""


class Lookup[T]:
    """Maps an address to the value stored for its network.

    The networks must not overlap. The configuration parser refuses pools that do.
    """

    def __init__(self, entries: Iterable[tuple[Network, T]]) -> None:
        found = sorted(((*bounds(network), value) for network, value in entries), key=lambda each: each[0])
        self._first = [first for first, _, _ in found]
        self._last = [last for _, last, _ in found]
        self._values = [value for _, _, value in found]

    def find(self, address: Address) -> T | None:
        """Return the value of the network that contains the address, or None if no network does."""
        at = place(address, self._first, self._last)
        return None if at is None else self._values[at]


def bounds(network: Network) -> tuple[Bound, Bound]:
    """The first and the last address of a network."""
    return by_number(network.network_address), by_number(network.broadcast_address)


def place(address: Address, first: Sequence[Bound], last: Sequence[Bound]) -> int | None:
    """Return the index of the network that contains the address, or None.

    `first` and `last` list the first and last address of every network, in ascending order.
    """
    number = by_number(address)
    at = bisect_right(first, number) - 1
    return at if at >= 0 and number <= last[at] else None
