"""Packet loss takes no node's connections out of the relay's reach."""

import pytest

from announcer.relay.messages import InGrace
from announcer.relay.probes import Kind
from cluster.annotations import MAINTENANCE_LABEL
from speaker.relay.probing.loss import LOSSY_MISSES, LOSSY_S
from speaker.relay.probing.nodeprobes import RELAY_PROBE_MISSES, RELAY_PROBE_RETRY_S, STEADY_S
from speaker.relay.probing.targets import RETRY_S
from speaker.relay.probing.verdicts import State
from tests.seed import chosen_seed
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.common import GRACE_S, VIP, started, to
from tests.unit.speaker.relay.probing.probes_bench import ALIVE, CLIENTS, DEAD, LAN, SECOND, THIRD, Network

RELAY_PROBES = "n1", Kind.PROOF


@pytest.mark.parametrize(("count", "loss", "times"), [(3, 0.3, 5), (3, 0.45, 20), (5, 0.45, 5), (3, 0.6, 5)])
def test_maintenances_of_an_owner_with_a_lossy_cable_reset_nothing(count, loss, times):
    cluster = started(count, seed=chosen_seed())
    sick = cluster.owner(VIP)
    to_sick = to(sick)
    owners = {sick}
    cluster.lost = lambda sender, probe: (
        (sender == sick or to_sick(sender, probe)) and cluster.rng.random() > (1 - loss) ** 2
    )

    def packets_reach_every_owner_or_are_held():
        for start in owners:
            path = cluster.path(VIP, start)
            assert owners <= set(path) or any(VIP.packed in cluster[on].kernel.keys(InGrace) for on in path)

    cluster.after_commit = packets_reach_every_owner_or_are_held
    for labels in [{MAINTENANCE_LABEL: "true"}, {}] * times:
        cluster.set_node(sick, labels)
        for _ in range(5):
            for other in sorted(cluster.machines.keys() - {sick}):
                cluster[other].core.member_doubted(view(sick, ""), cluster.now)
                cluster[sick].core.member_doubted(view(other, ""), cluster.now)
            cluster.run(1)
        owners.add(cluster.owner(VIP))
    assert len(owners) == 2
    assert not any(each.kernel.deleted_flows or each.kernel.client_probes for each in cluster.running())


def lose_one_round(network):
    network.cut("n1", state=None).run(RETRY_S / 2).lost.remove("n1")
    return network.run(RETRY_S)


def fail(network, probes):
    network.lost.add(probes)
    network.report(ALIVE, "n1")
    return network


@pytest.mark.parametrize(("ago_s", "misses"), [(1, LOSSY_MISSES), (LOSSY_S, RELAY_PROBE_MISSES)])
def test_it_takes_more_missed_relay_probes_after_a_recent_loss(ago_s, misses):
    network = fail(lose_one_round(Network().run(1)).run(ago_s), RELAY_PROBES)
    assert network.run_until_state(State.ALIVE) == pytest.approx(misses * RELAY_PROBE_RETRY_S)


def test_late_and_reordered_replies_are_no_loss():
    network = Network().run(1).cut("n1", state=None).record(2.5 * RETRY_S)
    late = [probe for _, keys, probe in network.sent if "n1" in keys]
    for probe in *late, late[0]:
        network.probes.receive_reply(probe, network.now)
    network.lost.clear()
    fail(network.run(1), RELAY_PROBES).run(0.3)
    assert network.states() == {State.ALIVE}


def test_a_starting_speaker_waits_for_the_relay_probe_of_a_lossy_neighbour():
    network = lose_one_round(Network(lost=[RELAY_PROBES])).run(2 * RELAY_PROBE_MISSES * RELAY_PROBE_RETRY_S)
    network.lost.clear()
    network.run_until(lambda: network.probes.settled)
    assert network.states() == {State.PROVEN}


def test_a_member_that_fails_relay_probes_gets_one_grace_period():
    network = fail(Network().run(1), RELAY_PROBES)
    network.run_until_state(State.ALIVE)
    waited_s = network.run_until(lambda: not network.results.awaited)
    assert waited_s == pytest.approx(GRACE_S, abs=0.5)
    assert not network.run(STEADY_S).results.awaited


@pytest.mark.parametrize(("state", "seconds"), [(None, LOSSY_S), (DEAD, GRACE_S)])
def test_a_lossy_node_is_awaited_for_longer_while_it_is_in_the_ring(state, seconds):
    network = lose_one_round(Network().run(1)).cut("n1", state=state)
    network.run_until_state(State.SILENT)
    assert network.run_until(lambda: not network.results.awaited) == pytest.approx(seconds, abs=1)


def test_lasting_loss_does_not_keep_a_neighbour_that_cannot_relay():
    network = fail(lose_one_round(Network().run(1)), RELAY_PROBES)
    for _ in range(round(LOSSY_S) + 3):
        lose_one_round(network.run(1))
    assert (network.states(), network.results.awaited) == ({State.ALIVE}, set())


def test_lost_path_probes_keep_the_secondary_networks():
    network = Network().run(1)
    network.probes.set_paths({SECOND: LAN, THIRD: LAN}, network.now)
    lose_one_round(network.run(1))
    for link in SECOND, THIRD, SECOND:
        network.lost.clear()
        fail(network, ("n1", CLIENTS[link])).run((LOSSY_MISSES - 2) * RELAY_PROBE_RETRY_S)
        assert not network.results.filtering
    assert network.run(1).results.filtering == {SECOND: {"n1"}}
