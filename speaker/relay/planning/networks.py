"""Decides on which links (interface and IP version) each address is relayed. Pure.

A *secondary network* is an interface on which clients arrive, but on which no Node lists an address. Its packets are
relayed over a *transit link* on the nodes' own segment: see docs/internals/relay.md#secondary-networks.
"""

from collections.abc import Collection, Mapping

from announcer.layer2.segment.ports import Port, interface_roles
from announcer.relay.messages import Segment
from announcer.relay.segments import LocalSegment
from cluster.address import Address
from speaker.decide.readonly import DecisionView
from speaker.relay.topology import Link, link_of


class Networks:
    """This node's links (interface and IP version), and the Service addresses that use each secondary network."""

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self.segments: Collection[LocalSegment] = ()
        self.names: Mapping[int, str] = {}
        """Interface names, by interface index."""
        self.unusable: Collection[Link] = ()
        """The links that cannot serve clients. Call `set_segments` after a change."""
        self._ports: dict[int, list[Port]] = {}
        self._addressed: Collection[str] = ()
        """The names of the interfaces that have an IPv4 or IPv6 subnet.

        Clients may be expected on an interface just because it has no subnet. That does not apply to these interfaces,
        even for the IP version that they lack.
        """
        self._twins: Collection[Link] = ()
        """This node's links that are in a subnet with Node addresses, including second interfaces in such a subnet.

        The kernel answers ARP for this node's IP on all of them, so relayed packets may arrive on any.
        """
        self._used: Collection[LocalSegment] = ()
        self._node_links: list[Link] = []
        self._transit_segments: dict[Link, LocalSegment] = {}
        """For each possible secondary network, the segment over which its packets would be relayed."""
        self._users: dict[Link, set[Address]] = {}

    def set_segments(
        self,
        segments: Collection[LocalSegment],
        used: Collection[LocalSegment],
        interfaces: Mapping[int, str],
    ) -> bool:
        """Set this node's segments, and return whether anything changed. If so, call `assign` again for every address.

        `used` are the segments with Node addresses, the largest first. `interfaces` are those on which clients may
        arrive.
        """
        names = {each.interface: each.name for each in segments} | dict(interfaces)
        node_links = sorted(set(map(link_of, used)))
        largest = {each.address.version: each for each in reversed(list(used))}
        twins = {
            link_of(each): own for own in used for each in segments if each.address.ip in own.address.network
        }
        by_way_of = {
            link: twins.get(link, transit)
            for interface in sorted(interfaces)
            for version, transit in largest.items()
            if (link := Link(interface, version)) not in node_links and link not in self.unusable
        }
        if (segments, set(used), names, by_way_of) == (
            self.segments,
            self._used,
            self.names,
            self._transit_segments,
        ):
            return False
        self.segments = segments
        self._used = set(used)
        self.names = names
        self._transit_segments = by_way_of
        self._node_links = node_links
        self._twins = twins
        self._addressed = {each.name for each in segments}
        self._ports = {version: [self._port(Link(index, version)) for index in names] for version in largest}
        self._users = {link: users for link, users in self._users.items() if link in by_way_of}
        return True

    def assign(self, address: Address, *, routed: bool, spread: bool) -> list[Link]:
        """Choose and return the links on which an address is relayed.

        They are the Nodes' segments that contain the address (all of them if none does), plus its secondary networks.
        """
        inside = {link_of(each) for each in self.segments if address in each.address.network}
        secondary = self._secondary_networks(address, routed=routed, spread=spread)
        self._set_users(address, secondary)
        own = [link for link in self._node_links if link.version == address.version]
        # Prefer the links whose subnet contains the address, unless it is both advertised by BGP and spread. Routers
        # may then send its packets to a next-hop IP that moves between nodes, so they can arrive on any link, even at a
        # node without an endpoint.
        if not (routed and spread) and not inside.isdisjoint(own):
            inside.update(link_of(self._transit_segments[link]) for link in secondary)
            own = [link for link in own if link in inside]
        return own + secondary

    def forget(self, address: Address) -> None:
        """Remove an address that is no longer relayed from all secondary networks."""
        self._set_users(address, ())

    @property
    def links(self) -> list[Link]:
        """All links on which packets are relayed: the Nodes' segments, and the secondary networks in use."""
        return [*self._node_links, *self._users]

    @property
    def paths(self) -> dict[Link, Link]:
        """Maps each secondary network in use to the transit link over which its packets are relayed."""
        return {link: link_of(self._transit_segments[link]) for link in self._users}

    @property
    def entries(self) -> set[Segment]:
        """The `Segment` entries that enable relaying on each link in use."""
        own = {Segment(each.interface, each.address.ip.packed) for each in self._used}
        return own | {
            Segment(link.interface, self._transit_segments[link].address.ip.packed) for link in self._users
        }

    def client_of(self, link: Link) -> bytes:
        """Return a source address with which probes can imitate a client of this secondary network.

        It must not be local to any other node. That rules out Service addresses, which kube-proxy's IPVS mode assigns
        to every node.
        """
        if own := self._addresses_on(link):
            return own[0].address.ip.packed
        address = min(self._users[link], key=int)
        in_use = self._view.in_use()
        while address in in_use:
            address = type(address)((int(address) + 1) % 2**address.max_prefixlen)
        return address.packed

    def has_router(self, link: Link) -> bool:
        """Whether a BGP peer is on this link's interface."""
        name = self.names[link.interface]
        config = self._view.config
        subnets = [each.address.network for each in self.segments if each.interface == link.interface]
        return any(
            name in {peer.interface, getattr(peer.peer_address, "scope_id", None)}
            or (peer.peer_address is not None and any(peer.peer_address in each for each in subnets))
            for peer in (config.peers if config is not None else ())
        )

    def _secondary_networks(self, address: Address, *, routed: bool, spread: bool) -> list[Link]:
        """Return the secondary networks on which the address's packets may arrive. `routed`: BGP advertises it.

        If the address is `spread` over nodes, interfaces that qualify only by having no subnet are left out. Each link
        would need its own client-to-node hash map, and the rules have room for few.
        """
        possible = [link for link in self._transit_segments if link.version == address.version]
        names: list[str] = []
        if possible and self._view.is_elected(address):
            found = interface_roles(address, self._ports[address.version], self._view.interfaces(address))
            names = found.clients + [each for each in found.spare if not (spread or each in self._addressed)]
        return [
            link
            for link in possible
            if self.names[link.interface] in names
            or link in self._twins
            or (routed and self.has_router(link))
        ]

    def _port(self, link: Link) -> Port:
        return Port(
            self.names[link.interface], tuple(each.address.network for each in self._addresses_on(link))
        )

    def _addresses_on(self, link: Link) -> list[LocalSegment]:
        return [each for each in self.segments if link_of(each) == link]

    def _set_users(self, address: Address, links: Collection[Link]) -> None:
        for link in self._users.keys() - links:
            self._users[link].discard(address)
            if not self._users[link]:
                del self._users[link]
        for link in links:
            self._users.setdefault(link, set()).add(address)
