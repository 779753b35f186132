"""Above 64 nodes, a speaker probes only a sample and the nodes that it depends on."""

import random
from math import comb

import pytest

from announcer.relay.messages import InGrace, NextHop, Origin
from announcer.relay.probes import Kind
from election.order import digest
from gossip.meta import Meta
from speaker.relay.probing import selection, targettable
from speaker.relay.probing.majority import SAMPLE_ABSENT
from speaker.relay.probing.selection import SAMPLE, WIDE_SAMPLE
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import GRACE_S, ROUTED, VIP, keep_whole, members, to
from tests.unit.speaker.relay.partitioned import Partitioned, node_ip
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, LEFT, Cluster, pod_ip

SIZE = 200
NAMES = [f"n{number}" for number in range(1, SIZE + 1)]


def ranked(address):
    return sorted(NAMES, key=lambda name: digest(name, str(address)))


ORDER = ranked(VIP)
OWNER = ORDER[0]
BYSTANDER = ORDER[-1]


@pytest.fixture(autouse=True)
def members_run_vipring(monkeypatch):
    monkeypatch.setattr(Cluster, "meta", Meta(software="vipring", version="").encode())


def large(*simulated, address=VIP, lost=None, **service):
    cluster = Cluster(SIZE, simulated=list(simulated))
    cluster.lost = lost or cluster.lost
    cluster.set_service("web", address, **{"on": ORDER[:2]} | service)
    return cluster.start_all()


def probed(cluster, by):
    return {each.node for each in cluster[by].core.neighbours()}


def unprobed(cluster):
    busy = set(cluster.simulated).union(*(probed(cluster, each) for each in cluster.simulated))
    return [name for name in ORDER[20:] if name not in busy]


def proofs_to(*names):
    return lambda sender, probe: probe.kind is Kind.PROOF and to(*names)(sender, probe)


def test_only_a_sample_and_the_own_groups_are_probed():
    cluster = large(OWNER, BYSTANDER)
    assert len(probed(cluster, BYSTANDER)) == SAMPLE
    assert probed(cluster, OWNER) >= set(ORDER[1:7])
    assert len(probed(cluster, OWNER)) <= SAMPLE + 6
    assert members(cluster, on=OWNER) == members(cluster, on=BYSTANDER) == tuple(ORDER[:4])
    assert cluster[BYSTANDER].kernel.via(VIP) == node_ip(OWNER)
    assert len(cluster[OWNER].kernel.of(Origin)) == 2 * (SIZE - 1)


def test_nothing_is_assumed_where_no_proof_passes():
    cluster = large(OWNER, lost=lambda _, probe: probe.kind is Kind.PROOF)
    assert cluster[OWNER].core.complete
    assert not cluster[OWNER].kernel.of(NextHop)
    assert len(probed(cluster, OWNER)) == SAMPLE


def test_a_starting_member_never_relays_to_a_node_that_fails_its_proofs():
    cluster = Cluster(SIZE, simulated=[OWNER])
    cluster.set_service("web", VIP, on=[OWNER])
    cluster.lost = proofs_to(*ORDER[1:9])
    hops = set()
    cluster.after_commit = lambda: hops.add(cluster[OWNER].kernel.via(VIP))
    cluster.start_all()
    cluster.run(60)
    assert hops == {node_ip(ORDER[9])}


def test_a_returning_node_is_proven_before_its_group_uses_it():
    cluster = large(OWNER, on=[OWNER])
    second = ORDER[1]
    cluster.power_off(second)
    cluster.run(60)
    assert second not in probed(cluster, OWNER)
    cluster[second].powered = True
    cluster.lost = proofs_to(second)
    hops = set()
    cluster.after_commit = lambda: hops.add(cluster[OWNER].kernel.via(VIP))
    cluster.report(second, ALIVE)
    cluster.run(30)
    assert node_ip(second) not in hops
    cluster.lost = to()
    cluster.run(15)
    assert cluster[OWNER].kernel.via(VIP) == node_ip(second)


