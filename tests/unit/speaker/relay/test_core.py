"""What the relay's rules contain through restarts and changes in Kubernetes."""

from ipaddress import ip_address, ip_interface

import pytest

from announcer.relay.messages import NextHop, Segment, SingleDatagrams
from announcer.relay.probes import Kind
from announcer.relay.ruleset import ttl
from announcer.relay.segments import LocalSegment
from election import relay
from election.order import Order
from gossip.meta import Meta
from speaker.decide.views import EXCLUDE_LABEL, MAINTENANCE_LABEL
from speaker.relay.probing.nodeprobes import STEADY_S
from tests.resources import RACK, config, l2, peer
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.common import ALL, ROUTED, VIP, VIP6, commits, keep_whole, members, started, to
from tests.unit.speaker.relay.simulated import (
    CONFIG,
    DEAD,
    ETH0,
    POOLS,
    Cluster,
    Kernel,
    addresses_of,
    endpoint,
)

# Groups


def test_the_sizes_are_those_of_the_ttl_plan():
    assert (relay.SMALL, relay.LARGE) == (ttl.SMALL_GROUP, ttl.LARGE_GROUP)


def test_a_group_is_the_start_of_the_ranking_for_both_addresses_of_a_service():
    cluster = started(7)
    ranking = cluster["n1"].decider.ranking(VIP).nodes
    for address in (VIP, VIP6):
        assert cluster.path(address, ranking[0]) == list(ranking[:4])
        assert cluster.path(address, ranking[6]) == [ranking[6], *ranking[:4]]


def test_the_order_of_v09_is_followed():
    cluster = started(7, simulated=["n1"])
    cluster["n1"].decider.set_algorithm(Order.V09, serving_alike=False, cause="orderChanged")
    cluster.run(0)
    assert members(cluster) == cluster["n1"].decider.ranking(VIP).nodes[:4]


def test_by_bgp_a_group_has_sixteen_of_the_nodes_with_a_peer():
    cluster = Cluster(20, simulated=["n1"])
    cluster.set_service("web", ROUTED, on=["n1"])
    cluster.start_all()
    assert len(members(cluster, ROUTED)) == 16
    assert [each.large for each in cluster["n1"].kernel.of(NextHop)] == [True]
    cluster.set_config(config(*POOLS, peer(RACK)))
    for name in ("n7", "n9"):
        cluster.set_node(name, {"rack": "a"})
    # A new speaker knows no former owners.
    cluster.start_all()
    assert set(members(cluster, ROUTED)) == {"n7", "n9"}


def test_a_protected_next_hop_is_not_relayed():
    cluster = Cluster(4)
    annotations = {"vipring.io/next-hops": "198.18.0.200/23"}
    cluster.config = config(
        *POOLS, peer(base="myASN: 1, peerASN: 2, peerAddress: 198.18.0.254", annotations=annotations)
    )
    cluster.set_service("web", ROUTED, on=ALL)
    cluster.start_all()
    holder = cluster.owner(ip_address("198.18.0.200"))
    assert cluster[holder].kernel.served == {ROUTED}
    assert sorted(cluster.path(ROUTED, holder)) == ALL


def test_maintenance_changes_no_rule():
    cluster = started(6)
    owner = cluster.owner(VIP)
    before = commits(cluster)
    cluster.set_node(owner, {MAINTENANCE_LABEL: "true"})
    cluster.run(1)
    assert cluster.owner(VIP) != owner
    assert commits(cluster) == before


def test_excluded_nodes_stay_members_and_leave_room_for_four_that_can_own():
    cluster = started(8, simulated=["n1"])
    ranking = cluster["n1"].decider.ranking(VIP).nodes
    for name in ranking[:3]:
        cluster.set_node(name, {EXCLUDE_LABEL: ""})
    cluster.run(0)
    assert members(cluster) == ranking[:7]
    assert all(each.large for each in cluster["n1"].kernel.of(NextHop))


