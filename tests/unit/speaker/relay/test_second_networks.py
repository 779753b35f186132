"""Clients on an interface where no Node lists an address, in a simulated cluster."""

from ipaddress import ip_address, ip_interface

import pytest

from announcer.relay.messages import Segment
from announcer.relay.probes import Kind
from announcer.relay.segments import LocalSegment
from speaker.relay.diagnostics.gaps import Gaps
from speaker.relay.diagnostics.status import of_address
from speaker.relay.probing import pathproofs
from speaker.relay.probing.nodeprobes import STEADY_S
from speaker.relay.topology import Link
from speaker.relaystatus import Gap, UnprotectedStatus
from tests.resources import config, l2, peer, pool
from tests.unit.speaker.relay.common import ALL, ROUTED, commits, to
from tests.unit.speaker.relay.common import VIP as ON_ETH0
from tests.unit.speaker.relay.simulated import ETH0, POOLS, Cluster

VLAN = 7
DOCKER = 8
VIP = ip_address("198.19.100.200")
PUBLIC = pool(name="public", addresses="198.19.100.200/29, 198.19.101.200/29")


def cluster_with(address=VIP, *, addressed=False, advertised="", lost=None, router="198.18.0.100"):
    """Each node has the interfaces eth0, vlan, and a bridge of containers with a subnet of its own."""
    cluster = Cluster(4)
    advertisement = l2(f"ipAddressPools: [public]{advertised}", name="public")
    cluster.config = config(
        *POOLS, PUBLIC, advertisement, peer(base=f"myASN: 64512, peerASN: 64500, peerAddress: {router}")
    )
    for number, machine in enumerate(cluster.machines.values(), 1):
        machine.interfaces = {ETH0: "eth0", VLAN: "vlan", DOCKER: "br-compose"}
        machine.segments.append(LocalSegment(DOCKER, "br-compose", ip_interface("198.19.250.1/24")))
        if addressed:
            machine.segments.append(LocalSegment(VLAN, "vlan", ip_interface(f"198.19.100.{number}/24")))
    cluster.lost = lost or cluster.lost
    cluster.set_service("web", address, on=cluster.machines)
    return cluster.start_all()


def relaying(cluster, address=VIP):
    """The nodes that relay from the VLAN. Each must use the neighbour that it has on eth0."""
    hops = {name: each.kernel.via(address, VLAN) for name, each in cluster.machines.items()}
    assert all(via in {None, cluster[name].kernel.via(address)} for name, via in hops.items())
    return [name for name, via in hops.items() if via is not None]


def interfaces(cluster):
    return {each.interface for each in cluster["n1"].kernel.of(Segment)}


def gaps(cluster):
    return [*Gaps(cluster["n1"].core, [4]).of_owned(VIP, ["vlan"], "n2")]


def filtered_by(*nodes):
    return lambda sender, probe: probe.kind is Kind.PATH and to(*nodes)(sender, probe)


@pytest.mark.parametrize("addressed", [False, True])
def test_packets_go_by_way_of_the_nodes_segment(addressed):
    cluster = cluster_with(addressed=addressed)
    assert relaying(cluster) == ALL
    assert interfaces(cluster) == {ETH0, VLAN}
    assert gaps(cluster) == []
    status = of_address(cluster["n1"].core, VIP, only_on={"vlan"})
    assert (set(status.groups["vlan"]), status.by_way_of) == (set(ALL), {"vlan": "eth0"})


def test_an_address_of_the_nodes_subnet_uses_no_second_network():
    cluster = cluster_with(ON_ETH0, addressed=True)
    assert interfaces(cluster) == {ETH0}
    assert not cluster.probes[Kind.PATH]


def test_a_spare_port_is_relayed_unless_it_drops_the_traffic():
    cluster = cluster_with(ON_ETH0)
    assert relaying(cluster, ON_ETH0) == ALL
    first = cluster["n1"]
    first.core.set_segments(first.segments, cluster.now, first.interfaces, [Link(VLAN, 4)])
    cluster.run(1)
    assert relaying(cluster, ON_ETH0) == ALL[1:]


@pytest.mark.parametrize("advertised", ["", ", interfaces: [eth0]"])
def test_a_second_interface_in_the_nodes_subnet_has_the_same_neighbours(advertised):
    cluster = cluster_with(advertised=advertised)
    cluster.set_service("inside", ON_ETH0, on=ALL)
    for each in cluster.machines.values():
        own = each.segments[0].address
        twin = LocalSegment(VLAN, "vlan", ip_interface((own.ip + 100, own.network.prefixlen)))
        each.core.set_segments([twin, *each.segments], cluster.now, each.interfaces)
    cluster.run(1)
    assert relaying(cluster, ON_ETH0) == relaying(cluster) == ALL
    assert gaps(cluster) == []


def test_an_interface_with_another_subnet_counts_only_if_it_is_named():
    outside = ip_address("198.19.101.200")
    assert relaying(cluster_with(outside, addressed=True), outside) == []
    assert relaying(cluster_with(outside, addressed=True, advertised=", interfaces: [vlan]"), outside) == ALL


