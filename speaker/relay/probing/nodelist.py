"""The Nodes that can be probed, including recently deleted ones, and their addresses. Pure."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping
from itertools import chain
from typing import Final

from announcer.relay.segments import LocalSegment
from speaker.relay.topology import NodeAddresses, Place, places

DELETED_S: Final = 300.0
"""How long a deleted Node is still probed if it is not in the ring.

Kubernetes removes its endpoints later than the Node.
"""


class NodeList:
    """The current and recently deleted Nodes, with the addresses at which to probe them.

    `node` is this node's name. Times are monotonic seconds.
    """

    def __init__(self, node: str) -> None:
        self._node = node
        self.current: Mapping[str, NodeAddresses] = {}
        self._deleted: dict[str, tuple[NodeAddresses, float]] = {}
        """The recently deleted Nodes, the earliest first, each with its addresses and the time to forget it."""
        self.places: dict[str, list[Place]] = {}
        """The addresses at which each node is probed, as computed by the last `locate`."""
        self.shared_addresses = False
        """Whether two Nodes list the same IP. If so, `locate` uses ring membership to decide which of them has it."""

    def __contains__(self, name: str) -> bool:
        return name in self.current or name in self._deleted

    def set_nodes(self, nodes: Mapping[str, NodeAddresses], now: float) -> None:
        """Replace the list of Nodes."""
        # Treat a Node without addresses as deleted, so that its old addresses are still probed. A Node that is
        # recreated under the same name has none at first.
        addressed = {name for name, node in nodes.items() if node.addresses}
        for name in self.current.keys() - addressed - {self._node}:
            if self.current[name].addresses:
                self._deleted[name] = self.current[name], now + DELETED_S
        self._deleted = {name: deleted for name, deleted in self._deleted.items() if name not in addressed}
        self.current = nodes

    def next_deadline(self) -> float | None:
        """When `expire` is due."""
        return next((until for _, until in self._deleted.values()), None)

    def expire(self, now: float) -> list[str]:
        """Forget the Nodes that were deleted DELETED_S ago, and return their names."""
        expired = [name for name, (_, until) in self._deleted.items() if until <= now]
        for name in expired:
            del self._deleted[name]
        return expired

    def locate(
        self, segments: Collection[LocalSegment], versions: Container[int], members: Container[str]
    ) -> None:
        """Recompute the addresses at which each node is probed, from this node's segments and for these IP versions."""
        listed = {address for node in self.current.values() for address in node.addresses}
        self.shared_addresses = len(listed) < sum(len(node.addresses) for node in self.current.values())
        nodes = {name: node for name, (node, _) in self._deleted.items() if listed.isdisjoint(node.addresses)}
        found = places(self._node, {**self.current, **nodes}, segments, members)
        if self.shared_addresses:
            found += self._kept(found, segments)
        self.places = {}
        for place in found:
            if place.address.version in versions:
                self.places.setdefault(place.node, []).append(place)

    def _kept(self, found: Iterable[Place], segments: Collection[LocalSegment]) -> list[Place]:
        """Return the probe addresses to add to `found`, which omits an IP if it is unclear which of two Nodes has it.

        Ring membership normally decides that. While neither Node is a member, as during a speaker restart, the IP is
        still attributed to the Node for which it was last probed.
        """
        taken = {place.address for place in found}
        holders = {place.node for place in chain(*self.places.values()) if place.address not in taken}
        before = places(self._node, self.current, segments, holders)
        return [place for place in before if place.address not in taken]
