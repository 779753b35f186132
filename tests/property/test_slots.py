"""Slots of next hops: each has nodes that can take over, and few move when one comes or goes."""

from collections import Counter
from ipaddress import IPv4Address

from hypothesis import given
from hypothesis import strategies as st

from election.slots import slots

NODES = st.integers(0, 40).map(lambda count: [f"node-{number}" for number in range(count)])
HOPS = st.integers(0, 12).map(lambda count: [IPv4Address("198.18.0.100") + number for number in range(count)])


@given(NODES, HOPS)
def test_every_slot_has_at_least_two_nodes_and_all_are_alike(nodes, hops):
    found = slots(nodes, hops)
    filled = Counter(found.values())
    assert len(filled) == min(len(hops), len(nodes) // 2)
    assert set(found) == (set(nodes) if filled else set())
    assert all(count >= 2 for count in filled.values())
    assert max(filled.values(), default=0) - min(filled.values(), default=0) <= 1
    assert slots(nodes[::-1], hops) == found


def test_a_node_that_goes_moves_few_others():
    nodes = [f"node-{number}" for number in range(200)]
    hops = [IPv4Address(number) for number in range(8)]
    before = slots(nodes, hops)
    moved = [
        sum(before[node] != hop for node, hop in slots([*nodes[:gone], *nodes[gone + 1 :]], hops).items())
        for gone in range(0, 200, 10)
    ]
    assert max(moved) <= 20
