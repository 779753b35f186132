"""The bucket maps: their contents, their slots, and the order in which they are computed."""

import random
import sys

import pytest

from announcer.relay.messages import HOP_BITS, BucketMap, NeighbourNumber, SpreadAddress
from election import spread
from election.spread import Pods, Spread, SpreadRule
from speaker.relay.planning import spreading
from speaker.relay.planning.spreading import LINGER_S, SpreadPlanner
from speaker.relay.topology import Link
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ALL, VIP, VIP6
from tests.unit.speaker.relay.planning.planner_bench import LINK, LINK6, Rules, kinds, proven

LINKS = (LINK, LINK6, Link(3, 4), Link(3, 6))


def weighted(count):
    return SpreadRule(None, (Pods("n1", 1, 1, 1), Pods("n2", count, count, count)))


class Maps(SpreadPlanner):
    def __init__(self):
        super().__init__("n1")
        self.rules = Rules()
        self.set_proven(proven(ALL, LINKS))
        self.set_nodes(frozenset(ALL), frozenset())

    def set(self, address, rule, namespace="a", links=(LINK,)):
        # The address counts for the namespace that sorts first.
        how = rule and Spread(rule, frozenset({f"{namespace}/web", "z/web"}), by_client=False)
        self.set_address(address, links, how)

    def work(self, allowed=sys.maxsize):
        pending = self.pending
        finished = self.step(allowed)
        commands = self.rules.apply(self.take_commands())
        assert pending or not (commands or finished)
        assert finished or not any(each.hops for each in commands if isinstance(each, BucketMap))
        if self.pending and allowed == sys.maxsize:
            commands += self.work()
        return commands

    def entry(self, address, link=LINK):
        return self.rules.entries[SpreadAddress, (link.interface, address.packed)]

    def hops(self, address, link=LINK):
        """The addresses of each bucket's three hops."""
        via = {each.number: each.via for each in self.rules.of(NeighbourNumber)} | {0: None}
        hops = self.rules.entries[BucketMap, (link.version, self.entry(address, link).number)].hops
        return [
            [via[each >> HOP_BITS * hop & 2**HOP_BITS - 1] for hop in range(3)]
            for each in memoryview(hops).cast("I")
        ]


@pytest.mark.parametrize(
    ("rule", "weights"),
    [
        (SpreadRule(), dict.fromkeys(ALL, 1)),
        (SpreadRule(None, (Pods("n2", 0, 0, 1), Pods("n3", 0, 0, 2))), {"n2": 1, "n3": 2}),
        (SpreadRule(frozenset({"n1"})), {"n1": 1}),
    ],
)
def test_a_map_has_the_elected_hops_although_the_neighbours_change_while_it_is_computed(rule, weights):
    maps = Maps()
    moved = proven(ALL, offset=8)
    maps.set(VIP, rule)
    assert BucketMap not in kinds(maps.work(1))
    maps.set_proven(moved)
    assert maps.step(sys.maxsize)
    assert maps.rules.apply(maps.take_commands())
    assert not maps.pending
    buckets = [each for part in range(spread.PARTS) for each in spread.buckets(weights, weights, part, "n1")]
    assert maps.hops(VIP) == [[moved[LINK].get(node) for node in spread.hops(each, "n1")] for each in buckets]
    maps.set_proven(dict(moved))
    maps.set_nodes(frozenset(ALL), frozenset())
    assert not maps.pending
    maps.set_nodes(frozenset({*ALL, "unverified"}), frozenset())
    assert not maps.step(sys.maxsize)
    assert not maps.take_commands()
    assert maps.entry(VIP).without_endpoint == (rule.pods is not None)


def test_every_map_follows_the_nodes_and_a_lost_neighbour_renumbers_no_other():
    maps = Maps()
    maps.set(VIP, SpreadRule())
    maps.set(VIP6, SpreadRule(), links=[LINK6])
    maps.work()
    maps.set_nodes(frozenset(ALL), frozenset({"n2"}))
    maps.work()
    assert maps.targets(VIP) == maps.targets(VIP6) == {"n1", "n3", "n4"}
    maps.set_proven(proven(ALL[:3], LINKS))
    assert [each.present for each in maps.take_commands()] == [False] * len(LINKS)


def test_a_step_ends_with_its_budget_even_if_no_map_changes():
    maps = play(Maps(), "a11 a22 .")
    maps.set_nodes(frozenset(ALL[:3]), frozenset())
    maps.work(1)
    assert maps.pending


