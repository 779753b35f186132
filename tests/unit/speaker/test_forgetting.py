"""A speaker forgets the addresses and Nodes that are gone, and keeps those that may come back."""

import time

import pytest

from announcer.layer2.messages import AddressCounters, Counters
from announcer.layer2.segment.membertable import KEPT_S
from announcer.layer2.wire.signed import name_hash
from gossip.member import MemberState
from gossip.meta import Meta
from speaker.layer2.announcer import SWEEP_S
from speaker.layer2.claims import Claims
from speaker.layer2.idle import IdleResponder
from speaker.layer2.unused import MAX_UNUSED, UNUSED_S, UnusedAddresses
from tests.unit.speaker.builders import VIP, node, piece, service, view
from tests.unit.speaker.fakes import Told
from tests.unit.speaker.states import alone, layer2, samples

META = Meta(software="vipring", version="0.3.0").encode()


class Bench:
    """A speaker that has counted three requests for its address."""

    def __init__(self):
        self.speaker = alone()
        self.decider = self.speaker.state.decider
        self.layer2 = layer2(self.speaker.state)
        self.layer2.heard(Counters({VIP: AddressCounters(3, 3, 5)}, {}))

    def tick_and_take_forgotten(self, seconds):
        """Decide, and tick so much later. Return the addresses that the responder is told to forget."""
        self.speaker._perform(self.decider.take(time.monotonic()))
        self.layer2.tick(time.monotonic() + seconds)
        return [call[1] for call in self.layer2._responder.take() if call[0] == "forget"]

    def requests(self):
        return samples(self.speaker.state).get(("metallb_layer2_requests_received", (("ip", str(VIP)),)))


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.setattr("speaker.layer2.announcer.unread", lambda _: 0)
    return Bench()


def test_both_processes_forget_the_counters_of_an_unused_address(bench):
    bench.decider.remove_service("default/web")
    assert bench.tick_and_take_forgotten(UNUSED_S) == [{VIP}]
    assert not bench.layer2.facts.counters


def test_the_counters_of_an_address_that_is_used_again_soon_continue(bench):
    bench.decider.remove_service("default/web")
    assert bench.tick_and_take_forgotten(UNUSED_S / 2) == []
    assert bench.requests() is None
    bench.decider.set_service(service("web", str(VIP)))
    assert bench.tick_and_take_forgotten(2 * UNUSED_S) == []
    assert bench.requests() == 3


def test_the_counters_of_an_address_that_has_moved_stay(bench):
    bench.decider.set_node(node("n2"))
    bench.decider.set_slice(piece("web", "n2"))
    bench.decider.set_members(["n2"], "memberJoined")
    assert bench.tick_and_take_forgotten(2 * UNUSED_S) == []
    assert (bench.decider.owner(VIP), bench.requests()) == ("n2", 3)


def test_who_had_an_address_first_is_forgotten_with_its_service_but_not_with_its_pods(bench):
    bench.decider.set_slice(piece("web", "n1", ready=False))
    bench.tick_and_take_forgotten(0.0)
    assert bench.layer2._responder.histories_forgotten == []
    bench.decider.remove_service("default/web")
    bench.tick_and_take_forgotten(0.0)
    assert bench.layer2._responder.histories_forgotten == [VIP]


def test_counters_that_arrive_late_are_forgotten_too(bench):
    bench.layer2.heard(Counters({VIP + 1: AddressCounters(1, 1, 5)}, {}))
    assert bench.tick_and_take_forgotten(UNUSED_S) == [{VIP + 1}]
    assert list(bench.layer2.facts.counters) == [VIP]


def test_beyond_the_limit_the_oldest_unused_addresses_go_early(bench):
    addresses = [VIP + 1 + number for number in range(MAX_UNUSED + 2)]
    assert UnusedAddresses(bench.decider).update(addresses, 0.0) == addresses[:2]


def test_the_name_of_a_deleted_node_is_forgotten(bench, monkeypatch):
    monkeypatch.setattr(Told, "name_of", IdleResponder.name_of)
    for name in ("n2", "n3"):
        bench.decider.set_node(node(name))
        bench.layer2.node_seen(name)
    bench.tick_and_take_forgotten(0.0)
    bench.decider.remove_node("n2")
    bench.tick_and_take_forgotten(SWEEP_S)
    names = [bench.layer2.claims.name_of(name_hash(name)) for name in ("n2", "n3")]
    assert names == [name_hash("n2").hex(), "n3"]


def sweep(claims, told, nodes, now):
    told.places.clear()
    claims.forget_deleted(nodes, now)
    return list(told.places)


@pytest.mark.parametrize("meta", [META, b""], ids=["vipring", "MetalLB"])
def test_a_member_is_forgotten_a_day_after_it_has_left_both_ring_and_cluster(meta):
    told = Told()
    claims = Claims("n1", told)
    names = ["gone", "only-dead", "only-deleted"]
    claims.set_members([view(name, f"198.18.0.{at}", meta=meta) for at, name in enumerate(names, 12)])
    for name in names[:2]:
        claims.member_changed(view(name, "198.18.0.12", MemberState.DEAD, meta=meta))
    nodes = {"n1", "only-dead"}
    assert sweep(claims, told, nodes, 0.0) == []
    assert sweep(claims, told, nodes, KEPT_S - 1) == []
    assert sweep(claims, told, nodes, KEPT_S) == [("forgotten", {"gone"})]
    assert "gone" not in {*claims._located, *claims._met}
    claims.member_changed(view("gone", "198.18.0.12", meta=meta))
    assert [places for _, places in told.places[1:]] == [{"gone": "198.18.0.12"}], "it is located again"


def test_nothing_is_forgotten_before_the_nodes_are_read():
    told = Told()
    claims = Claims("n1", told)
    for state in (MemberState.ALIVE, MemberState.DEAD):
        claims.member_changed(view("n2", "198.18.0.12", state, meta=META))
    assert sweep(claims, told, set(), 0.0) == []
    assert sweep(claims, told, set(), KEPT_S) == []
