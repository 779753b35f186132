"""The Nodes that can be probed, including recently deleted ones, and their addresses. Pure."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Mapping
from itertools import chain
from typing import Final

from announcer.relay.segments import LocalSegment
from cluster.address import Address
from speaker.relay.topology import MemberAddresses, NodeAddresses, Place, places, substitutes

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
        self._members: dict[str, MemberAddresses] = {}
        """The addresses that each node's speaker last had. They outlast its death, and the ring's memory of it."""
        self.substitutes: dict[str, dict[Address, Address]] = {}
        """For the Nodes that have any, the listed addresses that are not probed, each with the one that is."""
        self._listed = Counter[Address]()
        """How many current Nodes list each address."""
        self._claimed = Counter[Address]()
        """How many current or deleted Nodes have each address, after the substitution."""
        self.places: dict[str, list[Place]] = {}
        """The addresses at which each node is probed, as computed by the last `locate`."""
        self.shared_addresses = False
        """Whether two Nodes have the same IP. If so, `locate` uses ring membership to decide which of them has it."""

    def __contains__(self, name: str) -> bool:
        return name in self.current or name in self._deleted

    def set_nodes(self, nodes: Mapping[str, NodeAddresses], members: Container[str], now: float) -> None:
        """Replace the list of Nodes. `members` are the names of the ring's members."""
        # Treat a Node without addresses as deleted, so that its old addresses are still probed. A Node that is
        # recreated under the same name has none at first.
        addressed = {name for name, node in nodes.items() if node.addresses}
        for name in addressed & self._members.keys():
            # New addresses of a Node outside the ring are more recent than those of its last speaker.
            if (
                name not in members
                and name in self
                and self._listing(name).addresses != nodes[name].addresses
            ):
                del self._members[name]
        for name in self.current.keys() - addressed - {self._node}:
            if self.current[name].addresses:
                self._deleted[name] = self.current[name], now + DELETED_S
        self._deleted = {name: deleted for name, deleted in self._deleted.items() if name not in addressed}
        self.current = nodes

    def set_member(self, name: str, addresses: MemberAddresses) -> bool:
        """Record the addresses of a member's speaker. Returns whether they have changed."""
        changed = name != self._node and addresses != self._members.get(name, MemberAddresses())
        if changed:
            self._members[name] = addresses
        return changed

    def machine(self, name: str) -> NodeAddresses:
        """Return a Node's addresses after the substitution, which are those that die with its machine."""
        addresses, main = listing = self._listing(name)
        if (own := self.substitutes.get(name)) is None:
            return listing
        return NodeAddresses(
            frozenset(own.get(address, address) for address in addresses), main and own.get(main, main)
        )

    def successors(self, place: Place, segments: Iterable[LocalSegment]) -> list[Address]:
        """Return the listed addresses that the probed one replaces, and to which its machine may have been renumbered.

        That excludes those that float beside a fixed address, that this node has, or that another Node lists too.
        """
        local = {segment.address.ip for segment in segments}
        return [
            listed
            for listed, own in self.substitutes.get(place.node, {}).items()
            if own == place.address
            and listed not in local
            and self._listed[listed] == 1
            and not any(listed in fixed.network for fixed in self._members[place.node].fixed)
        ]

    def next_deadline(self) -> float | None:
        """When `expire` is due."""
        return next((until for _, until in self._deleted.values()), None)

    def expire(self, now: float) -> list[str]:
        """Forget the Nodes that were deleted DELETED_S ago, and return their names."""
        expired = [name for name, (_, until) in self._deleted.items() if until <= now]
        for name in expired:
            del self._deleted[name]
            self._members.pop(name, None)
        return expired

    def locate(
        self, segments: Collection[LocalSegment], versions: Container[int], members: Container[str]
    ) -> None:
        """Recompute the addresses at which each node is probed, from this node's segments and for these IP versions."""
        self._listed = Counter(address for node in self.current.values() for address in node.addresses)
        self.substitutes = {}
        for name in filter(self.__contains__, self._members):
            self._substitute(name, segments)
        deleted = {name: self.machine(name) for name in self._deleted}
        current = {
            name: node if name in deleted else self.machine(name) for name, node in self.current.items()
        }
        claimed = Counter(address for node in current.values() for address in node.addresses)
        self.shared_addresses = len(claimed) < claimed.total()
        self._claimed = claimed + Counter(address for node in deleted.values() for address in node.addresses)
        gone = {name: node for name, node in deleted.items() if claimed.keys().isdisjoint(node.addresses)}
        found = places(self._node, current | gone, segments, members)
        if self.shared_addresses:
            found += self._kept(found, current, segments)
        self.places = {}
        for place in found:
            if place.address.version in versions:
                self.places.setdefault(place.node, []).append(place)

    def relocate(self, name: str, segments: Collection[LocalSegment], versions: Container[int]) -> bool:
        """Do the work of `locate` for one node, after `set_member` has reported a change.

        Returns False if other nodes may be affected too. The caller must then call `locate`.
        """
        if name not in self:
            return True
        before = self.machine(name).addresses
        self._substitute(name, segments)
        machine = self.machine(name)
        if machine.addresses == before:
            return True
        self._claimed.subtract(before)
        if any(self._claimed[address] for address in before | machine.addresses):
            return False
        self._claimed.update(machine.addresses)
        nodes = {self._node: self._listing(self._node), name: machine}
        found = [
            place for place in places(self._node, nodes, segments, ()) if place.address.version in versions
        ]
        if {place.link for place in found} != {place.link for place in self.places.get(name, ())}:
            return False
        if found:
            self.places[name] = found
        return True

    def _listing(self, name: str) -> NodeAddresses:
        if name in self._deleted:
            return self._deleted[name][0]
        return self.current.get(name, NodeAddresses(frozenset(), None))

    def _substitute(self, name: str, segments: Collection[LocalSegment]) -> None:
        """Update a node's `substitutes`.

        A speaker's address is not used if this node has it, or if only other Nodes list it, because it has then moved.
        """
        node = self._listing(name)
        local = {segment.address.ip for segment in segments}
        found = {
            listed: own
            for listed, own in substitutes(node, self._members[name], segments).items()
            if own not in local and (own in node.addresses or not self._listed[own])
        }
        if found:
            self.substitutes[name] = found
        else:
            self.substitutes.pop(name, None)

    def _kept(
        self, found: Iterable[Place], nodes: Mapping[str, NodeAddresses], segments: Collection[LocalSegment]
    ) -> list[Place]:
        """Return the probe addresses to add to `found`, which omits an IP if it is unclear which of two Nodes has it.

        Ring membership normally decides that. While neither Node is a member, as during a speaker restart, the IP is
        still attributed to the Node for which it was last probed.
        """
        taken = {place.address for place in found}
        holders = {place.node for place in chain(*self.places.values()) if place.address not in taken}
        before = places(self._node, nodes, segments, holders)
        return [place for place in before if place.address not in taken]