def check_entries(maps, state, lingering):
    """What holds at any moment, because the entries may be committed at any time."""
    used = set()
    for address, (rule, links) in state.items():
        entries = {link: maps.entry(address, link) for link in links}
        used |= {(link.version, each.number) for link, each in entries.items() if each.number}
        assert (address in maps, maps.rule_of(address)) == (bool(links), rule if links else None)
        assert all(each.lingering == (address in lingering) for each in entries.values())
        assert bool(maps.targets(address)) == any(each.number for each in entries.values())
        if address in lingering:
            assert (maps.shares(address), maps.lacks_map(address)) == ({}, False)
        elif not maps.lacks_map(address):
            assert all(each.awaiting_map == (not each.number) for each in entries.values())
    assert used <= {each[:2] for each in maps.rules.of(BucketMap)}
    return used


@pytest.mark.parametrize("limit", [1, 2, 3, 5, 20])
def test_after_any_history_every_address_has_its_maps_or_all_slots_are_in_use(monkeypatch, limit):
    monkeypatch.setattr(spreading, "MAX_MAPS", limit)
    monkeypatch.setattr(spread, "BUCKETS", spread.PARTS)
    monkeypatch.setattr(spread, "buckets", lambda *_: [spread.Bucket("n1", ("n1",))])
    rng = random.Random(chosen_seed() + limit)
    maps = Maps()
    state = {}
    lingering = set()
    nodes = ALL
    for _ in range(300):
        address = rng.choice([VIP, VIP, VIP6]) + rng.randrange(4)
        links = rng.sample([each for each in LINKS if each.version == address.version], rng.randrange(3))
        rule = rng.choice([None, *map(weighted, range(1, 5))])
        maps.set(address, rule, rng.choice("ab"), links)
        if rule:
            lingering.discard(address)
        else:
            lingering.add(address)
        rule = (rule or state.get(address, [None])[0]) if links else None
        state[address] = rule, links if rule else []
        if rng.random() < 0.2:
            nodes = ["n1", *rng.sample(ALL, 3)]
            maps.set_proven(proven(nodes, LINKS))
        if rng.random() < 0.3:
            continue
        maps.work(rng.choice([0, 1, 12, sys.maxsize]))
        used = check_entries(maps, state, lingering)
        if maps.pending:
            continue
        assert len(used) == len(maps.rules.of(BucketMap))
        assert not any(each.awaiting_map for each in maps.rules.of(SpreadAddress))
        for address, (rule, links) in state.items():
            if maps.lacks_map(address):
                assert used >= {(address.version, number + 1) for number in range(limit)}
            elif rule and address not in lingering:
                assert maps.shares(address) == dict.fromkeys(
                    links, spread.shares(spread.holders(rule, set(nodes)))
                )
    for address in state:
        maps.set(address, None, links=())
    maps.work()
    assert not maps
    assert not maps.rules.entries


def test_each_address_lingers_from_the_time_at_which_its_spreading_ended():
    maps = Maps()
    addresses = [VIP, VIP + 1, VIP + 2]
    for now, address in zip((10, 10, 20), addresses, strict=True):
        maps.set_time(now)
        maps.set(address, SpreadRule())
        maps.set(address, None)
    for now, left in ((9, addresses), (10, addresses[2:]), (20, [])):
        maps.set_time(now + LINGER_S)
        assert [each for each in addresses if each in maps] == left


def play(maps, history):
    """`a12` gives the address 1 of the namespace a the rule 2. The rule 0 ends spreading, and a dot does all work."""
    for word in history.split():
        if word == ".":
            maps.work()
        else:
            maps.set(VIP + int(word[1]), weighted(int(word[2])) if word[2] != "0" else None, word[0])
    return maps


@pytest.mark.parametrize(
    ("limit", "history", "mapped"),
    [
        pytest.param(2, "a11 a22 . a10 a33", "23", id="a lingering map gives way"),
        pytest.param(2, "a11 b22 . a10 b33", "12", id="but not within its share"),
        pytest.param(4, "a11 a22 a33 b44 b55 . b50 a30 a66", "1245", id="a share precedes a surplus"),
        pytest.param(3, "a11 a22 b33 . a20 b44", "134", id="a surplus precedes a lingering surplus"),
        pytest.param(2, "a11 a22 . b33 c44", "13", id="more namespaces than slots"),
        pytest.param(2, "a11 a21 a33 . a24", "123", id="a shared map stays in use"),
        pytest.param(2, "a11 a22 b32 . c44", "123", id="the best claim counts"),
        pytest.param(3, "a11 a22 a33 . b44 b55 c66 d77", "146", id="a share is at least one map"),
        pytest.param(3, "a11 a21 a32 a42 . a13 a23 a34 a45 a56", "1234", id="one namespace"),
        pytest.param(1, "a11 a21 . a12 a23", "1", id="no address gets the map of another rule"),
        pytest.param(2, "a39 a11 a21 . a12 a22 b44", "34", id="a map gives way while it is rewritten"),
        pytest.param(2, "a11 b21 . a12 b23", "12", id="an outdated map gives way to a share"),
    ],
)
def test_the_slots_go_to_the_best_claims(monkeypatch, limit, history, mapped):
    monkeypatch.setattr(spreading, "MAX_MAPS", limit)
    maps = play(Maps(), f"{history} .")
    assert "".join(str(number) for number in range(10) if maps.targets(VIP + number)) == mapped


