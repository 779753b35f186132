"""A node's record: its states, and how long it is kept."""

import pytest

from announcer.relay.probes import Kind
from cluster.objects import Node, NodeCondition, NodeStatus
from gossip.fastlane.watch import WireAnswer
from speaker.relay.probing.nodestate import RETURN_S, SLOW_BOOT_S, NodeState
from speaker.relay.probing.verdicts import State
from tests.unit.speaker.relay.common import GRACE_S
from tests.unit.speaker.relay.probing.probes_bench import ALIVE, DEAD, DUAL, LAN6, Network, address

WITHOUT_KUBELET = Node(status=NodeStatus(conditions=[NodeCondition(type="Ready", status="Unknown")]))


def test_a_dead_node_is_released_when_its_grace_period_ends_and_forgotten_when_it_is_back():
    network = Network().run(1).cut("n1").run(1)
    records = network.probes.records
    assert records.of("n1").state is NodeState.SILENT
    network.run_until(lambda: records.of("n1").grace is None)
    assert records.of("n1").state is NodeState.RELEASED
    network.lost.clear()
    network.report(ALIVE, "n1")
    network.run(GRACE_S)
    records.responder_probed("n1", WireAnswer.SILENT)
    assert records.of("n1") is records.of("unknown")


def test_the_grace_period_is_shortened_only_once_all_addresses_are_verified():
    network = Network(links=DUAL, grace_s=30).run(1).cut("n1").run(1)
    network.lost = {address("n1", LAN6)}
    network.report(ALIVE, "n1")
    assert network.run(3 * RETURN_S).states() == {State.PROVEN, State.SILENT}
    assert network.results.in_grace == {"n1"}


def test_the_earliest_boot_sets_the_deadline():
    network = Network().run(1).cut("n1", "n2").run(GRACE_S)
    records = network.probes.records
    assert records.next_deadline() is None
    for name in "n1", "n2":
        network.lost ^= {name, (name, Kind.PROOF)}
        network.run(20)
    assert records.next_deadline() == records.of("n1").entered_at + SLOW_BOOT_S < records.of("n2").boot_until


@pytest.mark.parametrize(("misses", "frozen"), [(1, set()), (2, {"n1"})])
def test_a_freeze_takes_two_missed_probes_and_holds_no_packets(misses, frozen):
    network = Network(node_object=lambda _: WITHOUT_KUBELET).run(1)
    network.report(DEAD, "n1")
    network.run(1)
    assert (network.results.in_grace, network.results.awaited) == ({"n1"}, set())
    for _ in range(misses):
        network.probes.records.responder_probed("n1", WireAnswer.SILENT)
    assert network.run(GRACE_S).results.frozen == frozen


def test_the_grace_period_of_a_lossy_member_is_extended_in_steps():
    network = Network().run(1)
    network.cut("n1", state=None).run(0.03)
    network.lost = {("n1", Kind.PROOF)}
    network.run(15)
    assert network.probes.records.of("n1").grace.until > network.times()[-1]


def test_one_answer_of_its_responder_clears_a_frozen_node_for_good():
    network = Network(node_object=lambda _: WITHOUT_KUBELET).run(1)
    network.report(DEAD, "n1")
    found = []
    for answer in WireAnswer.SILENT, WireAnswer.ANSWERED, WireAnswer.SILENT:
        network.run(1)
        for _ in range(2):
            network.probes.records.responder_probed("n1", answer)
        found.append(network.run(GRACE_S).results.frozen)
    assert found == [{"n1"}, set(), set()]


def test_a_released_node_is_silent_again_when_this_one_regains_the_majority():
    network = Network().run(1).cut("n1").run(2 * GRACE_S)
    network.cut("n2", "n3", "n4").run(2)
    network.lost = {"n1"}
    network.run_until(lambda: network.results.majority)
    assert network.probes.records.of("n1").state is NodeState.SILENT
