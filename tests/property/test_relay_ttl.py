"""The TTL plan, on a model of the relay's rules.

tests/lab/support/relay/relay_cases.py checks the same hop counts on the kernel.
"""

import random
from collections.abc import Container, Iterator, Mapping
from itertools import islice, pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from announcer.relay.messages import NextHop
from announcer.relay.ruleset import ttl
from tests.property.relay_histories import SEED, VIPS, change
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Cluster

NODES = range(ttl.LARGE_GROUP + 3)
nodes = st.sampled_from(NODES)
ttls = st.integers(1, 255)


def path(
    node: int, left: int, next_hops: Mapping[int, int], large: Container[int], *, syn: bool
) -> Iterator[tuple[int, int]]:
    """Each node that a packet reaches if none keeps it, with the packet's TTL there."""
    while True:
        yield node, left
        chance = ttl.CONNECTION_RELAYING_LARGE if node in large else ttl.CONNECTION_RELAYING_SMALL
        band = ttl.POD_AVOIDANCE if syn else chance
        if node not in next_hops or left <= band.floor:
            return
        # `dup` lowers the TTL, but never drops a packet.
        node = next_hops[node]
        left = (min(left, band.top) - 1) % 256


def test_bands_descend_and_do_not_overlap():
    bands = ttl.SPREADING, ttl.POD_AVOIDANCE, ttl.CONNECTION_RELAYING_LARGE
    assert all(upper.top > upper.floor >= lower.top for upper, lower in pairwise(bands))


@given(nodes, ttls, st.lists(nodes, min_size=len(NODES), max_size=len(NODES)), st.sets(nodes), st.booleans())
def test_no_packet_is_relayed_without_end_whatever_the_nodes_believe(first, left, next_hops, large, syn):
    visited = list(islice(path(first, left, dict(enumerate(next_hops)), large, syn=syn), 300))
    assert len(visited) - 1 <= (12 if syn else 16)
    assert visited[-1][1] >= min(left, 8), "enough is left for the way to the Pod"


@given(nodes, ttls, st.lists(nodes, min_size=len(NODES), max_size=len(NODES)), st.sets(nodes))
def test_a_syn_is_found_again_within_four_hops_whatever_the_nodes_believe(first, left, next_hops, large):
    """Only disagreeing nodes can lead a SYN to more nodes than a group has."""
    hops = dict(enumerate(next_hops))
    accepting = [node for node, _ in path(first, left, hops, large, syn=True)]
    reached = {node for node, _ in path(first, left, hops, large, syn=False)}
    assert set(accepting if set(accepting) <= large else accepting[: 1 + ttl.SMALL_GROUP]) <= reached


@given(st.permutations(NODES), st.integers(2, ttl.LARGE_GROUP), st.booleans(), nodes, ttls)
def test_every_accepted_syn_is_found_again_where_the_nodes_agree(order, size, bgp, first, left):
    group = order[: size if bgp else min(size, ttl.SMALL_GROUP)]
    next_hops = dict.fromkeys(NODES, group[0]) | dict(pairwise([*group, group[0]]))
    large = NODES if bgp else ()
    relayed_to = {node for node, _ in islice(path(first, left, next_hops, large, syn=True), 1, None)}
    # The address may move to any node afterwards.
    for owner in NODES:
        reached = {node for node, _ in path(owner, left, next_hops, large, syn=False)}
        assert relayed_to <= reached
        assert left < ttl.CONNECTION_RELAYING_LARGE.top or set(group) <= reached


def cut(cluster, rng, *, endpoints):
    """Cut random directions between the nodes, and give each speaker a ring of its own."""
    hosts = {one.address.ip.packed: each.name for each in cluster.machines.values() for one in each.segments}
    share = rng.choice([0.2, 0.5, 1])
    gone = {(one, other) for one in cluster.machines for other in cluster.machines if rng.random() < share}
    cluster.lost = lambda sender, probe: (
        (sender, hosts[probe.address]) in gone and (endpoints or probe.endpoint is None)
    )
    for machine in cluster.running():
        for name in sorted(cluster.machines.keys() - {machine.name}):
            machine.core.member_changed(view(name, "", rng.choice([ALIVE, DEAD])), cluster.now)


@pytest.mark.parametrize("history", range(2))
def test_in_any_history_of_five_nodes_packets_end_and_find_the_node_that_took_the_syn(history):
    print(f"VIPRING_SEED={SEED}")
    rng = random.Random(f"{SEED}/{history}")
    cluster = Cluster(1 + ttl.SMALL_GROUP)
    hosts = {one.address.ip.packed: each.name for each in cluster.machines.values() for one in each.segments}
    lengths = set()

    def check():
        entries = [(name, hop) for name, each in cluster.machines.items() for hop in each.kernel.of(NextHop)]
        for address in {hop.address for _, hop in entries}:
            hops = {name: hosts[hop.via] for name, hop in entries if hop.address == address}
            large = {name for name, hop in entries if hop.address == address and hop.large}
            for first in hops:
                syn, ack = (
                    list(islice(path(first, 64, hops, large, syn=each), 300)) for each in (True, False)
                )
                assert max(len(syn), len(ack)) <= 1 + ttl.LARGE_GROUP
                assert dict(syn).keys() <= dict(ack).keys()
                lengths.add(len(dict(syn)))

    cluster.after_commit = check
    cluster.set_service("a", VIPS[0], on=cluster.machines)
    cluster.set_service("b", VIPS[3], on=cluster.machines)
    cluster.start_all()
    for _ in range(15):
        change(cluster, rng)
        cut(cluster, rng, endpoints=True)
        cluster.run(rng.choice([0.01, 0.3, 1.5]))
    assert len(lengths) > 1


def test_no_cut_of_ring_and_ping_avoids_an_endpoint_that_is_reachable():
    print(f"VIPRING_SEED={SEED}")
    rng = random.Random(SEED)
    cluster = Cluster(4)
    cluster.set_service("a", VIPS[0], on=cluster.machines)
    cluster.start_all()
    for _ in range(15):
        cut(cluster, rng, endpoints=False)
        cluster.run(rng.choice([0.01, 0.3, 1.5]))
    assert cluster.probes["SYN"]
    assert not any(each.kernel.deleted_flows for each in cluster.machines.values())
