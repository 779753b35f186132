"""The routes that every node of a cluster announces: what `vipring plan` tells, by the functions that the speakers use. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

import msgspec

from announcer.bgp.outgoing import Route, Terms
from announcer.bgp.wire.prefixes import Address, Family, Prefix, family_of
from cluster.address import by_number
from cluster.config.model import Peer
from cluster.config.values import community_text
from cluster.objects import Node
from speaker.bgp.router import key_of
from speaker.bgp.routes import Routes
from speaker.decide import Decider
from speaker.diagnosis import parse


class RoutePlan(msgspec.Struct, frozen=True):
    """One route. `next_hop` is null where the node has no address of the family; `localpref` is sent to peers of the same AS only.
    Communities are as `64512:100` or `large:64512:1:2`. `next_hop` is also null where only the node knows it: for an unnumbered
    peer, and in a VRF."""

    prefix: str
    next_hop: str | None
    localpref: int
    communities: tuple[str, ...]


def planned_routes(decider: Decider) -> dict[str, dict[str, tuple[RoutePlan, ...]]]:
    """By node and address of the peer."""
    peers = decider.config.peers if decider.config is not None else ()
    if not peers:
        return {}
    nodes = {name: Routes() for name in sorted(decider.election.eligible)}
    for address in sorted(decider.in_use(), key=by_number):
        local = decider.is_local(address)
        for name, refusal in decider.everywhere(address).items():
            if refusal is None:
                nodes[name].set_address(address, decider.advertised(address, name), local=local)
    return {
        name: {
            _name(peer, peers): tuple(
                _routes(routes, peer, decider.next_hop(name, peer), _internal(decider.node_object(name)))
            )
            for peer in peers
            if peer.selects(decider.node_object(name).metadata.labels)
        }
        for name, routes in nodes.items()
    }


def _name(peer: Peer, peers: Collection[Peer]) -> str:
    """The address or interface of a peer, with its port and VRF where another one has the same."""
    host = peer.peer_address or peer.interface
    alone = [other.peer_address or other.interface for other in peers].count(host) == 1
    return str(host) if alone else key_of(peer)


def _routes(
    routes: Routes, peer: Peer, next_hop: Address | None, own: Mapping[Family, Address]
) -> Iterator[RoutePlan]:
    known = {} if peer.interface or peer.vrf else own
    terms = Terms(local_as=None, four_byte_asn=True, families=frozenset(Family), own=known)
    for prefix, route in routes.all_for(peer, next_hop).items():
        yield _plan(prefix, route, terms)


def _internal(node: Node) -> Mapping[Family, Address]:
    """The node's first internal address of each family: what it has in the peers' network, as far as Kubernetes knows."""
    found: dict[Family, Address] = {}
    for entry in node.status.addresses:
        address = parse(entry.address) if entry.type == "InternalIP" else None
        if address is not None:
            found.setdefault(family_of(address), address)
    return found


def _plan(prefix: Prefix, route: Route, terms: Terms) -> RoutePlan:
    hop = terms.next_hop(family_of(prefix), route.next_hop)
    return RoutePlan(
        prefix=str(prefix),
        next_hop=str(hop) if hop is not None else None,
        localpref=route.local_pref,
        communities=(
            *map(community_text, sorted(route.communities)),
            *("large:{}:{}:{}".format(*parts) for parts in sorted(route.large_communities)),
        ),
    )
