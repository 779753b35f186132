"""New connections avoid the Pods of a dead node that has no speaker, and no open connection is ended."""

import pytest

from announcer.relay.messages import InGrace, Rejected
from announcer.relay.probes import Kind
from speaker.relay.diagnostics.status import of_neighbours
from speaker.relay.probing.nodeprobes import BURST, HOST_S, STEADY_S
from speaker.relay.probing.nodestate import BOOT_S, REBOOT_S
from tests.unit.speaker.relay.common import GRACE_S, VIP, to
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Cluster, Machine, addresses_of, pod_ip

POD = pod_ip("n2")


def with_one_speaker(count=2, *, on=None, protocol="TCP", **options):
    cluster = Cluster(count, simulated=["n1"], **options)
    cluster.members = {}
    for machine in cluster.machines.values():
        machine.foreign = False
        machine.has_pods = False
    cluster.set_service("web", VIP, on=on or cluster.machines, ports=[(80, protocol)])
    cluster.start("n1")
    cluster["n1"].core.set_speakers(["n1"], cluster.now)
    cluster.run(3)
    return cluster, cluster["n1"].kernel


@pytest.mark.parametrize("behind_a_router", [False, True])
@pytest.mark.parametrize(("protocol", "dropped"), [("TCP", {(VIP, POD)}), ("UDP", set())])
def test_its_pods_are_avoided_from_its_death_until_it_has_booted(protocol, dropped, behind_a_router):
    cluster, kernel = with_one_speaker(protocol=protocol)
    if behind_a_router:
        cluster["n1"].core.set_segments([], cluster.now)
    cluster.run(60)
    assert all(each.watched for each in of_neighbours(cluster["n1"].core))
    cluster["n2"].powered = False
    cluster.run(HOST_S + 1)
    assert (kernel.avoided, kernel.dropped, kernel.of(InGrace)) == ({POD}, dropped, [])
    cluster.run(GRACE_S + REBOOT_S)
    assert (kernel.deleted_flows, kernel.of(Rejected), kernel.client_probes) == ([(POD, False)], [], [])
    cluster["n2"].powered = True
    cluster.run(STEADY_S)
    assert (kernel.avoided, kernel.dropped) == ({POD}, dropped)
    cluster.run(BOOT_S)
    assert not kernel.avoided


def test_after_a_short_outage_its_pods_are_used_again_at_once():
    cluster, kernel = with_one_speaker()
    cluster["n2"].powered = False
    cluster.run(REBOOT_S / 2)
    assert kernel.avoided == {POD}
    cluster["n2"].powered = True
    cluster.run(2)
    assert not kernel.avoided


def test_a_link_that_flaps_during_its_boot_leaves_it_avoided():
    cluster, kernel = with_one_speaker()
    for powered, seconds in ((False, 30), (True, 10), (False, 2.5), (True, 5)):
        cluster["n2"].powered = powered
        cluster.run(seconds)
    assert kernel.avoided == {POD}


def test_its_replacement_with_another_address_leaves_the_old_pods_avoided():
    cluster, kernel = with_one_speaker()
    cluster["n2"].powered = False
    cluster.run(30)
    cluster.remove_node("n2")
    cluster.run(16)
    cluster.machines["n2"] = Machine("n9")
    cluster["n2"].has_pods = False
    cluster.set_node("n2", addresses=[each.ip for each in addresses_of("n9")])
    cluster["n1"].core.set_speakers(["n1"], cluster.now)
    cluster.run(BOOT_S / 2)
    assert kernel.avoided == {POD}


def test_an_outage_of_the_speakers_own_network_is_no_reboot_of_the_others():
    cluster, kernel = with_one_speaker(4)
    cluster["n1"].core.set_speakers(["n1", "n3", "n4"], cluster.now)
    for name in ("n3", "n4"):
        cluster.report(name, ALIVE)
    cluster.lost = to("n2", "n3", "n4")
    for name in ("n3", "n4"):
        cluster.report(name, DEAD)
    cluster.run(2 * REBOOT_S)
    cluster.lost = to("n2")
    for name in ("n3", "n4"):
        cluster.report(name, ALIVE)
    cluster.run(1)
    cluster.lost = to()
    cluster.run(STEADY_S)
    assert not kernel.avoided


def test_lost_pings_change_no_rule_while_its_pod_answers():
    cluster, kernel = with_one_speaker()
    cluster.lost = lambda sender, probe: not probe.endpoint and to("n2")(sender, probe)
    before = kernel.commits
    cluster.run(60)
    cluster.lost = to()
    cluster.run(2 * BOOT_S)
    assert kernel.commits == before


def test_it_is_pinged_more_often_only_while_it_has_an_endpoint():
    cluster, _ = with_one_speaker(on=["n1"])
    cluster.run(60)
    for on, interval_s in ((["n1", "n2"], HOST_S), (["n1"], STEADY_S)):
        cluster.set_service("web", VIP, on=on)
        cluster.run(HOST_S)
        cluster.probes.clear()
        cluster.run(100)
        # It has two addresses, and each proof comes with a ping.
        assert 200 / interval_s <= cluster.probes[Kind.ECHO] <= 200 / interval_s + cluster.probes[Kind.PROOF]
        assert not cluster.probes["SYN"]


def test_the_rate_of_pings_is_bounded():
    cluster, _ = with_one_speaker(101)
    cluster["n1"].core.set_segments([], cluster.now)
    cluster.run(5)
    cluster.probes.clear()
    cluster.run(20)
    assert 10 * BURST < cluster.probes.total() <= 20 * BURST


def test_without_a_ring_it_is_not_watched():
    cluster, kernel = with_one_speaker(ring=False)
    cluster["n2"].powered = False
    cluster.run(5)
    assert (kernel.avoided, cluster["n1"].core.watches("n2")) == (set(), False)