def test_a_rolling_update_keeps_the_group_whole():
    cluster = large(*ORDER[:4])
    keep_whole(cluster, ORDER[:4])
    for first in (0, 2):
        restarted = ORDER[first : first + 2]
        stubs = ORDER[4 + first :: 4]
        for name in restarted + stubs:
            cluster.stop(name)
        cluster.run(1)
        cluster.start(*restarted)
        cluster.run(1)
        for name in stubs:
            cluster.report(name, ALIVE)
    assert max(len(probed(cluster, name)) for name in ORDER[:4]) <= SAMPLE + 6


def test_a_dead_node_is_probed_only_while_it_has_endpoints():
    cluster = large(BYSTANDER)
    host, empty = unprobed(cluster)[:2]
    cluster.set_service("web", VIP, on=[host, OWNER])
    for name in (empty, host):
        cluster.power_off(name)
    cluster.run(0.11)
    assert cluster[BYSTANDER].kernel.dropped == {(VIP, pod_ip(host))}
    assert not cluster[BYSTANDER].kernel.of(InGrace)
    assert len(probed(cluster, BYSTANDER)) == SAMPLE + 1
    cluster.run(60)
    assert cluster[BYSTANDER].kernel.avoided == {pod_ip(host)}
    cluster.set_service("web", VIP, on=[OWNER])
    cluster.run(30)
    assert len(probed(cluster, BYSTANDER)) == SAMPLE
    assert len(cluster[BYSTANDER].kernel.of(Origin)) == 2 * (SIZE - 3)


def test_a_restarted_speaker_avoids_a_node_that_died_earlier():
    cluster = large(BYSTANDER)
    host = unprobed(cluster)[0]
    cluster.set_service("web", VIP, on=[host, OWNER])
    cluster.power_off(host)
    cluster.start_all()
    assert cluster[BYSTANDER].kernel.avoided == {pod_ip(host)}


def test_a_start_among_nodes_that_are_still_off_does_not_try_them_all_in_turn():
    first = ranked(ROUTED)[0]
    cluster = Cluster(SIZE, simulated=[first])
    cluster.set_service("web", ROUTED, on=[first])
    for name in set(NAMES) - set(NAMES[::10]):
        cluster[name].powered = False
        cluster.members[name] = DEAD
    cluster.start_all()
    assert cluster[first].core.complete


def test_a_node_whose_speaker_has_crashed_stays_usable():
    cluster = large(OWNER, address=ROUTED)
    crashed = unprobed(cluster)[0]
    cluster.report(crashed, DEAD)
    cluster.run(20)
    assert crashed not in probed(cluster, OWNER)
    assert len(cluster[OWNER].kernel.of(Origin)) == 2 * (SIZE - 1)


def test_the_probes_after_many_deaths_are_bounded(monkeypatch):
    monkeypatch.setattr(targettable, "MOST_NODES", 40)
    cluster = large(OWNER, address=ROUTED)
    for name in unprobed(cluster):
        cluster.report(name, DEAD)
    assert len(probed(cluster, OWNER)) == 40


def test_nodes_that_have_lost_their_speaker_pod_do_not_count_for_the_majority():
    cluster = large(OWNER)
    for name in ORDER[80:]:
        cluster.report(name, LEFT)
        cluster[name].powered = False
    cluster[OWNER].core.set_speakers(ORDER[:80], cluster.now)
    cluster.power_off(ORDER[1])
    cluster.run(1)
    assert cluster[OWNER].kernel.dropped == {(VIP, pod_ip(ORDER[1]))}


def test_a_host_outside_the_ring_is_watched_only_where_its_clients_arrive():
    cluster = large(OWNER, BYSTANDER)
    host = unprobed(cluster)[0]
    cluster.set_service("web", VIP, on=[host, OWNER])
    cluster.report(host, LEFT)
    cluster.run(selection.RESTART_S + 15)
    assert host not in probed(cluster, BYSTANDER)
    assert len(cluster[BYSTANDER].kernel.of(Origin)) == 2 * (SIZE - 2)
    cluster[host].powered = False
    cluster.run(1)
    assert cluster[OWNER].kernel.avoided == {pod_ip(host)}


def test_every_node_that_advertises_a_route_probes_its_next_hop():
    first, second, *_, last = ranked(ROUTED)
    cluster = large(last, address=ROUTED)
    assert len(probed(cluster, last)) <= SAMPLE + 1
    cluster.lost = proofs_to(first)
    cluster.run(11)
    assert cluster[last].kernel.via(ROUTED) == node_ip(second)