def test_an_advertisement_can_leave_it_out():
    assert interfaces(cluster_with(advertised=", interfaces: [eth0]")) == {ETH0}


def test_a_routed_address_arrives_where_the_router_is():
    assert relaying(cluster_with(ROUTED, addressed=True), ROUTED) == []
    assert relaying(cluster_with(ROUTED, addressed=True, router="198.19.100.99"), ROUTED) == ALL
    cluster = cluster_with(ROUTED, addressed=True, router="198.19.100.99", lost=filtered_by("n3"))
    assert [each.reason for each in Gaps(cluster["n1"].core, [4]).of_routes([4])] == [Gap.PATH_FILTERED]


def test_the_last_service_and_a_lost_interface_take_their_entries_along():
    cluster = cluster_with()
    cluster["n2"].core.set_segments(cluster["n2"].segments, cluster.now, {ETH0: "eth0"})
    cluster.run(1)
    assert relaying(cluster) == ["n1", "n3", "n4"]
    cluster.remove_service("web")
    cluster.run(1)
    assert (relaying(cluster), interfaces(cluster)) == ([], {ETH0})
    cluster.set_service("web", VIP, on=ALL)
    cluster.run(0.1)
    assert relaying(cluster) == ["n1", "n3", "n4"]


def test_one_filtering_neighbour_stops_it_until_that_is_mended():
    cluster = cluster_with(lost=filtered_by("n3"))
    assert relaying(cluster) == ["n3"]
    assert gaps(cluster) == [UnprotectedStatus(Gap.PATH_FILTERED, 4, "vlan", ("n3",), by_way_of="eth0")]
    assert cluster["n1"].kernel.via(VIP) is not None, "the nodes' own segment is not affected"
    before = cluster.probes[Kind.PATH]
    cluster.run(STEADY_S)
    assert cluster.probes[Kind.PATH] - before == 12, "a failed proof is repeated only with the usual one"
    cluster.lost = lambda *_: False
    cluster.run(STEADY_S)
    assert (relaying(cluster), gaps(cluster)) == (ALL, [])
    cluster.lost = filtered_by("n2")
    cluster.run(STEADY_S + 1)
    assert relaying(cluster) == ["n2"]


def test_nothing_is_relayed_before_a_proof_is_answered():
    cluster = cluster_with(ON_ETH0, lost=filtered_by(*ALL))
    cluster.after_commit = lambda: relaying(cluster) == [] or pytest.fail("relayed without a proof")
    before = commits(cluster)
    cluster.set_service("public", VIP, on=ALL)
    cluster.run(3)
    assert commits(cluster) > before


def test_a_few_lost_proofs_change_nothing():
    cluster = cluster_with()
    losses = iter([True] * (pathproofs.MISSES - 1))

    def lose_the_first_proofs(sender, probe):
        if sender == "n1" and filtered_by("n2")(sender, probe):
            return next(losses, False)
        return False

    cluster.lost = lose_the_first_proofs
    before = commits(cluster)
    cluster.run(2 * STEADY_S)
    assert next(losses, None) is None
    assert commits(cluster) == before


def test_a_node_with_a_strict_filter_of_its_own_begins_no_search():
    cluster = cluster_with()
    cluster["n1"].core.set_strict(frozenset({"vlan"}), cluster.now)
    cluster.run(1)
    assert relaying(cluster) == ALL
    cluster["n1"].core.set_strict(frozenset({"eth0"}), cluster.now)
    cluster.run(1)
    assert relaying(cluster) == ALL[1:]
    assert gaps(cluster) == [UnprotectedStatus(Gap.PATH_FILTERED, 4, "vlan", ("n1",), by_way_of="eth0")]


def test_a_restart_leaves_no_gap():
    cluster = cluster_with()
    cluster.after_commit = lambda: relaying(cluster) == ALL or pytest.fail("a commit lacks the VLAN")
    before = commits(cluster)
    cluster.stop("n1")
    cluster.start("n1")
    cluster.run(3)
    assert commits(cluster) > before


def test_a_dead_node_is_skipped():
    cluster = cluster_with()
    cluster.power_off("n2")
    cluster.run(0.2)
    assert relaying(cluster) == ["n1", "n3", "n4"]
    assert "n2" not in of_address(cluster["n1"].core, VIP).groups["vlan"]


@pytest.mark.parametrize(("addressed", "source"), [(True, "198.19.100.1"), (False, "198.19.100.202")])
def test_the_proof_s_source_is_local_to_no_neighbour(addressed, source):
    cluster = cluster_with(addressed=addressed)
    sources = set()
    cluster.set_service("next", VIP + 1, on=ALL)
    cluster.run(1)

    def note_source(sender, probe):
        if sender == "n1" and probe.source:
            sources.add(probe.source)
        return False

    cluster.lost = note_source
    cluster.run(STEADY_S)
    assert sources == {ip_address(source).packed}
