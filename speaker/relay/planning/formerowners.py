"""Keeps nodes in an address's relay group after a Service or configuration change has moved the address. Pure."""

from collections.abc import Iterable
from itertools import takewhile

from cluster.address import Address
from election.relay import LARGE
from speaker.relay.planning.spreading import LINGER_S


class FormerOwners:
    """The former owners of each address, which may still carry open connections. Times are monotonic seconds.

    A node is remembered for LINGER_S. An address keeps no more former owners than fit in the largest relay group.
    """

    def __init__(self) -> None:
        self._nodes: dict[Address, tuple[str, ...]] = {}
        self._until: dict[tuple[Address, str], float] = {}
        """When each (address, former owner) pair expires, ordered from the earliest."""

    def of(self, address: Address) -> tuple[str, ...]:
        """The former owners of an address, the latest first."""
        return self._nodes.get(address, ())

    def add(self, address: Address, nodes: Iterable[str], now: float) -> None:
        """Record nodes that get no new connections to the address, but may still have open ones."""
        for node in sorted(nodes):
            self._remove(address, node)
            for oldest in self.of(address)[LARGE - 1 :]:
                self._remove(address, oldest)
            self._nodes[address] = (node, *self.of(address))
            self._until[address, node] = now + LINGER_S

    def forget(self, address: Address) -> None:
        """Forget the former owners of an address that no Service has any more."""
        for node in self.of(address):
            self._remove(address, node)

    def expire(self, now: float) -> list[Address]:
        """Forget the expired former owners, and return the affected Service addresses."""
        over = list(takewhile(lambda key: self._until[key] <= now, self._until))
        for address, node in over:
            self._remove(address, node)
        return [address for address, _ in over]

    def _remove(self, address: Address, node: str) -> None:
        self._until.pop((address, node), None)
        before = self._nodes.pop(address, ())
        others = tuple(other for other in before if other != node)
        if others:
            self._nodes[address] = others