def test_a_changed_map_keeps_its_slot():
    maps = play(Maps(), "a11 a21 . a12 . a23 .")
    assert kinds(play(maps, "a14 a25").work()) == [BucketMap, BucketMap]


@pytest.mark.parametrize(
    ("limit", "history", "counts"),
    [
        (1, "a11 a21 . a12 a22 a13 a23 .", [3, 3]),
        (1, "a11 a21 . a12 a22 . a13 .", [2, 2]),
        (2, "a11 a21 . a12 a23 .", [2, 3]),
        (2, "a11 a21 . a22 a13 .", [3, 2]),
        (3, "b39 a11 a21 . a12 a23 .", [2, 3, 9]),
        (2, "a11 a22 . a12 a33 .", [2, 2, 3]),
        (3, "a11 a21 a32 a42 . a13 a33 a24 a45 .", [3, 4, 3, 5]),
    ],
)
def test_at_the_limit_addresses_that_shared_a_map_get_their_new_ones(monkeypatch, limit, history, counts):
    monkeypatch.setattr(spreading, "MAX_MAPS", limit)
    maps = play(Maps(), history)
    for number, count in enumerate(counts, 1):
        assert maps.shares(VIP + number) == {LINK: spread.shares({"n1": 1, "n2": count})}


def test_free_slots_are_given_at_once(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 2)
    maps = Maps()
    maps.set(VIP, SpreadRule(), links=LINKS[::2])
    assert not maps.lacks_map(VIP)


def test_an_outdated_map_does_not_give_way_to_a_surplus_before_its_successor_is_ready(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 3)
    maps = play(Maps(), "b39 a11 a21 . a12 a23")
    maps.work(0)
    assert maps.entry(VIP + 1).number


def test_an_outdated_map_follows_the_nodes_while_it_is_in_use(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 2)
    maps = play(Maps(), "a39 b49 a11 a21 . a12 a23 .")
    maps.set_nodes(frozenset(ALL), frozenset({"n2"}))
    maps.work()
    assert (maps.lacks_map(VIP + 1), maps.targets(VIP + 1)) == (True, {"n1"})


def test_after_a_change_of_many_nodes_each_step_computes_one_part_of_the_same_map():
    maps = play(Maps(), "b11")
    maps.set(VIP, SpreadRule())
    maps.work()
    maps.set_proven(proven([f"n{number}" for number in range(3, 30)], [LINK]))
    assert [kinds(maps.work(1)).count(BucketMap) for _ in range(4)] == [0, 1, 0, 1]


def test_one_step_gives_out_all_slots_that_are_due(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 4)
    maps = play(Maps(), "a11 a22 a33 a44 . b55 b66 b76")
    maps.set(VIP6, SpreadRule(), "only-ipv6", [LINK6])
    maps.work(0)
    assert [maps.entry(VIP + number).awaiting_map for number in range(1, 8)] == [False] * 4 + [True] * 3


@pytest.mark.parametrize(
    ("history", "later", "order"),
    [
        ("a11 a22 a33 b44 b55 c66", "", "146253"),
        ("a11 a22", "b33 c44", "1342"),
        ("a11 a22 b22 a22 b33", "", "132"),
        ("a11 a22 b33 b43 a43", "", "1342"),
    ],
)
def test_the_namespaces_get_one_whole_map_each_in_turn(history, later, order):
    maps = play(Maps(), history)
    done = {}
    maps.work(1)
    play(maps, later)
    assert BucketMap in kinds(maps.work(1))
    while maps.pending:
        maps.work(1)
        done |= {str(number): None for number in range(10) if maps.targets(VIP + number)}
    assert "".join(done) == order


def test_a_map_that_is_outdated_when_it_is_finished_waits_for_its_next_turn():
    maps = play(Maps(), "a11 b22")
    for offset in range(2 * spread.PARTS):
        maps.set_proven(proven(ALL, offset=offset))
        maps.work(1)
    assert maps.targets(VIP + 2)


def test_neighbours_beyond_the_last_number_get_no_share_until_one_is_free(monkeypatch):
    monkeypatch.setattr(spreading, "HOP_BITS", 2)
    maps = Maps()
    maps.set_proven({})
    maps.set_nodes(frozenset({*ALL, "n5"}), frozenset())
    maps.set(VIP, SpreadRule())
    for lost, without in (("", "n5"), ("n4", "n4"), ("n3", "n3"), ("n2", "n2")):
        maps.set_proven(proven({*ALL, "n5"} - {lost}))
        maps.work()
        assert maps.targets(VIP) == {*ALL, "n5"} - {without}
        assert sorted(each.number for each in maps.rules.of(NeighbourNumber)) == [1, 1, 2, 2, 3, 3]
