"""Why an address lacks the relay's protection, from the cores of a simulated cluster."""

from ipaddress import ip_address, ip_interface

from announcer.relay.probes import Kind
from announcer.relay.segments import LocalSegment
from speaker.relay.diagnostics.gaps import Gaps
from speaker.relay.diagnostics.status import of_address
from speaker.relaystatus import Gap, UnprotectedStatus
from tests.unit.speaker.relay.common import VIP, started, to
from tests.unit.speaker.relay.simulated import Cluster


def owned(cluster, interface="eth0", successor="n2", versions=(4, 6)):
    return [*Gaps(cluster["n1"].core, versions).of_owned(VIP, [interface], successor)]


def routed(cluster):
    return [*Gaps(cluster["n1"].core, (4, 6)).of_routes([4])]


def filtering(*nodes):
    cluster = Cluster(3)
    cluster.lost = lambda sender, probe: probe.kind is Kind.PROOF and to(*nodes)(sender, probe)
    cluster.set_service("web", VIP, on=cluster.machines)
    return cluster.start_all()


def test_a_healthy_cluster_has_none_even_after_a_death():
    cluster = started(2)
    assert owned(cluster) == routed(cluster) == []
    cluster.power_off("n2")
    cluster.run(30)
    assert owned(cluster) == routed(cluster) == []


def test_only_the_interface_of_the_address_s_subnet_counts():
    assert [*Gaps(started(2)["n1"].core, [4]).of_owned(VIP, ["eth0", "storage"], "n2")] == []


def test_an_interface_without_addresses_has_no_group():
    cluster = started(2)
    assert owned(cluster, "vlan9") == [UnprotectedStatus(Gap.NO_GROUP, 4, "vlan9")]
    assert owned(cluster, "vlan9", versions=[6]) == [], "an unavailable relay says so itself"
    core = cluster["n1"].core
    assert [*of_address(core, VIP).groups] == ["eth0"]
    assert of_address(core, VIP, only_on={"vlan9"}).groups == {}


def test_nodes_that_list_only_a_management_network():
    cluster = Cluster(2)
    for number, (name, machine) in enumerate(cluster.machines.items(), start=1):
        own = ip_interface(f"198.19.200.{number}/24")
        machine.segments.append(LocalSegment(9, "mgmt", own))
        cluster.set_node(name, addresses=[own.ip])
    cluster.set_service("web", VIP, on=cluster.machines)
    cluster.start_all()
    assert owned(cluster) == [UnprotectedStatus(Gap.NO_GROUP, 4, "eth0")]


def test_a_node_that_is_alone_on_its_segment():
    cluster = started(2)
    cluster.set_node("n2", addresses=[ip_address("198.19.200.2")])
    cluster.run(1)
    assert owned(cluster) == [UnprotectedStatus(Gap.NO_NEIGHBOUR, 4, "eth0")]
    assert routed(cluster) == [UnprotectedStatus(Gap.NO_NEIGHBOUR, 4)]


def test_proofs_that_fail_everywhere():
    cluster = filtering("n2", "n3")
    assert owned(cluster) == [UnprotectedStatus(Gap.PROOFS_FAIL, 4, "eth0", ("n2", "n3"))]
    assert routed(cluster) == [UnprotectedStatus(Gap.PROOFS_FAIL, 4, "", ("n2", "n3"))]


def test_one_failing_neighbour_counts_only_as_the_next_owner():
    cluster = filtering("n2")
    assert owned(cluster) == [UnprotectedStatus(Gap.PROOFS_FAIL, 4, "eth0", ("n2",))]
    assert owned(cluster, successor="n3") == routed(cluster) == []


def test_an_address_is_handed_over_only_to_a_verified_neighbour_on_the_given_network():
    machine = filtering("n3")["n1"]
    gaps = Gaps(machine.core, [4])
    own = machine.segments[0].address.ip
    assert gaps.hands_over(VIP, ["n1", "n2"], own)
    assert not gaps.hands_over(VIP, ["n1", "n3"], own)
    assert not gaps.hands_over(VIP, ["n1", "n2"], ip_address("198.19.200.1"))
    assert not Gaps(machine.core, []).hands_over(VIP, ["n1", "n2"], own)


def test_an_address_is_handed_over_to_a_neighbour_within_its_grace_period():
    cluster = started(3)
    cluster.power_off("n2")
    own = cluster["n1"].segments[0].address.ip
    for seconds, possible in ((3, True), (30, False)):
        cluster.run(seconds)
        assert Gaps(cluster["n1"].core, [4]).hands_over(VIP, ["n1", "n2"], own) is possible
