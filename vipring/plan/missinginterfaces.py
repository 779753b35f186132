"""Predicts which addresses a node leaves to others because it lacks their L2Advertisements' interfaces. Pure."""

from collections.abc import Collection, Mapping

from cluster.address import Address
from speaker.decide.advertisements import interfaces_of
from speaker.decide.decider import Decider


def lacks_interfaces(decider: Decider, address: Address, node: str, own: Collection[str]) -> bool:
    """Whether the address's advertisements for a node name interfaces, none of which is among its `own`."""
    named = interfaces_of(decider.advertised(address, node))
    return bool(named) and named.isdisjoint(own)


def lacking_nodes(decider: Decider, address: Address, interfaces: Mapping[str, Collection[str]]) -> set[str]:
    """Return the eligible nodes that lack an address's interfaces, among those whose `interfaces` are known."""
    known = decider.election.eligible & interfaces.keys()
    return {node for node in known if lacks_interfaces(decider, address, node, interfaces[node])}


def left_to_others(decider: Decider, interfaces: Mapping[str, Collection[str]]) -> dict[str, set[Address]]:
    """Return the addresses that each node leaves to a node with the right interface, as its speaker would.

    `interfaces` has the usable interfaces of each node whose speaker has answered.
    """
    election = decider.election
    left: dict[str, set[Address]] = {}
    for address in decider.addresses():
        lacking = lacking_nodes(decider, address, interfaces)
        if lacking and election.can_serve(address, election.eligible - lacking):
            for node in lacking:
                left.setdefault(node, set()).add(address)
    return left
