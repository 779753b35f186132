"""After any edit that moves an address between running nodes, the relay still finds the nodes with its connections.

That cannot hold for an edit that takes the address from the Service: another address, type or class, or no
advertisement. Nor can it hold for more former owners than a search has hops. So no cluster here has more than 13 nodes.
"""

import random
from dataclasses import dataclass
from ipaddress import ip_address

import pytest
from msgspec.structs import replace

from announcer.relay.messages import NextHop
from announcer.relay.ruleset import ttl
from speaker.main import DATA_PATH_S
from speaker.relay.planning.spreading import LINGER_S
from tests.property.relay_histories import SEED
from tests.resources import bgp, config, l2, peer, pool
from tests.unit.speaker.relay.common import VIP, entry, members, targets
from tests.unit.speaker.relay.simulated import ETH0, Cluster, endpoint

VIP6 = ip_address("2001:2::1:1")
PREFER = "preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {rack: a}}}]"
CLASSES = {
    "plain": (l2, ""),
    "preferring": (l2, PREFER),
    "rack-a": (l2, "nodeSelectors: [{matchLabels: {rack: a}}]"),
    "rack-b": (l2, "nodeSelectors: [{matchLabels: {rack: b}}]"),
    "routed": (bgp, ""),
    "routed-a": (bgp, "nodeSelectors: [{matchLabels: {rack: a}}]"),
}
"""A Service's label selects one of these advertisements."""
CONFIG = config(
    pool(addresses="198.18.1.0/24, '2001:2::1:0/112'"),
    peer(),
    *(
        kind(f"serviceSelectors: [{{matchLabels: {{class: {name}}}}}], {spec}", name)
        for name, (kind, spec) in CLASSES.items()
    ),
)


@dataclass
class Spec:
    hosts: list[str]
    policy: str = "Cluster"
    label: str = "plain"
    spread: bool = False
    addresses: tuple = (VIP,)
    shared: bool = False


def edit(spec, names, rng):
    match rng.randrange(11):
        case 0 | 1 | 2:
            spec.policy = "Local" if spec.policy == "Cluster" else "Cluster"
        case 3 | 4:
            # Another selector. The earlier Pods keep running.
            spec.hosts = rng.sample(names, rng.randint(1, min(6, len(names))))
        case 5:
            spec.label = rng.choice(sorted(CLASSES))
        case 6:
            spec.spread = not spec.spread and rng.random() < 0.5
        case 7:
            spec.addresses = rng.choice([(VIP,), (VIP, VIP6), (VIP6, VIP)])
        case 8 | 9:
            spec.hosts = sorted({*spec.hosts, rng.choice(names)})
        case _:
            spec.shared = not spec.shared


def apply(cluster, spec):
    def set_service(name, label, *addresses):
        cluster.set_service(name, *addresses, on=spec.hosts, policy=spec.policy, spread=spec.spread)
        plain = cluster.services[name]
        cluster.services[name] = replace(plain, metadata=replace(plain.metadata, labels={"class": label}))
        for each in cluster.running():
            each.decider.set_service(cluster.services[name])

    set_service("web", spec.label, *spec.addresses)
    if spec.shared:
        # It sorts first, so the address follows it.
        set_service("first", "preferring", VIP)
    elif "first" in cluster.services:
        cluster.remove_service("first")
    cluster.run(0.1)


def wait(cluster, seconds):
    """Warm-ups end at a tick."""
    cluster.run(seconds)
    for each in cluster.running():
        each.decider.tick(cluster.now)
    cluster.run(0.1)


def announcing(cluster):
    return {each.name for each in cluster.running() if VIP in each.decider.table}


def serving(cluster):
    """The nodes that accept new connections."""
    spread = (shares for node in announcing(cluster) for shares in cluster[node].core.shares(VIP).values())
    return set().union(*spread) or announcing(cluster)


