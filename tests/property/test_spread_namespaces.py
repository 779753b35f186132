"""Whatever one namespace does, the others keep their share of the maps and of the time to compute them."""

import random
import sys
from ipaddress import ip_address

import pytest

from announcer.relay.messages import HOP_BITS, BucketMap, NeighbourNumber, SpreadAddress
from election import spread
from election.spread import Pods, Spread, SpreadRule
from speaker.relay.planning import spreading
from speaker.relay.topology import Link
from tests.property.relay_histories import SEED

LINK = Link(1, 4)
NODES = ("n1", "n2", "n3", "n4")
LIMIT = 6
FIRST = {"a": ip_address("198.18.1.0"), "b": ip_address("198.18.2.0"), "greedy": ip_address("198.18.3.0")}
SHARE = LIMIT // len(FIRST)


@pytest.fixture(autouse=True)
def small(monkeypatch):
    """Few maps, each of two parts."""
    print(f"VIPRING_SEED={SEED}")
    monkeypatch.setattr(spreading, "MAX_MAPS", LIMIT)
    monkeypatch.setattr(spread, "BUCKETS", 2 * spread.BUCKETS // spread.PARTS)
    monkeypatch.setattr(spread, "PARTS", 2)


class Node:
    """A planner, and what its commands leave in the kernel."""

    def __init__(self):
        self.planner = spreading.SpreadPlanner("n1")
        self.entries = {}
        self.maps = {}
        self.via = {}
        self.planner.set_proven({LINK: {node: bytes([198, 18, 0, int(node[1])]) for node in NODES[1:]}})
        self.planner.set_nodes(frozenset(NODES), frozenset())

    def set(self, namespace, number, rule, *, deleted=False):
        how = rule and Spread(rule, frozenset({f"{namespace}/s{number}"}), by_client=False)
        self.planner.set_address(FIRST[namespace] + number, [] if deleted else [LINK], how)

    def step(self, work=sys.maxsize):
        self.planner.step(work)
        for each in self.planner.take_commands():
            if isinstance(each, BucketMap):
                self.maps[each.number] = each.hops
            elif isinstance(each, NeighbourNumber):
                self.via[each.number] = each.via if each.present else None
            elif isinstance(each, SpreadAddress):
                self.entries[each.address] = each if each.present else None
        assert all(self.maps[each.number] for each in self.entries.values() if each and each.number)

    def settle(self):
        while self.planner.pending:
            self.step()

    def of(self, namespace, number):
        """All that the kernel does with an address's packets."""
        entry = self.entries.get((FIRST[namespace] + number).packed)
        if entry is None:
            return None
        buckets = memoryview(self.maps.get(entry.number, b"")).cast("I")
        hops = [
            self.via.get(each >> HOP_BITS * hop & 2**HOP_BITS - 1) for each in buckets for hop in range(3)
        ]
        return entry._replace(number=bool(entry.number)), hops


def any_rule(rng, most=3):
    counts = {node: rng.randint(1, most) for node in sorted(rng.sample(NODES, 2))}
    return SpreadRule(None, tuple(Pods(node, count, count, count) for node, count in counts.items()))


def disturb(node, rng, known):
    """Services come, change, linger and go. Some take the rule of another namespace, and so share its map."""
    for _ in range(rng.randint(1, 12)):
        rule = rng.choice([None, rng.choice(known), any_rule(rng), any_rule(rng), any_rule(rng)])
        node.set("greedy", rng.randrange(30), rule, deleted=rule is None and rng.random() < 0.5)


@pytest.mark.parametrize("run", range(5))
def test_addresses_within_their_share_are_spread_as_without_the_other_namespace(run):
    rng = random.Random(f"{SEED} {run}")
    alone = Node()
    beside = Node()
    places = [(namespace, number) for namespace in "ab" for number in range(SHARE)]
    rules = [any_rule(rng)]
    contested = 0
    for _ in range(40):
        before = [beside.of(*place) for place in places]
        for _ in range(3):
            disturb(beside, rng, rules[-4:])
            beside.step(rng.choice([1, 2000]))
            assert [beside.of(*place) for place in places] == before, "not even for a moment"
        rules.append(rng.choice([rules[-1], any_rule(rng), any_rule(rng)]))
        place = rng.choice(places)
        deleted = rng.random() < 0.2
        for node in (alone, beside):
            node.set(*place, None if deleted else rules[-1], deleted=deleted)
            node.settle()
        assert [beside.of(*place) for place in places] == [alone.of(*place) for place in places]
        contested += any(beside.planner.lacks_map(FIRST["greedy"] + number) for number in range(30))
    assert contested


def test_a_namespace_may_use_the_maps_that_no_other_wants_and_gives_back_only_those():
    node = Node()
    rules = [SpreadRule(None, (Pods("n1", 1, 1, 1), Pods("n2", n, n, n))) for n in range(1, 2 * LIMIT + 1)]
    for namespace, own in (("greedy", rules[:LIMIT]), ("a", rules[LIMIT:])):
        for number, rule in enumerate(own):
            node.set(namespace, number, rule)
        node.settle()
        assert sum(map(bool, node.maps.values())) == LIMIT
    for namespace in ("greedy", "a"):
        lacking = [node.planner.lacks_map(FIRST[namespace] + number) for number in range(LIMIT)]
        assert lacking == [False] * (LIMIT // 2) + [True] * (LIMIT // 2)


@pytest.mark.parametrize("change", ["Pods", "maintenance"])
def test_a_namespace_whose_pods_never_rest_delays_a_map_by_one_of_its_own(change):
    rng = random.Random(SEED)
    node = Node()
    node.set("a", 0, SpreadRule())
    node.settle()
    for turn in range(20):
        before = node.of("a", 0)
        for number in range(LIMIT - 2):
            node.set("greedy", number, any_rule(rng, 1000))
        if change == "Pods":
            node.set("a", 0, SpreadRule(frozenset(NODES[: 2 + turn % 2])))
        else:
            node.planner.set_nodes(frozenset(NODES), frozenset({NODES[turn % 2]}))
        for _ in range(2 * spread.PARTS):
            node.set("greedy", rng.randrange(LIMIT - 2), any_rule(rng, 1000))
            node.step(1)
        assert node.of("a", 0) != before