def test_selectors_limit_a_group_and_weights_choose_its_members():
    cluster = started(8, simulated=["n1"])
    ranking = cluster["n1"].decider.ranking(VIP).nodes
    cluster.set_node(ranking[7], {"rack": "a"})
    prefer = "preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {rack: a}}}]"
    for spec, expected in ((prefer, (*ranking[:3], ranking[7])), (RACK, (ranking[7],))):
        cluster.set_config(config(POOLS[0], l2(spec)))
        cluster.start_all()
        assert members(cluster) == expected


def test_under_local_the_new_owner_relays_to_the_terminating_pod():
    cluster = Cluster(6)
    cluster.set_service("web", VIP, on=["n1"], policy="Local")
    cluster.start_all()
    assert len(members(cluster)) == 4
    cluster.after_commit = lambda: cluster.path(VIP, "n2").index("n1")
    cluster.set_service("web", VIP, on=[endpoint("n1", ready=False), "n2"], policy="Local")
    cluster.run(1)
    assert cluster.owner(VIP) == "n2"
    assert {"n1", "n2"} < set(members(cluster))


def test_a_shared_address_has_the_nodes_of_all_its_services_and_outlives_one():
    cluster = Cluster(8)
    cluster.set_service("a", VIP, on=["n1", "n2"], policy="Local")
    cluster.set_service("b", VIP, on=["n2", "n3", "n4"], policy="Local")
    cluster.start_all()
    assert sorted(members(cluster)) == ALL
    keep_whole(cluster, ALL[1:])
    cluster.remove_service("a")
    cluster.run(0)
    assert set(members(cluster)) > set(ALL[1:])


def test_the_rules_follow_the_ports_of_single_datagrams():
    cluster = started(simulated=["n1"])
    for policy, ports, expected in (
        ("Cluster", [(53, "UDP"), (123, "TCP"), (443, "UDP")], [53]),
        ("Local", [(53, "UDP")], []),
        ("Cluster", [(123, "UDP")], [123]),
    ):
        cluster.set_service("web", VIP, on=ALL, policy=policy, ports=ports)
        cluster.run(0)
        assert cluster["n1"].kernel.of(SingleDatagrams) == [
            SingleDatagrams(VIP.packed, each) for each in expected
        ]
    cluster.remove_service("web")
    cluster.run(0)
    assert not cluster["n1"].kernel.of(SingleDatagrams)


def test_the_address_of_a_node_is_never_relayed():
    cluster = started()
    address = ip_address("198.18.0.5")
    cluster.set_service("own", address, on=ALL)
    cluster.run(0)
    assert cluster["n1"].kernel.via(address)
    cluster.set_node("n5")
    cluster.run(0)
    assert cluster["n1"].kernel.served == {VIP, VIP6}
    assert cluster["n1"].kernel.via(address) is None


def test_each_segment_has_its_own_group_and_a_bridge_of_pods_has_none():
    cluster = Cluster(3, simulated=["n1"])
    for name in ("n1", "n2"):
        second = ip_interface(f"198.18.8.{name[1]}/24")
        cluster[name].segments.append(LocalSegment(3, "eth1", second))
        cluster.set_node(name, addresses=[addresses_of(name)[0].ip, second.ip])
    cluster["n1"].segments.append(LocalSegment(4, "cni0", ip_interface("198.19.64.1/24")))
    cluster.set_service("web", VIP, on=["n1"])
    cluster.set_service("wan", ROUTED, on=["n1"])
    cluster.start_all()
    kernel = cluster["n1"].kernel
    core = cluster["n1"].core
    assert kernel.keys(Segment) == {ETH0, 3}
    assert [each.interface for each in core.groups(VIP)] == ["eth0"]
    assert [(each.interface, len(each.members)) for each in core.groups(ROUTED)] == [("eth0", 3), ("eth1", 2)]
    assert kernel.via(ROUTED, 3) == ip_address("198.18.8.2")
    core.set_segments(cluster["n1"].segments[:2], cluster.now)
    cluster.run(0)
    assert kernel.keys(Segment) == kernel.keys(NextHop) == {ETH0}


