"""Spreading from Services and verdicts to the entries of the rules, in the simulated cluster."""

import random
from collections import Counter
from ipaddress import ip_address

import pytest
from msgspec.structs import replace

from announcer.relay.messages import (
    BUCKETS,
    BucketMap,
    NeighbourNumber,
    OtherPort,
    PortsListed,
    ServicePort,
    SpreadAddress,
)
from cluster.limits import MAX_PORTS
from speaker.decide.views import EXCLUDE_LABEL, MAINTENANCE_LABEL
from speaker.relay.diagnostics import status
from speaker.relay.planning import planner, spreading
from tests.property.relay_histories import SEED
from tests.unit.speaker.builders import our_meta, view
from tests.unit.speaker.relay.common import entry, targets
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, LEFT, Cluster, endpoint, node_object

VIP = ip_address("198.18.1.1")


def pods(*nodes):
    return [endpoint(node, f"198.19.65.{number}") for number, node in enumerate(nodes)]


def started(count, **options):
    cluster = Cluster(count, **options)

    def every_named_map_is_there():
        for machine in cluster.machines.values():
            named = {each.number for each in machine.kernel.of(SpreadAddress)} - {0}
            assert named <= {each.number for each in machine.kernel.of(BucketMap)}

    cluster.after_commit = every_named_map_is_there
    return cluster.start_all()


def test_all_nodes_agree_and_a_death_or_a_maintenance_moves_only_that_nodes_buckets():
    cluster = started(5)
    cluster.set_service("a", VIP, on=pods("n1", "n2", *["n3"] * 2, *["n4"] * 4), policy="Local", spread=True)
    cluster.run(1)
    before = targets(cluster["n1"])
    assert all(targets(each) == before for each in cluster.running())
    shares = {"n1": 1 / 8, "n2": 1 / 8, "n3": 1 / 4, "n4": 1 / 2}
    assert status.of_address(cluster["n5"].core, VIP).shares == {"eth0": shares}
    assert {node: count / BUCKETS for node, count in Counter(before).items()} == pytest.approx(
        shares, rel=0.12
    )
    assert [entry(each).without_endpoint for each in cluster.running()] == [False] * 4 + [True]

    cluster.power_off("n3")
    cluster.set_node("n2", {MAINTENANCE_LABEL: "true"})
    cluster.run(0.01)
    for machine in cluster.running():
        after = targets(machine)
        assert set(after) == {"n1", "n4"}
        assert {old for old, new in zip(before, after, strict=True) if old != new} == {"n2", "n3"}
    cluster.start("n3")
    cluster.set_node("n2")
    cluster.run(3)
    assert all(targets(each) == before for each in cluster.running())


@pytest.mark.parametrize("policy", ["Cluster", "Local"])
@pytest.mark.parametrize("state", [LEFT, DEAD], ids=["exit", "crash"])
def test_no_bucket_moves_while_the_speakers_restart_in_turn(policy, state):
    cluster = started(3)
    cluster.set_service("a", VIP, on=cluster.machines, policy=policy, spread=True)
    cluster.run(1)
    before = targets(cluster["n1"])

    def nothing_has_moved():
        assert all(targets(each) == before for each in cluster.machines.values())

    cluster.after_commit = nothing_has_moved
    for name in cluster.machines:
        cluster.stop(name, state)
        cluster.run(3)
        # A real speaker joins the ring before it decides anything.
        cluster.report(name, ALIVE)
        cluster.start(name)
        cluster.run(1)
        assert cluster[name].core.complete


def spread_over_three():
    cluster = started(3)
    cluster.set_service("a", VIP, on=cluster.machines, spread=True)
    cluster.run(1)
    return cluster


def test_a_starting_speaker_gives_a_share_to_a_node_whose_speaker_is_away():
    cluster = spread_over_three()
    cluster.stop("n1")
    cluster.stop("n3")
    cluster.start("n1")
    cluster.run(2)
    assert set(targets(cluster["n1"])) == {"n1", "n2", "n3"}


def test_a_node_that_dies_while_its_speaker_is_away_loses_its_share():
    cluster = spread_over_three()
    cluster.stop("n3")
    cluster.run(1)
    cluster["n3"].powered = False
    cluster.run(1)
    assert set(targets(cluster["n1"])) == {"n1", "n2"}


