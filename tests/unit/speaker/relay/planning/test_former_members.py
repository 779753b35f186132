"""The relay groups of two addresses whose Pods move at random, under externalTrafficPolicy Local.

The rule: a group has the members that a speaker without a past would choose, and each node that has stopped getting
the address's connections less than LINGER_S ago, as long as that node is reachable.
"""

from random import Random

import pytest

from announcer.relay.messages import NextHop
from election.relay import SMALL, Shortlist
from speaker.relay.planning.spreading import LINGER_S
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ROUTED, VIP
from tests.unit.speaker.relay.planning.planner_bench import Bench
from tests.unit.speaker.relay.simulated import addresses_of

STEPS = 60
NODES = 3 * SMALL


class Moving(Bench):
    """It notes when each node last stopped getting an address's connections."""

    def __init__(self, seed, *, spread):
        super().__init__(NODES)
        self.rng = Random(seed)
        self.spread = spread
        self.clock = 0.0
        self.receivers = {}
        self.stopped_at = {}
        self.settle()

    def move(self, address):
        pods = self.rng.sample(sorted(self.machines), self.rng.randint(1, SMALL))
        self.set_service(f"web-{int(address)}", address, on=pods, policy="Local", spread=self.spread)
        self.settle()
        to_all_pods = self.spread or address == ROUTED
        receivers = set(pods) if to_all_pods else {self.view.owner(address)}
        stopped = self.receivers.get(address, set()) - receivers
        self.stopped_at.setdefault(address, {}).update(dict.fromkeys(stopped, self.clock))
        self.receivers[address] = receivers

    def delete(self, address):
        self.remove_service(f"web-{int(address)}")
        self.settle()
        del self.receivers[address]
        del self.stopped_at[address]

    def pass_time(self):
        self.clock += self.rng.choice([0.25, 0.5, 0.75]) * LINGER_S
        self.planner.set_time(self.clock)
        self.settle()

    def change_something(self):
        address = self.rng.choice([VIP, ROUTED])
        draw = self.rng.random()
        if draw < 0.3:
            self.pass_time()
        elif draw < 0.4 and address in self.receivers:
            self.delete(address)
        else:
            self.move(address)

    def former_members(self, address):
        return {node for node, at in self.stopped_at[address].items() if self.clock < at + LINGER_S}

    def check_groups(self, unreachable=()):
        reachable = frozenset(self.machines).difference(unreachable)
        next_hops = {entry.address: entry.via for entry in self.rules.of(NextHop)}
        for address in self.receivers:
            fresh = Shortlist(self.view.group_rule(address))
            fresh.update(reachable, frozenset())
            members = self.members_of(address)
            assert sorted(members) == sorted({*fresh.group(), *self.former_members(address) & reachable})
            [group] = self.planner.groups(address)
            successor = group.next_hop
            assert successor in members
            assert next_hops[address.packed] == addresses_of(successor)[0].ip.packed


@pytest.mark.parametrize("spread", [False, True], ids=["not spread", "spread"])
def test_a_group_has_its_former_members_for_a_while_and_no_others(spread):
    bench = Moving(chosen_seed(), spread=spread)
    for _ in range(STEPS):
        bench.change_something()
        bench.check_groups()


@pytest.mark.parametrize("spread", [False, True], ids=["not spread", "spread"])
def test_a_former_member_is_left_out_only_while_it_is_unreachable(spread):
    bench = Moving(chosen_seed(), spread=spread)
    tried = 0
    for _ in range(STEPS):
        bench.change_something()
        former = {node for address in bench.receivers for node in bench.former_members(address)}
        for node in sorted(former - {"n1"})[:3]:
            for unreachable in ([node], []):
                bench.lose(*unreachable)
                bench.settle()
                bench.check_groups(unreachable)
            tried += 1
    assert tried


@pytest.mark.parametrize("spread", [False, True], ids=["not spread", "spread"])
def test_packets_are_held_while_a_silent_former_member_may_return(spread):
    bench = Moving(chosen_seed(), spread=spread)
    tried = 0
    for _ in range(STEPS):
        bench.change_something()
        for address in bench.receivers:
            for node in sorted(bench.former_members(address) - {"n1"})[:1]:
                bench.lose(node, awaited=[node])
                bench.settle()
                assert bench.planner.awaited(address) == {node}
                bench.lose()
                bench.settle()
                assert bench.planner.awaited(address) == set()
                tried += 1
    assert tried
