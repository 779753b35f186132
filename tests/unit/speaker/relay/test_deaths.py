"""What the relay's rules contain through deaths and lost probes."""

from ipaddress import ip_address

import pytest
from msgspec.structs import replace

from announcer.relay.probes import Kind, Probe
from cluster.objects import NodeStatus
from speaker.relay.planning.avoidance import PROXY_LAG_S
from speaker.relay.probing.nodelist import DELETED_S
from speaker.relay.probing.nodeprobes import BURST, STEADY_S
from speaker.relay.probing.verdicts import State
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.common import (
    ALL,
    GRACE_S,
    ROUTED,
    VIP,
    VIP6,
    commits,
    keep_whole,
    members,
    started,
    to,
)
from tests.unit.speaker.relay.simulated import (
    ALIVE,
    DEAD,
    LEFT,
    Cluster,
    Machine,
    addresses_of,
    endpoint,
    node_object,
    pod_ip,
)

# Deaths


def test_a_dead_node_leaves_the_groups_and_its_endpoints_are_avoided_at_the_rings_verdict():
    cluster = started()
    cluster.power_off("n2")
    kernel = cluster["n1"].kernel
    before = cluster["n1"].kernel.commits
    assert not kernel.avoided
    cluster.run(0)
    assert sorted(cluster.path(VIP, "n1")) == ["n1", "n3", "n4"]
    assert kernel.commits == before + 1
    assert kernel.dropped == {(VIP, pod_ip("n2"))}
    assert kernel.deleted_flows == [(pod_ip("n2"), False)]
    assert cluster["n1"].core.avoided(VIP) == [(pod_ip("n2"), "n2", True)]
    cluster.set_service("web", VIP, VIP6, on=["n1"])
    cluster.run(0)
    assert not kernel.dropped


def test_a_verdict_is_committed_before_other_work(monkeypatch):
    cluster = started(simulated=["n1"])
    cluster.power_off("n2")
    monkeypatch.setattr("speaker.relay.planning.planner.WORK_PER_SLICE", 100)
    for number in range(1, 20):
        cluster.set_service(f"s{number}", VIP + number)
    kernel = cluster["n1"].kernel
    seen = []
    cluster.after_commit = lambda: seen.append((len(kernel.avoided), len(kernel.served)))
    cluster.run(0)
    assert seen == [(1, 2), (1, 21)]


def test_a_node_that_dies_after_its_speaker_is_noticed():
    cluster = started()
    cluster.stop("n2")
    cluster.run(5)
    cluster["n2"].powered = False
    cluster.run(0.95)
    assert cluster["n1"].kernel.avoided == {pod_ip("n2")}


def test_lost_probes_during_a_speakers_restart_move_no_flow():
    cluster = started(simulated=["n1"])
    cluster.stop("n2")
    cluster.run(1)
    kernel = cluster["n1"].kernel
    before = cluster["n1"].kernel.commits
    cluster["n2"].powered = False
    cluster.run(0.5)
    cluster["n2"].powered = True
    cluster.run(1)
    assert (kernel.commits, kernel.deleted_flows) == (before, [])


@pytest.mark.parametrize(("silent", "drops"), [(2, True), (3, False)])
def test_a_node_that_reaches_less_than_half_of_the_cluster_drops_nothing(silent, drops):
    cluster = started(simulated=["n1"])
    for name in ALL[1 : 1 + silent]:
        cluster.power_off(name)
    cluster.run(1)
    kernel = cluster["n1"].kernel
    assert (len(kernel.avoided), bool(kernel.dropped)) == (silent, drops)


def test_a_removed_endpoint_stays_avoided_until_kube_proxy_has_caught_up():
    cluster = started()
    kernel = cluster["n1"].kernel
    cluster.power_off("n2")
    cluster.run(1)
    cluster.set_service("web", VIP, VIP6, on=["n1", "n3"])
    cluster.run(PROXY_LAG_S - 0.1)
    assert (kernel.avoided, kernel.dropped) == ({pod_ip("n2")}, set())
    cluster.run(0.2)
    assert not kernel.avoided


def test_a_speaker_that_starts_after_a_death_avoids_but_never_drops():
    cluster = started()
    cluster.power_off("n2")
    cluster.stop("n1")
    cluster.start("n1")
    cluster.run(0.9)
    kernel = cluster["n1"].kernel
    assert (kernel.avoided, kernel.dropped) == ({pod_ip("n2")}, set())
    assert kernel.deleted_flows[-1] == (pod_ip("n2"), False)


