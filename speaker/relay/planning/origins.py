"""The numbers by which a packet names the node where its search began, and the entries that lead it back. Pure.

A search ends elsewhere if its last node cannot relay to the first. That happens beside a speaker before 0.3.0,
or if only some switch ports filter source addresses. A connection whose conntrack entry was lost is then reset,
and a stale one may hang.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Mapping

from announcer.relay.messages import NODE_NUMBERS, Origin, OwnNumber
from speaker.relay.topology import Link


def node_numbers(nodes: Iterable[str]) -> dict[str, int]:
    """A different number for each node. It is a hash of the name, or the next free one, so it hardly ever changes.

    Speakers of all releases must agree on it.

    If two names have the same hash, the later one gets the next number. Until its speaker has listed the Nodes,
    it uses the other node's number, so its searches end there.
    """
    taken: dict[int, str] = {}
    for node in sorted(set(nodes)):
        place = zlib.crc32(node.encode()) % len(NODE_NUMBERS)
        while place in taken:
            place = (place + 1) % len(NODE_NUMBERS)
        taken[place] = node
    return {node: NODE_NUMBERS[place] for place, node in taken.items()}


class Origins:
    """Each input returns the changes of the rules. They begin with the number that this node has on its own."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._numbers = node_numbers([node])
        self._proven: Mapping[Link, Mapping[str, bytes]] = {}
        self._written: set[Origin] = set()

    def set_names(self, nodes: Iterable[str]) -> list[Origin | OwnNumber]:
        """Set the names of all Nodes."""
        before, self._numbers = self._numbers[self._node], node_numbers([self._node, *nodes])
        own = [OwnNumber(self._numbers[self._node])] if self._numbers[self._node] != before else []
        return [*own, *self.set_proven(self._proven)]

    def number_of(self, node: str) -> int:
        """The number of a node, also of one whose Node was deleted."""
        return self._numbers.get(node) or node_numbers([node])[node]

    def set_proven(self, proven: Mapping[Link, Mapping[str, bytes]]) -> list[Origin]:
        """Set the packed address of each proven neighbour. Of one on several links, the first link counts."""
        self._proven = proven
        vias = {
            (link.version, self._numbers[node]): via
            for link in sorted(proven, reverse=True)
            for node, via in proven[link].items()
            if node in self._numbers
        }
        before, self._written = self._written, {Origin(number, via) for (_, number), via in vias.items()}
        gone = [each._replace(present=False) for each in sorted(before - self._written)]
        return gone + sorted(self._written - before)
