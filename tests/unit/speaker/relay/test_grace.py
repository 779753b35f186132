"""A silent node's open flows are spared for a grace period, and each node knows the way back to a search's start."""

import pytest

from announcer.relay import table
from announcer.relay.messages import NODE_NUMBERS, BucketMap, InGrace, Origin, OwnNumber, Rejected
from announcer.relay.probes import Kind
from announcer.relay.shell import CHECK_S
from speaker.relay.planning.origins import Origins, node_numbers
from speaker.relay.probing.nodestate import RETURN_S
from speaker.relay.probing.targets import SILENT_S
from tests.unit.speaker.relay.common import GRACE_S, ROUTED, VIP, members, started
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, Cluster, addresses_of, pod_ip


def silenced(place, *, count=4, address=VIP, spread=False):
    """The cluster, the kernel of a survivor, and the node that had this place in the order and is silent now."""
    cluster = Cluster(count)
    cluster.set_service("web", address, on=cluster.machines, spread=spread)
    cluster.start_all()
    group = members(cluster, address)
    victim = [*group, *cluster.machines.keys() - set(group)][place]
    cluster.power_off(victim)
    cluster.run(0)
    return cluster, cluster[group[2]].kernel, victim


def test_new_flows_are_steered_away_at_once_and_open_ones_end_after_the_grace_period():
    cluster, kernel, victim = silenced(1)
    pod = pod_ip(victim)
    cluster.run(GRACE_S - 0.1)
    assert (kernel.dropped, kernel.keys(InGrace)) == ({(VIP, pod)}, {VIP.packed})
    assert (kernel.deleted_flows, kernel.of(Rejected)) == ([(pod, False)], [])
    cluster.run(0.2)
    assert (kernel.of(InGrace), kernel.of(Rejected)) == ([], [Rejected(VIP.packed, pod.packed)])
    cluster.run(60)
    assert kernel.deleted_flows == [(pod, False), (pod, True)]
    cluster.set_service("web", VIP, on=cluster.machines.keys() - {victim})
    cluster.run(10)
    assert not kernel.of(Rejected)


def test_closed_entries_are_deleted_once_after_the_grace_period_of_an_owner_without_pods():
    cluster = Cluster(4)
    cluster.set_service("web", VIP, on=cluster.machines)
    cluster.start_all()
    owner, survivor, *_ = members(cluster, VIP)
    cluster.set_service("web", VIP, on=[survivor])
    cluster.power_off(owner)
    cluster.run(GRACE_S - 0.1)
    assert cluster[survivor].kernel.deletions_of_closed == 0
    cluster.run(60)
    assert cluster[survivor].kernel.deletions_of_closed == 1


def test_a_node_that_returns_in_time_loses_no_open_flow_and_is_awaited_until_all_can_know():
    cluster, kernel, victim = silenced(1)
    cluster.run(0.6)
    cluster[victim].powered = True
    cluster[victim].foreign = True
    cluster.report(victim, ALIVE)
    cluster.run(0.1)
    assert (kernel.avoided, kernel.keys(InGrace)) == (set(), {VIP.packed})
    cluster.run(RETURN_S + SILENT_S)
    assert (kernel.deleted_flows, kernel.of(InGrace)) == ([(pod_ip(victim), False)], [])
    assert not kernel.deletions_of_closed


@pytest.mark.parametrize(
    ("place", "options", "waits"),
    [
        (0, {}, True),
        (0, {"spread": True}, True),
        (3, {}, True),
        (4, {"count": 5}, False),
        (4, {"count": 5, "spread": True}, True),
        (0, {"address": ROUTED}, True),
    ],
    ids=["owner", "spreading owner", "member", "no member", "has a share", "BGP"],
)
def test_unknown_connections_wait_only_for_a_node_that_may_have_them(place, options, waits):
    cluster, kernel, _ = silenced(place, **options)
    for _ in range(2):
        assert bool(kernel.of(InGrace)) == waits
        cluster.set_service(
            "web", options.get("address", VIP), on=cluster.machines, spread="spread" in options
        )
        cluster.run(1)


def test_a_stall_does_not_end_the_grace_period_of_a_node_that_has_returned_meanwhile():
    cluster, kernel, victim = silenced(1)
    cluster.run(1.1)
    for machine in cluster.running():
        machine.stalled_until = cluster.now + 2 * GRACE_S
    cluster[victim].powered = True
    cluster.run(2 * GRACE_S + 4 * SILENT_S)
    assert kernel.deleted_flows == [(pod_ip(victim), False)]


def test_a_speaker_that_starts_in_the_grace_period_resets_nothing_before_its_end():
    cluster, kernel, _ = silenced(1)
    cluster.start(next(name for name, each in cluster.machines.items() if each.kernel is kernel))
    cluster.run(GRACE_S)
    assert (len(kernel.avoided), kernel.of(Rejected)) == (1, [])


def test_the_rules_end_a_grace_period_only_if_the_process_misses_a_check():
    assert CHECK_S + 2 < table.TIMEOUTS_S["just_renewed"] < table.RENEW_S


def test_maps_wait_for_the_verdict_on_a_node_that_the_ring_has_lost():
    cluster = Cluster(4, simulated=["n1"])
    cluster.set_service("web", VIP, on=cluster.machines, spread=True)
    cluster.start_all()
    kernel = cluster["n1"].kernel
    cluster["n2"].powered = False
    before = kernel.of(BucketMap)
    cluster.report("n2", DEAD)
    cluster.run(0.05)
    assert (kernel.of(BucketMap), kernel.avoided) == (before, set())
    cluster.run(0.1)
    assert kernel.avoided
    assert kernel.of(BucketMap) != before


def test_the_firewall_is_tested_with_a_services_address_of_the_same_link():
    cluster = Cluster(2)
    tested = set()
    cluster.set_service("far", ROUTED)
    cluster.set_service("near", VIP + 1, VIP)

    def note_probe(_, probe):
        if probe.kind is Kind.PROOF:
            tested.add((len(probe.address), probe.service))
        return False

    cluster.lost = note_probe
    cluster.start_all()
    assert tested == {(4, VIP.packed), (16, None)}


def test_each_node_knows_the_numbers_of_its_proven_neighbours():
    cluster = started()
    cluster.power_off("n4")
    cluster.run(0)
    numbers = node_numbers(cluster.machines)
    assert cluster["n1"].core.first_commands()[0] == OwnNumber(numbers["n1"])
    expected = {Origin(numbers[node], each.ip.packed) for node in ("n2", "n3") for each in addresses_of(node)}
    assert set(cluster["n1"].kernel.of(Origin)) == expected


def test_numbers_differ_and_are_those_of_every_release():
    assert node_numbers(["n1", "n2"]) == {"n1": 11235, "n2": 27192}
    names = [f"worker-{number}.example" for number in range(5000)]
    numbers = node_numbers(names)
    assert len(set(numbers.values()) & set(NODE_NUMBERS)) == len(names)
    moved = next(name for name in names if numbers[name] != node_numbers([name])[name])
    assert Origins(moved).set_names(names) == [OwnNumber(numbers[moved])]
