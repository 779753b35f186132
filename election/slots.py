"""Assigns nodes to floating BGP next hops. The nodes that share a next hop take over from each other. Pure."""

from collections.abc import Collection, Mapping, Sequence

from election.model import Address
from election.order import digest


def slots(nodes: Collection[str], addresses: Sequence[Address]) -> Mapping[str, Address]:
    """Assign one of `addresses` to each node as its floating next hop.

    Each address that is used gets at least two nodes, so that one can take over from another. With fewer than two
    nodes the result is empty. Nodes are distributed evenly, and adding or removing one reassigns few others.
    """
    used = addresses[: len(nodes) // 2]
    if not used:
        return {}
    # The most nodes that one address may get: the average, rounded up so that every node finds a place.
    room = -(-len(nodes) // len(used))
    fewest = len(nodes) // len(used)
    wishes = sorted((digest(node, str(address)), node, address) for node in nodes for address in used)
    found: dict[str, Address] = {}
    filled = dict.fromkeys(used, 0)
    for most in (fewest, room):
        for _, node, address in wishes:
            if node not in found and filled[address] < most:
                found[node] = address
                filled[address] += 1
    return found