@pytest.mark.parametrize("why", ["cordoned", "excluded", "maintenance"])
def test_a_node_that_is_out_of_service_has_no_share_without_its_speaker(why):
    cluster = spread_over_three()
    labels = {"excluded": {EXCLUDE_LABEL: ""}, "maintenance": {MAINTENANCE_LABEL: "true"}}.get(why)
    node = node_object("n3", labels)
    cluster["n1"].decider.set_node(replace(node, spec=replace(node.spec, unschedulable=why == "cordoned")))
    cluster.stop("n3")
    cluster.run(1)
    assert set(targets(cluster["n1"])) == {"n1", "n2"}


def test_a_node_has_no_share_while_its_speaker_last_said_that_it_is_not_eligible():
    cluster = spread_over_three()
    cluster.stop("n3")
    cluster.run(1)
    for state, eligible, shared in ((ALIVE, False, False), (LEFT, True, False), (ALIVE, True, True)):
        member = view("n3", "", state, meta=our_meta(eligible=eligible))
        cluster["n1"].core.member_changed(member, cluster.now)
        cluster.run(1)
        assert ("n3" in targets(cluster["n1"])) == shared


def test_a_neighbour_that_is_not_proven_gets_no_bucket():
    cluster = Cluster(3, simulated=["n1"])
    cluster["n3"].foreign = False
    cluster.set_service("a", VIP, on=["n3"], spread=True)
    cluster.start_all()
    assert set(targets(cluster["n1"])) == {"n1", "n2"}


def test_addresses_share_a_map_and_one_beyond_the_limit_waits_for_its_turn(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 2)
    cluster = started(4, simulated=["n1"])
    machine = cluster["n1"]

    def move_pods(*changes):
        for number, nodes in changes:
            cluster.set_service(f"s{number}", VIP + number, on=nodes, policy="Local", spread=bool(nodes))
            cluster.run(0.1)

    def map_numbers():
        return [entry(machine, VIP + number).number for number in range(4)]

    move_pods((0, ["n2"]), (1, ["n2"]), (2, ["n3"]), (3, ["n4"]))
    assert map_numbers() == [1, 1, 2, 0]
    waiting = status.of_address(machine.core, VIP + 3)
    assert not waiting.shares
    assert "maps" in waiting.not_spread
    assert entry(machine, VIP + 3).without_endpoint
    move_pods((2, ["n2", "n3"]))
    assert map_numbers() == [1, 1, 2, 0], "a change of Pods keeps the place"
    assert set(targets(machine, VIP + 2)) == {"n2", "n3"}
    move_pods((2, []))
    assert map_numbers() == [1, 1, 0, 2], "a map that only lingers gives way"
    assert set(targets(machine, VIP + 3)) == {"n4"}


def test_at_the_limit_a_service_that_shared_a_map_keeps_it_until_another_is_free(monkeypatch):
    monkeypatch.setattr(spreading, "MAX_MAPS", 1)
    cluster = started(3, simulated=["n1"])
    machine = cluster["n1"]
    for name, address, nodes in (("a", VIP, ["n2"]), ("b", VIP + 1, ["n2"]), ("a", VIP, ["n2", "n3"])):
        cluster.set_service(name, address, on=nodes, policy="Local", spread=True)
        cluster.run(0.1)
    assert set(targets(machine)) == {"n2"}
    assert "earlier shares" in status.of_address(machine.core, VIP).not_spread
    cluster.remove_service("b")
    cluster.run(0.1)
    assert set(targets(machine)) == {"n2", "n3"}


def test_other_services_do_not_wait_for_maps(monkeypatch):
    monkeypatch.setattr(planner, "START_SLICES", 3)
    cluster = Cluster(3, simulated=["n1"])
    machine = cluster["n1"]
    commits = []
    cluster.after_commit = lambda: commits.append(
        (len(machine.kernel.served), sum(each.awaiting_map for each in machine.kernel.of(SpreadAddress)))
    )
    for number in range(1, 9):
        cluster.set_service(
            f"s{number}", VIP + number, on=pods("n2", *["n3"] * number), policy="Local", spread=True
        )
    cluster.set_service("plain", VIP, on=["n2"])
    cluster.start_all()
    assert commits[0] in {(9, 6), (9, 7)}
    assert commits[-1] == (9, 0)
    commits.clear()
    cluster.set_service("other", VIP + 20, on=["n2"])
    for number in range(9, 13):
        cluster.set_service(
            f"s{number}", VIP + number, on=pods("n2", *["n3"] * number), policy="Local", spread=True
        )
    cluster.run(0.1)
    assert (commits[0], commits[-1]) == ((14, 4), (14, 0))