def searched(cluster, start):
    """The nodes that a packet reaches before its hops are used up. A bucket's group has all nodes that get a share."""
    spread = entry(cluster[start]) is not None
    hops = (
        ttl.BUCKET_SEARCH.floor if spread else ttl.CONNECTION_RELAYING_LARGE.top
    ) - ttl.CONNECTION_RELAYING_LARGE.floor
    found = {start} | set(targets(cluster[start]) if spread else ())
    while hops and (hop := cluster[start].kernel.entries.get((NextHop, (ETH0, VIP.packed)))):
        hops = min(hops, ttl.LARGE_GROUP if hop.large else ttl.SMALL_GROUP) - 1
        start = f"n{hop.via[-1]}"
        found.add(start)
    return found


def cluster_of(count, spec, settle_s=0.0):
    cluster = Cluster(count)
    cluster.config = CONFIG
    cluster.settle_s = settle_s
    for number, name in enumerate(cluster.machines):
        cluster.set_node(name, {"rack": "ab"[number % 2]})
    apply(cluster, spec)
    return cluster.start_all()


@pytest.mark.parametrize("count", [3, 4, 7, pytest.param(13, marks=pytest.mark.heavy)])
def test_after_any_edit_a_search_finds_the_nodes_that_have_lost_the_address(count):
    print(f"VIPRING_SEED={SEED}")
    rng = random.Random(f"{SEED}/{count}")
    moves = 0
    for _ in range(3):
        spec = Spec(["n1", "n2"])
        cluster = cluster_of(count, spec, DATA_PATH_S)
        former = set()
        for _ in range(30):
            before = serving(cluster)
            was = repr(spec)
            if rng.random() < 0.5:
                edit(spec, list(cluster.machines), rng)
                apply(cluster, spec)
            else:
                wait(cluster, rng.choice((DATA_PATH_S / 2, DATA_PATH_S)))
            left = before - serving(cluster)
            moves += bool(left)
            former |= left
            for start in announcing(cluster):
                assert former <= searched(cluster, start), f"from {was} to {spec}, at {start}"
    assert moves


def outside_the_group(count):
    """A cluster, its Service with Pods on the four nodes that rank last, and the owner."""
    spec = Spec(["n1"])
    cluster = cluster_of(count, spec)
    owner, *others = cluster["n1"].decider.ranking(VIP).nodes
    spec.hosts = others[-4:]
    apply(cluster, spec)
    return cluster, spec, owner


@pytest.mark.parametrize("steps", [[4], [1, 4]])
def test_a_move_that_waits_for_new_endpoints_leaves_a_former_owner_too(steps):
    order = cluster_of(7, Spec(["n1"]))["n1"].decider.ranking(VIP).nodes
    spec = Spec([order[-1]], "Local")
    cluster = cluster_of(7, spec, DATA_PATH_S)
    for count in steps:
        owner = cluster.owner(VIP)
        spec.hosts = [order[-1], *order[:count]]
        apply(cluster, spec)
        assert cluster.owner(VIP) == owner
        wait(cluster, DATA_PATH_S)
    assert cluster.owner(VIP) == order[0]
    assert order[-1] in searched(cluster, order[0])


def test_a_small_cluster_needs_no_memory():
    cluster, spec, owner = outside_the_group(4)
    spec.policy = "Local"
    apply(cluster, spec)
    cluster.start_all()
    assert cluster.owner(VIP) != owner
    assert owner in searched(cluster, cluster.owner(VIP))


def test_a_large_cluster_forgets_the_former_owner_after_an_hour():
    cluster, spec, owner = outside_the_group(6)
    spec.policy = "Local"
    apply(cluster, spec)
    for seconds, expected in ((LINGER_S - 10, {owner, *spec.hosts}), (10, set(spec.hosts))):
        cluster.now += seconds
        cluster.run(3)
        assert set(members(cluster)) == expected


@pytest.mark.parametrize("label", ["plain", "routed"])
def test_a_rollout_leaves_no_former_owner(label):
    spec = Spec(["n1"], "Local", label)
    cluster = cluster_of(8, spec)
    new = ["n2", "n3", "n4", "n5"]
    for hosts in ([endpoint("n1", ready=False)], new):
        spec.hosts = hosts
        apply(cluster, spec)
    assert sorted(members(cluster)) == new