# Starts and restarts


@pytest.mark.parametrize("names", [["n2"], ALL])
def test_a_restart_never_writes_half_a_group(names):
    cluster = started()
    keep_whole(cluster, ALL)
    for name in names:
        cluster.stop(name)
    cluster.run(2)
    cluster.lost = to("n3")
    cluster.start(*names)
    cluster.run(0.06)
    assert not cluster["n2"].core.complete
    cluster.lost = to()
    cluster.run(0.05)
    assert all(each.core.complete for each in cluster.running())


@pytest.mark.parametrize("missing", ["set_segments", "set_available", "config", "services"])
def test_the_first_commit_waits_for_every_input(missing, monkeypatch):
    cluster = Cluster(1)
    for number in range(150):
        cluster.set_service(f"s{number}", VIP + number)
    if missing == "config":
        cluster.config = None
    with monkeypatch.context() as patch:
        if missing.startswith("set_"):
            patch.setattr(f"speaker.relay.core.RelayCore.{missing}", lambda *_: None)
        cluster.start("n1")
    machine = cluster["n1"]
    served = []
    cluster.after_commit = lambda: served.append(len(machine.kernel.served))
    cluster.run(5)
    assert machine.core.complete == (missing == "services")
    machine.core.set_segments(machine.segments, cluster.now)
    machine.core.set_available(4, True, cluster.now)
    machine.core.set_available(6, False, cluster.now)
    machine.decider.set_config(CONFIG)
    cluster.run(0)
    assert served == [150]


def test_a_first_installation_has_whole_groups_within_half_a_second():
    cluster = Cluster(4)
    cluster.set_service("web", VIP, on=ALL)
    cluster.start(*ALL)
    cluster.run(0.5)
    keep_whole(cluster, ALL)


def test_a_new_node_enters_the_groups_with_its_next_hops_in_place():
    cluster = started(3)
    keep_whole(cluster, ALL[:3])
    cluster.set_node("n4")
    cluster.run(100)
    assert "n4" not in members(cluster)
    cluster.start("n4")
    cluster.run(0.03)
    keep_whole(cluster, ALL)


def test_a_node_whose_speaker_is_killed_stays_in_the_groups_and_keeps_its_traffic():
    cluster = started()
    before = commits(cluster)
    cluster.stop("n2", DEAD)
    cluster.run(20)
    assert commits(cluster) == before


def test_a_node_whose_rules_expire_leaves_the_groups_and_keeps_its_traffic():
    cluster = started()
    cluster.stop("n2", DEAD)
    cluster.run(1)
    cluster["n2"].kernel = Kernel()
    cluster.run(1.5)
    assert sorted(cluster.path(VIP, "n1")) == ["n1", "n3", "n4"]
    assert not cluster["n1"].kernel.avoided


def test_a_speaker_of_an_earlier_release_is_in_no_group_and_gets_few_proofs():
    cluster = Cluster(4, simulated=ALL[:3])
    cluster["n4"].foreign = False
    cluster.set_service("web", VIP, on=ALL)
    cluster.start_all()
    cluster.run(60)
    assert sorted(members(cluster)) == ALL[:3]
    cluster.probes.clear()
    cluster.run(100)
    assert cluster.probes[Kind.PROOF] == 3 * 3 * 2 * 10


def test_nothing_is_probed_while_the_rules_are_unavailable():
    cluster = started(simulated=["n1"])
    for version in (4, 6):
        cluster["n1"].core.set_available(version, False, cluster.now)
    cluster.run(0)
    assert cluster["n1"].core.next_deadline() is None
    cluster["n1"].core.set_available(4, True, cluster.now)
    cluster.run(0)
    assert (len(members(cluster, VIP)), len(members(cluster, VIP6))) == (4, 1)


