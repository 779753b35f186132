"""The numbers of the nodes and of the client lists."""

import pickle
import random

from announcer.relay.messages import FULL_LIST_SIZE, ClientList, ClientListSize, Origin, OwnNumber
from speaker.relay.planning import clientlists, origins
from speaker.relay.topology import Link
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ALL, VIP, VIP6
from tests.unit.speaker.relay.planning.planner_bench import LINK, LINK6, Rules, proven


def test_a_node_whose_number_is_taken_gets_the_next_free_one(monkeypatch):
    monkeypatch.setattr(origins, "NODE_NUMBERS", range(5))
    names = [name for name in map(str, range(100, 200)) if origins.node_numbers([name]) == {name: 3}][:4]
    assert origins.node_numbers(reversed(names)) == dict(zip(names, (3, 4, 0, 1), strict=True))
    table = origins.Origins(names[1])
    assert table.set_names(names) == [OwnNumber(4)]
    assert table.number_of(names[3]) == 1


def test_after_any_history_each_listed_neighbour_s_number_leads_to_its_first_link(monkeypatch):
    monkeypatch.setattr(origins, "NODE_NUMBERS", range(1, 7))
    rng = random.Random(chosen_seed())
    table = origins.Origins("n9")
    rules = Rules()
    numbers = origins.node_numbers(["n9"])
    links = {}
    for _ in range(100):
        if rng.random() < 0.5:
            names = rng.sample(ALL, rng.randrange(5))
            before = numbers["n9"]
            numbers = origins.node_numbers(["n9", *names])
            commands = rules.apply(table.set_names(names))
            assert (OwnNumber(numbers["n9"]) in commands) == (numbers["n9"] != before)
        else:
            chosen = rng.sample([LINK, LINK6, Link(9, 4)], 2)
            links = {link: proven(rng.sample(ALL, 3), [link], link.interface)[link] for link in chosen}
            rules.apply(table.set_proven(links))
        vias = [*(links.get(Link(9, 4), {}) | links.get(LINK, {})).items(), *links.get(LINK6, {}).items()]
        assert rules.of(Origin) == {Origin(numbers[node], via) for node, via in vias if node in numbers}
        assert all(table.number_of(node) == (origins.node_numbers([node]) | numbers)[node] for node in ALL)


def test_after_any_history_each_namespace_has_its_own_list_and_the_lists_share_the_budget(monkeypatch):
    monkeypatch.setattr(clientlists, "CLIENT_LISTS", 4)
    rng = random.Random(chosen_seed())
    lists = clientlists.ClientLists()
    rules = Rules()
    state = {}
    size = None
    for _ in range(200):
        address = (rng.choice([VIP, VIP6]) + rng.randrange(2)).packed
        names = rng.sample("abcdef", rng.randrange(3))
        state[address] = tuple(sorted(names)[:1])
        keys = [f"{name}/web" for name in names]
        rules.apply(lists.set_address(address, keys))
        assert not lists.set_address(address, keys)
        found = {each.address: lists.namespaces_of(each.number) for each in rules.of(ClientList)}
        assert found == {address: first for address, first in state.items() if first}
        lists.has_budget = rng.random() < 0.8
        before = size
        if used := {(len(each.address), each.number) for each in rules.of(ClientList)}:
            size = clientlists.BUDGET // len(used) if lists.has_budget else FULL_LIST_SIZE
        assert lists.take_size() == ([] if size == before else [ClientListSize(size)])


def test_a_namespace_whose_list_is_taken_gets_the_next_free_one_or_else_shares_it(monkeypatch):
    def numbers(*names):
        lists = clientlists.ClientLists()
        return [lists.set_address((VIP + name).packed, [f"{name}/web"])[0].number for name in names]

    monkeypatch.setattr(clientlists, "CLIENT_LISTS", 3)
    assert numbers(*[name for name in range(50) if numbers(name) == [1]][:4]) == [1, 2, 0, 1]


def test_a_namespace_without_addresses_leaves_nothing_in_memory():
    lists = clientlists.ClientLists()
    for services in (["tenant/web"], []):
        lists.set_address(VIP.packed, services)
    assert not [each for each in (b"tenant", VIP.packed) if each in pickle.dumps(lists)]