def test_a_node_without_a_speaker_that_has_never_answered_is_not_avoided():
    cluster = Cluster(2, simulated=["n1"])
    cluster.set_service("web", VIP, on=["n1", "n2"])
    cluster["n2"].powered = False
    cluster.members = {}
    cluster.start("n1")
    cluster["n1"].core.set_speakers(["n1"], cluster.now)
    cluster.run(3)
    assert not cluster["n1"].kernel.avoided
    assert not cluster["n1"].core.watches("n2")


@pytest.mark.parametrize(
    ("policy", "others", "avoided", "dropped"),
    [
        ("Cluster", ["n1"], True, True),
        ("Cluster", [], True, False),
        ("Cluster", [endpoint("n1", ready=False)], True, False),
        ("Cluster", [endpoint("n1", "2001:2:0:1::1")], True, False),
        ("Cluster", [endpoint("n1", pod_ip("n2"))], False, False),
        ("Local", ["n1"], False, False),
    ],
)
def test_a_packet_is_dropped_only_if_a_ready_endpoint_is_elsewhere(policy, others, avoided, dropped):
    cluster = Cluster(2)
    cluster.set_service("web", VIP, on=["n2", *others], policy=policy)
    cluster.start_all()
    cluster.power_off("n2")
    cluster.run(0)
    assert (bool(cluster["n1"].kernel.avoided), bool(cluster["n1"].kernel.dropped)) == (avoided, dropped)


def test_each_address_avoids_the_valid_endpoints_of_its_own_ip_version():
    cluster = Cluster(2, simulated=["n1"])
    pod6 = ip_address("2001:2:0:1::2")
    texts = (pod_ip("n2"), pod6, "web.example", "198.19.64", "198.19.64.256")
    cluster.set_service("web", VIP, VIP6, on=[endpoint("n2", each) for each in texts])
    cluster.start_all()
    cluster.power_off("n2")
    cluster.run(0)
    assert [each.address for each in cluster["n1"].core.avoided(VIP6)] == [pod6]
    assert cluster["n1"].kernel.avoided == {pod_ip("n2"), pod6}


def test_a_host_network_endpoint_is_avoided_while_any_service_has_it():
    cluster = Cluster(3)
    host = addresses_of("n2")[0].ip
    cluster.set_service("a", VIP, on=[endpoint("n2", host), "n1"])
    cluster.set_service("b", VIP + 1, on=[endpoint("n2", host)])
    cluster.start_all()
    cluster.power_off("n2")
    cluster.run(0)
    kernel = cluster["n1"].kernel
    assert kernel.dropped == {(VIP, host)}
    cluster.remove_service("a")
    cluster.run(0)
    assert (kernel.avoided, kernel.dropped) == ({host}, set())


def test_a_node_behind_a_router_gets_no_proof_and_is_avoided_when_it_dies():
    cluster = Cluster(2, simulated=["n1"])
    cluster["n1"].segments = []
    cluster.set_service("web", ROUTED, on=["n1", "n2"])
    cluster.start_all()
    cluster.power_off("n2")
    cluster.run(0)
    assert not cluster.probes[Kind.PROOF]
    assert cluster["n1"].kernel.dropped == {(ROUTED, pod_ip("n2"))}
    assert cluster["n1"].core.neighbours() == [("n2", addresses_of("n2")[0].ip, "", State.SILENT, True)]


def test_a_deleted_node_leaves_the_groups_and_a_dead_one_stays_avoided():
    cluster = started(simulated=["n1"])
    cluster.power_off("n2")
    cluster.remove_node("n2")
    cluster.remove_node("n3")
    cluster.run(60)
    assert sorted(members(cluster)) == ["n1", "n4"]
    assert cluster["n1"].kernel.avoided == {pod_ip("n2")}
    cluster.run(DELETED_S)
    assert {each.node for each in cluster["n1"].core.neighbours()} == {"n4"}


