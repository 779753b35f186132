"""Which Nodes are on which of this node's segments. Pure."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Mapping
from ipaddress import IPv4Interface, IPv6Interface
from typing import NamedTuple

from announcer.relay.segments import LocalSegment
from cluster.address import Address, by_number


class Link(NamedTuple):
    """One IP version on one interface. Each link has its own relay groups."""

    interface: int
    version: int


class NodeAddresses(NamedTuple):
    """All addresses of a Node, and the one to probe if it is on none of this node's segments."""

    addresses: frozenset[Address]
    main: Address | None


class MemberAddresses(NamedTuple):
    """The addresses that a member's speaker has on its machine. A Node can list others, such as a floating one."""

    ring: Address | None = None
    fixed: tuple[IPv4Interface | IPv6Interface, ...] = ()
    """The machine's own address in each subnet in which it also holds one that may float (`Meta.fixed`)."""


class Place(NamedTuple):
    """An address at which a Node is probed. `link` leads to it directly, or is None if it is behind a router."""

    node: str
    address: Address
    link: Link | None


def link_of(segment: LocalSegment) -> Link:
    """Return the interface and IP version of one of this node's addresses, as a `Link`."""
    return Link(segment.interface, segment.address.version)


def node_segments(segments: Iterable[LocalSegment], nodes: Collection[NodeAddresses]) -> list[LocalSegment]:
    """Return the segments on which some Node, including this one, has an address. That leaves out Pod bridges.

    Segments with the most Node addresses come first. Of several interfaces in one subnet, only the one that `places`
    uses for probes is included.
    """
    addresses = [address for node in nodes for address in node.addresses]
    segments = list(segments)
    ordered = _by_preference(segments, set(addresses))
    links = {_link_to(address, ordered) for address in addresses}
    listed = Counter(
        segment
        for segment in segments
        if link_of(segment) in links
        for address in addresses
        if address in segment.address.network
    )
    return [segment for segment, _ in listed.most_common()]


def _by_preference(segments: Iterable[LocalSegment], listed: Container[Address]) -> list[LocalSegment]:
    """Sort segments so that, of two interfaces with the same prefix, the one with the Node's address comes first."""
    return sorted(segments, key=lambda segment: (segment.address.ip not in listed, segment.interface))


def _link_to(address: Address, ordered: Iterable[LocalSegment]) -> Link | None:
    return next((link_of(each) for each in ordered if address in each.address.network), None)


def substitutes(
    node: NodeAddresses, member: MemberAddresses, segments: Iterable[LocalSegment]
) -> dict[Address, Address]:
    """Map each address of a Node that may not be its machine's to the member's own address on the same network.

    A link on which the Node lists nothing gains no address, so all speakers still agree on who is on which link.
    """
    ordered = _by_preference(segments, ())

    def fixed_for(address: Address) -> Address | None:
        return next((fixed.ip for fixed in member.fixed if address in fixed.network), None)

    found = {address: fixed for address in node.addresses if (fixed := fixed_for(address)) is not None}
    if member.ring is not None and (link := _link_to(member.ring, ordered)) is not None:
        on_link = (address for address in node.addresses if _link_to(address, ordered) == link)
        found |= dict.fromkeys(on_link, fixed_for(member.ring) or member.ring)
    return {listed: own for listed, own in found.items() if listed != own}


def places(
    own: str, nodes: Mapping[str, NodeAddresses], segments: Collection[LocalSegment], members: Container[str]
) -> list[Place]:
    """Return where to probe each other Node: at one address on each shared link, or else at its main address.

    Two Nodes can list the same address after a machine was replaced. The address is then attributed to the Node that
    is in `members`, the names of the ring's members. `own` is this node's name.
    """
    mine = nodes[own].addresses if own in nodes else frozenset()
    local = mine | {segment.address.ip for segment in segments}
    ordered = _by_preference(segments, mine)
    claims = Counter(address for node in nodes.values() for address in node.addresses)
    found: dict[Address, Place] = {}
    for name, node in sorted(nodes.items()):
        usable = [each for each in node.addresses - local if claims[each] == 1 or name in members]
        links: dict[Link | None, Address] = {}
        for address in sorted(usable, key=by_number):
            if (link := _link_to(address, ordered)) is not None:
                links.setdefault(link, address)
        if not links and node.main is not None and node.main in usable:
            links[None] = node.main
        for link, address in links.items():
            found.setdefault(address, Place(name, address, link))
    return list(found.values())