# A late kube-proxy


def reboot(cluster, *, missing=(4, 6), elsewhere=(4, 6)):
    cluster.power_off("n1")
    cluster.start("n1")
    core = cluster["n1"].core
    for version in missing:
        core.set_available(version, False, cluster.now, no_kube_proxy=True)
    said = Meta(software="vipring", version="", kube_proxy=elsewhere).encode()
    core.member_changed(view("n2", "", meta=said), cluster.now)
    cluster.run(29)
    return core


def test_a_booting_node_writes_no_state_before_kube_proxy_runs_in_every_version():
    cluster = started()
    core = reboot(cluster)
    keep_whole(cluster, ALL[1:])
    for version in (4, 6):
        assert (core.kube_proxy.waiting, core.complete) == (True, False)
        core.set_available(version, True, cluster.now)
        cluster.run(0.4)
    assert (core.kube_proxy.waiting, core.complete) == (False, True)
    assert sorted(cluster.path(VIP6, "n1")) == ALL
    core.set_available(4, False, cluster.now, no_kube_proxy=True)
    assert not core.kube_proxy.waiting, "a running speaker never waits"


def test_the_wait_for_kube_proxy_ends():
    cluster = started()
    core = reboot(cluster)
    core.set_wait(cluster.now, held=False, expired=True)
    cluster.run(1)
    assert (core.kube_proxy.waiting, core.complete) == (False, True)


def test_a_node_that_waits_for_the_pod_network_is_in_no_group():
    cluster = started()
    cluster.power_off("n1")
    cluster.start("n1")
    core = cluster["n1"].core
    core.set_wait(cluster.now, held=True, expired=False)
    cluster.run(20)
    assert (core.complete, "n1" in members(cluster, on="n2")) == (False, False)
    core.set_wait(cluster.now, held=False, expired=False)
    cluster.run(1)
    assert sorted(cluster.path(VIP, "n1")) == ALL


def test_a_cluster_without_kube_proxy_does_not_wait():
    assert reboot(started(), elsewhere=()).complete


def test_a_node_that_lacks_only_one_ip_version_does_not_wait():
    assert reboot(started(), missing=[6]).complete


def test_an_ip_version_without_services_is_not_waited_for():
    cluster = Cluster(4)
    cluster.set_service("web", VIP, on=ALL)
    cluster.start_all()
    core = reboot(cluster)
    assert core.kube_proxy.waiting
    core.set_available(4, True, cluster.now)
    cluster.run(0.5)
    assert (core.complete, core.kube_proxy.waiting) == (True, False)


def test_a_node_that_does_not_know_of_its_pod_yet_lets_no_packet_skip_a_member():
    unaware = 0
    for late in ALL:
        cluster = Cluster(8)
        others = [each for each in ALL if each != late]
        cluster.set_service("web", VIP, on=others, policy="Local")
        cluster.start_all()
        decider = cluster[late].decider
        cluster[late].decider = Deaf()
        cluster.set_service("web", VIP, on=ALL, policy="Local")
        cluster[late].decider = decider
        cluster.run(1)
        assert late in members(cluster, on=others[0])
        unaware += late not in members(cluster, on=late)
        assert all(set(cluster.path(VIP, start)[:5]) >= set(ALL) for start in ALL)
    assert unaware


class Deaf:
    def set_service(self, _):
        pass

    set_slice = set_service


def test_at_rest_all_neighbours_are_probed_in_one_wakeup():
    cluster = Cluster(4)
    times = []
    for name in ALL:
        cluster.start(name)
        cluster.run(1.3)
    cluster.run(STEADY_S)

    def note_probe(sender, probe):
        if sender == "n1":
            times.append((cluster.now, probe.address))
        return False

    cluster.lost = note_probe
    cluster.run(3 * STEADY_S)
    assert (len({at for at, _ in times}), len(set(times))) == (3, 3 * 6)