@pytest.mark.parametrize("deleted", [True, False])
@pytest.mark.parametrize("new", ["n2", "n9"], ids=["same address", "other address"])
def test_a_new_node_with_a_dead_ones_name_is_avoided_like_a_rebooted_one(new, deleted):
    cluster = started(simulated=["n1"])
    cluster.power_off("n2")
    cluster.run(GRACE_S + 1)
    if deleted:
        cluster.remove_node("n2")
        cluster.run(10)
    kernel = cluster["n1"].kernel
    seen = []
    cluster.after_commit = lambda: seen.append(kernel.avoided)
    cluster["n1"].decider.set_node(replace(node_object("n2"), status=NodeStatus()))
    cluster.run(5)
    assert kernel.dropped == {(VIP, pod_ip("n2"))}
    cluster.machines["n2"] = Machine(new)
    cluster["n2"].has_pods = False
    cluster.set_node("n2", addresses=[each.ip for each in addresses_of(new)])
    cluster.run(30)
    assert kernel.dropped == {(VIP, pod_ip("n2"))}
    assert all(seen)
    cluster.report("n2", ALIVE)
    cluster.run(121)
    assert not kernel.avoided


def test_a_machine_that_reuses_a_listed_nodes_address_is_a_member_once_also_while_it_restarts():
    cluster = started(3, simulated=["n1"])
    cluster.power_off("n2")
    cluster.set_node("n9", addresses=[each.ip for each in addresses_of("n2")])
    cluster["n2"].powered = True
    for state in (ALIVE, DEAD):
        cluster.report("n9", state)
        cluster.run(1)
        assert sorted(members(cluster)) == ["n1", "n3", "n9"]


# Wrong verdicts


def test_a_cut_of_the_ring_alone_changes_no_rule():
    cluster = started()
    before = commits(cluster)
    for name in ALL:
        cluster.report(name, DEAD)
    cluster.run(5)
    assert commits(cluster) == before


def pings_to(*names):
    return lambda sender, probe: probe.endpoint is None and to(*names)(sender, probe)


def limit_pings(cluster, name, gap_s):
    """The node answers one echo in `gap_s`. Proofs and SYNs do not pass its input firewall."""
    next_at = [cluster.now]

    def apply_limit(sender, probe):
        if probe.kind is not Kind.ECHO or not pings_to(name)(sender, probe):
            return False
        if cluster.now < next_at[0]:
            return True
        next_at[0] = cluster.now + gap_s
        return False

    cluster.lost = apply_limit


@pytest.mark.parametrize("gap_s", [0.2, 1, 100])
@pytest.mark.parametrize("state", [LEFT, DEAD])
def test_a_limit_on_pings_changes_no_rule_while_a_speaker_restarts(state, gap_s):
    cluster = started()
    limit_pings(cluster, "n2", gap_s)
    cluster.run(1)
    cluster["n1"].core.member_doubted(view("n2", ""), cluster.now)
    cluster.run(0)
    before = commits(cluster)
    cluster.stop("n2", state)
    cluster.run(5)
    assert commits(cluster) == before
    keep_whole(cluster, ALL)
    cluster.start("n2")
    cluster.run(3)


def test_a_limit_on_pings_neither_delays_a_verdict_nor_hides_a_return():
    cluster = started(simulated=["n1"])
    limit_pings(cluster, "n2", 100)
    cluster.run(STEADY_S)
    cluster.power_off("n2")
    cluster.run(0)
    assert cluster["n1"].kernel.dropped == {(VIP, pod_ip("n2"))}
    cluster["n2"].powered = True
    cluster.run(1)
    assert ("n2" in members(cluster), cluster["n1"].kernel.avoided) == (True, set())


def test_a_node_whose_endpoint_answers_is_not_avoided_until_it_dies():
    cluster = started(simulated=["n1"])
    assert not cluster.probes["SYN"]
    cluster.lost = pings_to("n2")
    cluster.report("n2", DEAD)
    kernel = cluster["n1"].kernel
    cluster.run(60)
    assert "n2" not in members(cluster)
    assert not kernel.deleted_flows
    cluster.probes.clear()
    cluster.run(10)
    assert 0 < cluster.probes["SYN"] <= 2 * 22, "two addresses, about twice a second"
    cluster["n2"].powered = False
    cluster.run(1.5)
    assert kernel.dropped == {(VIP, pod_ip("n2"))}


