"""Remembers the nodes from which an edit has taken an address, so that they stay in its relay group. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import takewhile

from cluster.address import Address
from election.relay import LARGE
from speaker.relay.planning.spreading import LINGER_S


class FormerOwners:
    """Each node is remembered for LINGER_S, and at most LARGE for one address. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._nodes: dict[Address, tuple[str, ...]] = {}
        self._until: dict[tuple[Address, str], float] = {}
        """The earliest first."""

    def of(self, address: Address) -> tuple[str, ...]:
        """The former owners of an address, the latest first."""
        return self._nodes.get(address, ())

    def add(self, address: Address, nodes: Iterable[str], now: float) -> None:
        """These nodes may have connections to the address, and get no new ones."""
        for node in sorted(nodes):
            self._remove(address, node)
            for oldest in self.of(address)[LARGE - 1 :]:
                self._remove(address, oldest)
            self._nodes[address] = (node, *self.of(address))
            self._until[address, node] = now + LINGER_S

    def forget(self, address: Address) -> None:
        """No Service has the address any more."""
        for node in self.of(address):
            self._remove(address, node)

    def expire(self, now: float) -> list[Address]:
        """Forget the nodes whose time is over. Returns their addresses."""
        over = list(takewhile(lambda key: self._until[key] <= now, self._until))
        for address, node in over:
            self._remove(address, node)
        return [address for address, _ in over]

    def _remove(self, address: Address, node: str) -> None:
        self._until.pop((address, node), None)
        if others := tuple(each for each in self._nodes.pop(address, ()) if each != node):
            self._nodes[address] = others