def test_after_any_history_each_address_has_its_own_map_or_the_limit_is_reached(monkeypatch):
    print(f"VIPRING_SEED={SEED}")
    monkeypatch.setattr(spreading, "MAX_MAPS", 3)
    rng = random.Random(SEED)
    cluster = started(4, simulated=["n1"])
    placed = {}
    machine = cluster["n1"]
    for _ in range(80):
        for number in rng.sample(range(5), rng.randint(1, 3)):
            nodes = rng.sample(["n2", "n3", "n4"], rng.randint(1, 2))
            wanted = rng.random() < 0.8
            if number in placed and rng.random() < 0.2:
                cluster.remove_service(f"s{number}")
                del placed[number]
            else:
                cluster.set_service(f"s{number}", VIP + number, on=nodes, policy="Local", spread=wanted)
                placed[number] = set(nodes) if wanted else None
            for _ in range(rng.randint(0, 3)):
                cluster._turn(machine)
        cluster.run(0.01)
        used = {each.number for each in machine.kernel.of(SpreadAddress)} - {0}
        assert used == {each.number for each in machine.kernel.of(BucketMap)}
        for number, nodes in placed.items():
            if machine.core.lacks_map(VIP + number):
                assert len(used) == 3
            elif nodes:
                assert set(targets(machine, VIP + number)) == nodes


def test_without_the_annotation_open_connections_are_searched_for_a_while_and_then_nothing_is_left():
    cluster = started(2, simulated=["n1"])
    machine = cluster["n1"]
    cluster.set_service("a", VIP, on=["n1"])
    cluster.run(1)
    plain = dict(machine.kernel.entries)
    for spread in (True, False):
        cluster.set_service("a", VIP, on=["n1"], spread=spread)
        cluster.run(spreading.LINGER_S - 20)
        assert entry(machine).lingering != spread
        assert bool(machine.core.shares(VIP)) == spread
        assert set(targets(machine)) == {"n1", "n2"}
    cluster.run(40)
    assert machine.kernel.entries == plain


def test_any_port_may_be_open_if_a_service_has_more_than_a_speaker_holds():
    cluster = started(2, simulated=["n1"])
    for count, listed in ((MAX_PORTS, True), (MAX_PORTS + 50, False)):
        cluster.set_service("a", VIP, on=["n1"], spread=True, ports=[(1 + n, "UDP") for n in range(count)])
        cluster.run(1)
        assert bool(cluster["n1"].kernel.of(PortsListed)) == listed


def test_a_node_without_its_segment_keeps_no_port_out_of_spreading():
    cluster = started(2, simulated=["n1"])
    machine = cluster["n1"]
    cluster.set_service("a", VIP, on=["n1"], spread=True, ports=[(80, "TCP")])
    cluster.set_service("b", VIP, on=["n1"], ports=[(53, "UDP")])
    cluster.run(1)
    assert machine.kernel.of(OtherPort)
    machine.core.set_segments([], cluster.now)
    cluster.run(1)
    cluster.set_service("b", VIP, on=["n1"], spread=True, ports=[(53, "UDP")])
    cluster.run(1)
    machine.core.set_segments(machine.segments, cluster.now)
    cluster.run(5)
    assert not machine.kernel.of(OtherPort)


def test_the_ports_of_a_service_that_only_shares_the_address_are_left_alone():
    cluster = started(2, simulated=["n1"])
    cluster.set_service("a", VIP, on=["n1"], spread=True, ports=[(80, "TCP")])
    cluster.set_service("b", VIP, on=["n1"], ports=[(53, "UDP"), (9, "SCTP")])
    cluster.run(1)
    assert cluster["n1"].kernel.of(OtherPort) == [OtherPort(VIP.packed, 17, 53)]
    assert sorted(each[1:3] for each in cluster["n1"].kernel.of(ServicePort)) == [(6, 80), (17, 53)]
    cluster.remove_service("b")
    cluster.run(1)
    assert not cluster["n1"].kernel.of(OtherPort)
    assert cluster["n1"].kernel.of(ServicePort) == [ServicePort(VIP.packed, 6, 80)]
    assert cluster["n1"].kernel.of(PortsListed) == [PortsListed(VIP.packed)]
    cluster.remove_service("a")
    cluster.run(1)
    assert not cluster["n1"].kernel.of(ServicePort) + cluster["n1"].kernel.of(PortsListed)
    assert not any(map(cluster["n1"].kernel.of, (SpreadAddress, BucketMap, NeighbourNumber)))
