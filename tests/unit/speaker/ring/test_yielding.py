"""A node whose interface blocks an address leaves it to another, but never to nobody."""

import random
from ipaddress import ip_network

import pytest

from announcer.layer2.segment.ports import Port, PortState
from election.order import Order
from gossip.meta import Meta
from speaker.decide.decider import Decider
from speaker.layer2.blocked import BlockedAddresses
from speaker.ring.members import lost_by
from speaker.ring.table import MemberTable
from speaker.ring.yielding import AGAIN_S, BlockedPool, Yielding, pool_hash
from speaker.status import BlockedStatus
from tests.resources import RACK, config, l2, pool
from tests.seed import chosen_seed
from tests.unit.speaker.builders import VIP, node, our_meta, piece, service, view

NODES = ("n1", "n2", "n3")


class Ring:
    def __init__(self, *, addresses=1, policy="Cluster", advertised=""):
        decider = Decider(node="n1", order=Order.CURRENT)
        self.decider = decider
        decider.set_config(config(pool(), l2(advertised)))
        for name in NODES:
            decider.set_node(node(name))
        for number in range(addresses):
            decider.set_service(service(f"web{number}", str(VIP + number), policy=policy))
            decider.set_slice(piece(f"web{number}", "n2"))
        self.nodes = {name: Yielding() for name in NODES}
        self.plain = {}
        self.now = 0.0
        (self.first,) = self.run(1)

    def block(self, *names, addresses=(VIP,)):
        for name, each in self.nodes.items():
            each.set_blocked({pool_hash("a", 4): BlockedPool(addresses)} if name in names else {})

    def run(self, seconds):
        """The owners of VIP in that time, in order."""
        owners = []
        for _ in range(int(seconds * 4)):
            self.now += 0.25
            metas = {
                name: Meta.decode(our_meta(lost=tuple(each.lost), segments=each.segments))
                for name, each in self.nodes.items()
            }
            self.decider.set_members({name: lost_by(each) for name, each in metas.items()}, "joined")
            while self.decider.pending:
                self.decider.take(self.now)
            views = [
                view(name, "", meta=said.encode() if said else b"")
                for name, said in (metas | self.plain).items()
            ]
            for name, each in self.nodes.items():
                each.set_members(MemberTable(name, views))
                each.tick(self.decider.election, self.now)
            owners.append(self.decider.owner(VIP))
        return list(dict.fromkeys(owners))


def test_the_address_moves_and_returns_after_the_hold_down():
    ring = Ring()
    ring.block(ring.first)
    _, second = ring.run(1)
    assert second is not None
    ring.block()
    assert ring.run(AGAIN_S) == [second]
    assert ring.run(1)[-1] == ring.first


def test_a_fault_of_all_moves_nothing_until_one_recovers():
    ring = Ring()
    ring.block(*NODES)
    assert ring.run(10) == [ring.first]
    other, recovered = (name for name in NODES if name != ring.first)
    ring.block(ring.first, other)
    assert ring.run(2) == [ring.first, recovered]
    del ring.nodes[recovered]
    assert ring.run(0.5)[-1] == ring.first


@pytest.mark.parametrize(("policy", "plain"), [("Local", {}), ("Cluster", {"metallb": None})])
def test_it_stays_with_the_only_pod_and_beside_metallb(policy, plain):
    ring = Ring(policy=policy)
    ring.plain = plain
    ring.block(ring.first)
    assert ring.run(10) == [ring.first]


def test_the_prefixes_have_the_blocked_addresses_and_no_other():
    seed = chosen_seed()
    print(f"VIPRING_SEED={seed}")
    rng = random.Random(seed)
    ring = Ring(addresses=20)
    every = [VIP + each for each in range(20)]
    for count in range(1, 21):
        blocked = rng.sample(every, count)
        ring.block("n1", addresses=blocked)
        ring.run(1)
        assert {each for each in every if any(each in lost for lost in ring.nodes["n1"].lost)} == set(blocked)


@pytest.mark.parametrize(
    ("advertised", "state", "certain"),
    [
        ("interfaces: [vlan]", PortState.DOWN, [True]),
        ("interfaces: [vlan]", PortState.FILTERED, [True]),
        ("", PortState.LOST, [False]),
        ("", PortState.FILTERED, [False]),
        ("", PortState.DOWN, []),
        ("interfaces: [eth0]", PortState.LOST, []),
        ("interfaces: [misspelt, eth0]", PortState.LOST, []),
        (RACK, PortState.LOST, []),
    ],
)
def test_what_blocks_an_address_outside_the_subnets(advertised, state, certain):
    blocked = BlockedAddresses(Ring(advertised=advertised).decider, 4)
    blocked.set_ports((Port("eth0", (ip_network("198.19.0.0/24"),)), Port("vlan", (), state)))
    assert [*blocked.status(())] == [
        BlockedStatus("vlan", state.value, each, (str(VIP),)) for each in certain
    ]
    assert bool(blocked.to_move) == any(each or state is PortState.LOST for each in certain)
    blocked.set_ports(())
    assert (blocked.to_move, blocked.status(())) == (set(), ())
