"""Numbers the nodes, so that a relayed packet can be sent back to the node that first received it. Pure.

A packet is sent back if no node of the relay group knows its connection. That can fail if only some switch ports
filter source addresses. The last node visited then handles the packet itself, which resets a connection whose
conntrack entry was lost, and may leave a stale connection hanging.
"""

import zlib
from collections.abc import Collection, Iterable, Mapping
from itertools import product

from announcer.relay.messages import NODE_NUMBERS, Origin, OwnNumber
from speaker.relay.topology import Link


def node_numbers(nodes: Iterable[str]) -> dict[str, int]:
    """Assign each node a unique number: a hash of its name, or the next free number, so that it rarely changes.

    Speakers of all releases must compute the same numbers.

    If two names collide, the one that sorts later gets the next number. Until its speaker has listed the Nodes, it
    uses the other node's number, so the packets that it relays return to that node.
    """
    taken: dict[int, str] = {}
    for node in sorted(set(nodes)):
        place = zlib.crc32(node.encode()) % len(NODE_NUMBERS)
        while place in taken:
            place = (place + 1) % len(NODE_NUMBERS)
        taken[place] = node
    return {node: NODE_NUMBERS[place] for place, node in taken.items()}


class Origins:
    """Maintains the rule entries that map node numbers to addresses, by which relayed packets return to their origin.

    Each setter returns the rule changes. Until `set_names` is called, this node's number is the hash of its name,
    without a check for collisions.
    """

    def __init__(self, node: str) -> None:
        self._node = node
        self._numbers = node_numbers([node])
        self._proven: Mapping[Link, Mapping[str, bytes]] = {}
        self._written: dict[tuple[int, str], Origin] = {}
        """The `Origin` entries that are in the rules, by IP version and node name."""

    def set_names(self, nodes: Iterable[str]) -> list[Origin | OwnNumber]:
        """Set the names of all Nodes."""
        before = self._numbers
        self._numbers = node_numbers([self._node, *nodes])
        changed = {node for node, _ in before.items() ^ self._numbers.items()}
        own = [OwnNumber(self._numbers[self._node])] if self._node in changed else []
        origins = self._write(changed)
        return [*own, *origins]

    def number_of(self, node: str) -> int:
        """Return the number that identifies a node in relayed packets, even if its Node was deleted."""
        return self._numbers.get(node) or node_numbers([node])[node]

    def set_proven(self, proven: Mapping[Link, Mapping[str, bytes]]) -> list[Origin]:
        """Set the verified neighbours' IPs, by link and node, and return the rule changes.

        Packets return to a neighbour on several links through its IP on the first of those links.
        """
        before = self._proven
        self._proven = proven
        pairs = ((before.get(link, {}), proven.get(link, {})) for link in before.keys() | proven.keys())
        return self._write(
            {node for old, new in pairs if old != new for node, _ in old.items() ^ new.items()}
        )

    def _write(self, nodes: Collection[str]) -> list[Origin]:
        """Update the nftables entries that map these nodes' numbers to their IPs, and return the changed entries.

        The rules use them to send a relayed packet back to the node that first received it. Removals come first.
        """
        before = set()
        for key in product((4, 6), nodes):
            if key in self._written:
                before.add(self._written.pop(key))
        entries = {
            (link.version, node): Origin(self._numbers[node], self._proven[link][node])
            for link in sorted(self._proven, reverse=True)
            for node in nodes
            if node in self._numbers and node in self._proven[link]
        }
        self._written.update(entries)
        after = set(entries.values())
        return [entry._replace(present=False) for entry in sorted(before - after)] + sorted(after - before)
