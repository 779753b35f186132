"""Tracks which addresses each node cannot announce, because it has lost the link to their segment. Pure.

If the prefixes of two segments overlap, a node that loses either segment owns no address in the overlap.
"""

from collections.abc import Set as AbstractSet
from typing import Final

from election.model import Address, Network

_NONE: Final = frozenset[Network]()
_NOBODY: Final = frozenset[str]()


class LostSegments:
    """The prefixes to which each node has lost its link.

    A node cannot announce an address inside any of its lost prefixes. Other addresses are unaffected.
    """

    def __init__(self) -> None:
        self._prefixes: dict[str, AbstractSet[Network]] = {}
        self._nodes: dict[Network, set[str]] = {}

    def of(self, node: str) -> AbstractSet[Network]:
        """Return the prefixes to which a node has lost its link."""
        return self._prefixes.get(node, _NONE)

    def set(self, node: str, prefixes: AbstractSet[Network]) -> None:
        """Replace the set of prefixes to which a node has lost its link."""
        for prefix in self.of(node) - prefixes:
            self._nodes[prefix].discard(node)
            if not self._nodes[prefix]:
                del self._nodes[prefix]
        for prefix in prefixes - self.of(node):
            self._nodes.setdefault(prefix, set()).add(node)
        if prefixes:
            self._prefixes[node] = prefixes
        else:
            self._prefixes.pop(node, None)

    def nodes(self, address: Address) -> AbstractSet[str]:
        """The nodes that cannot announce an address."""
        # Iterate over prefixes rather than nodes, because many nodes usually lose the same few segments.
        found = [nodes for prefix, nodes in self._nodes.items() if address in prefix]
        return found[0] if len(found) == 1 else _NOBODY.union(*found)

    def concerns(self, node: str, address: Address) -> bool:
        """Whether a node cannot announce an address."""
        return any(address in prefix for prefix in self.of(node))

    def covers(self, node: str, prefix: Network) -> bool:
        """Whether all of `prefix` lies within one of the prefixes to which the node has lost its link."""
        return any(_within(prefix, lost) for lost in self.of(node))


def _within(prefix: Network, other: Network) -> bool:
    """Whether `prefix` is a subnet of `other`. False if their IP versions differ."""
    return (
        prefix.version == other.version
        and prefix.prefixlen >= other.prefixlen
        and prefix.network_address in other
    )