@pytest.mark.parametrize("open_one", range(3))
def test_one_endpoint_of_three_is_enough_and_the_others_are_left_alone(open_one):
    cluster = Cluster(2, simulated=["n1"])
    pods = [pod_ip("n2") + number for number in range(100, 150)]
    for number, pod in enumerate(pods):
        cluster.set_service(f"s{number}", VIP + number, on=["n1", endpoint("n2", pod)])
    cluster.start_all()
    tried = []

    def note_and_lose(_, probe):
        if probe.endpoint is not None and probe.endpoint not in tried:
            tried.append(probe.endpoint)
        return probe.endpoint not in tried[open_one : open_one + 1]

    cluster.lost = note_and_lose
    cluster.report("n2", DEAD)
    cluster.run(5)
    assert len(tried) == open_one + 1
    assert not cluster["n1"].kernel.deleted_flows
    assert members(cluster) == ("n1",)


@pytest.mark.parametrize("powered", [True, False])
def test_the_first_endpoint_of_a_silent_node_is_tried_before_anything_is_dropped(powered):
    cluster = Cluster(2, simulated=["n1"])
    cluster.set_service("web", VIP, on=["n1"])
    cluster.start_all()
    cluster.lost = pings_to("n2")
    cluster["n2"].powered = powered
    cluster.report("n2", DEAD)
    cluster.run(1)
    cluster.set_service("web", VIP, on=["n1", "n2"])
    cluster.run(5)
    assert any(udp for _, udp in cluster["n1"].kernel.deleted_flows) != powered


def test_where_ping_never_worked_a_death_is_noticed_as_soon():
    cluster = Cluster(2, simulated=["n1"])
    cluster.set_service("web", VIP, on=["n1", "n2"])
    cluster.lost = pings_to("n2")
    cluster.start_all()
    cluster.power_off("n2")
    cluster.run(0)
    assert cluster["n1"].kernel.dropped == {(VIP, pod_ip("n2"))}


def test_a_node_that_answers_on_one_address_is_not_avoided():
    cluster = started(simulated=["n1"])
    cluster.lost = lambda _, probe: len(probe.address) == 4
    cluster.report("n2", DEAD)
    cluster.run(1)
    assert ("n2" in members(cluster, VIP), "n2" in members(cluster, VIP6)) == (False, True)
    assert not cluster["n1"].kernel.avoided


def test_without_a_ring_a_dead_node_leaves_the_groups_and_nothing_is_avoided():
    cluster = started(ring=False)
    cluster.power_off("n2")
    cluster.run(1.5)
    assert sorted(cluster.path(VIP, "n1")) == ["n1", "n3", "n4"]
    assert not cluster["n1"].kernel.avoided


def test_a_doubted_member_survives_half_a_second_without_replies():
    cluster = started()
    cluster.changes.clear()
    cluster.lost = to("n2")
    cluster["n1"].core.member_doubted(view("n2", ""), cluster.now)
    cluster.run(0.5)
    cluster.lost = to()
    cluster.run(20)
    assert not cluster.changes


def test_a_stall_on_the_last_try_is_not_silence():
    cluster = started(simulated=["n1"])
    cluster.changes.clear()
    cluster.lost = to("n2")
    cluster.report("n2", DEAD)
    cluster.run(0.07)

    def stall(*_):
        cluster["n1"].stalled_until = cluster.now + 5

    cluster.lost = stall
    cluster.run(0.02)
    cluster.lost = to()
    cluster.run(10)
    assert not cluster.changes


def test_a_reply_to_no_recent_probe_is_ignored():
    cluster = started(simulated=["n1"])
    cluster.power_off("n2")
    for address in (addresses_of("n2")[0].ip, VIP):
        cluster["n1"].core.receive_reply(Probe(Kind.PROOF, address.packed, 30_000), cluster.now)
    cluster.run(0)
    assert "n2" not in members(cluster)


def test_probes_are_paced_in_a_large_cluster_also_when_the_ring_is_cut():
    cluster = Cluster(101, simulated=["n1"])
    cluster.start("n1")
    cluster.run(0)
    assert cluster.probes[Kind.ECHO] == BURST
    cluster.run(1)
    cluster.probes.clear()
    cluster.run(40)
    assert cluster.probes[Kind.ECHO] == 5 * 40
    for number in range(2, 102):
        cluster.report(f"n{number}", DEAD)
    cluster.run(1)
    cluster.probes.clear()
    cluster.run(2)
    assert cluster.probes[Kind.ECHO] <= 200 * 2