def test_the_targets_of_spreading_are_probed():
    cluster = large(BYSTANDER)
    hosts = unprobed(cluster)[:12]
    cluster.set_service("web", VIP, on=[BYSTANDER, *hosts], policy="Local", spread=True)
    cluster.run(1)
    assert probed(cluster, BYSTANDER) >= set(hosts)


def test_a_cluster_that_grows_and_shrinks_keeps_its_rules():
    cluster = Cluster(selection.ALL_UP_TO, simulated=["n1"]).start_all()
    assert len(probed(cluster, "n1")) == selection.ALL_UP_TO - 1
    origins = set(cluster["n1"].kernel.of(Origin))

    def check():
        assert origins <= set(cluster["n1"].kernel.of(Origin))

    cluster.after_commit = check
    cluster.set_node("n100")
    cluster.run(60)
    assert len(probed(cluster, "n1")) == SAMPLE
    cluster.remove_node("n100")
    cluster.run(310)
    assert len(probed(cluster, "n1")) == selection.ALL_UP_TO - 1


@pytest.mark.parametrize(("own_part", "resets"), [(1, False), (20, False), (55, True), (79, True)])
def test_only_the_larger_part_resets_connections(own_part, resets):
    cluster = Partitioned(80, simulated=["n1"])
    # The worst case: its part has most of its sample, but one node too few for the narrow count.
    sample = sorted(probed(cluster, "n1"))
    near = SAMPLE - SAMPLE_ABSENT - 1
    others = sample[:near] + sorted(set(NAMES[1:80]) - set(sample)) + sample[near:]
    cluster.sides = dict.fromkeys(others[own_part - 1 :], 1)
    cluster.wait(GRACE_S + 2.5)
    assert not cluster.faults
    assert {each.node for each in cluster.resets} == (set(cluster.sides) if resets else set())


def test_deaths_in_the_sample_alone_do_not_cost_the_majority():
    cluster = large(BYSTANDER)
    dead = sorted(probed(cluster, BYSTANDER))[: SAMPLE_ABSENT + 1]
    cluster.set_service("web", VIP, on=[BYSTANDER, *dead])
    for name in dead:
        cluster[name].powered = False
        cluster.report(name, DEAD)
    cluster.run(1)
    assert cluster[BYSTANDER].kernel.dropped == {(VIP, pod_ip(name)) for name in dead}


def test_an_isolated_quarter_practically_never_finds_a_majority():
    def at_least(hits, draws):
        return sum(comb(249, k) * comb(750, draws - k) for k in range(hits, draws + 1)) / comb(999, draws)

    for_one_node = at_least(SAMPLE - SAMPLE_ABSENT, SAMPLE) + at_least(WIDE_SAMPLE // 2, WIDE_SAMPLE)
    assert 250 * for_one_node < 1e-5


def history(seed):
    """The owner's next hop and avoided endpoints after each of some random faults."""
    rng = random.Random(seed)
    seen = []
    order = [name for name in ORDER if int(name[1:]) <= 70]
    cluster = Cluster(70, simulated=order[:1])
    failing = set()
    cluster.set_service("web", VIP, on=order[::3])
    cluster.start_all()
    for _ in range(10):
        name = rng.choice(order[1:10])
        match rng.choice(("die", "die", "leave", "crash", "return", "return", "proofs")):
            case "die":
                cluster.power_off(name)
            case "leave" | "crash" as how if cluster.members[name] is ALIVE:
                cluster.report(name, LEFT if how == "leave" else DEAD)
            case "return":
                cluster[name].powered = True
                cluster.report(name, ALIVE)
            case "proofs" if cluster.members[name] is ALIVE:
                failing ^= {name}
                cluster.lost = proofs_to(*failing)
        cluster.run(35)
        seen.append((members(cluster, on=order[0]), cluster[order[0]].kernel.avoided))
    return seen


@pytest.mark.heavy
def test_an_owner_decides_as_if_it_probed_every_node(monkeypatch):
    seed = chosen_seed()
    selective = history(seed)
    monkeypatch.setattr(selection, "ALL_UP_TO", SIZE)
    assert selective == history(seed), f"VIPRING_SEED={seed}"
