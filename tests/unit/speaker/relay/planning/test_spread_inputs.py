"""The ports of a spread address, and the nodes that may get its connections."""

from socket import IPPROTO_TCP, IPPROTO_UDP
from types import SimpleNamespace

from announcer.relay.messages import OtherPort, PortsListed, ServicePort
from cluster.limits import MAX_PORTS
from speaker.decide.views import MAINTENANCE_LABEL
from speaker.relay.planning.spreadtargets import SpreadTargets
from tests.unit.speaker.builders import our_meta, view
from tests.unit.speaker.relay.common import ALL, VIP
from tests.unit.speaker.relay.planning.planner_bench import Bench
from tests.unit.speaker.relay.simulated import ALIVE, LEFT


def test_only_valid_tcp_and_udp_ports_are_listed():
    bench = Bench()
    bench.set_service("a", VIP, on=ALL, spread=True, ports=[(1, "TCP")] * MAX_PORTS)
    bench.set_service("b", VIP, on=ALL, ports=[(0, "TCP"), (9, "SCTP"), (65535, "UDP"), (65536, "UDP")])
    bench.settle()
    assert {each[1:3] for each in bench.rules.of(ServicePort)} == {(IPPROTO_TCP, 1), (IPPROTO_UDP, 65535)}
    assert bench.rules.of(OtherPort) == {OtherPort(VIP.packed, IPPROTO_UDP, 65535)}
    assert bench.rules.of(PortsListed)
    bench.remove_service("a")
    # The planner may run before the Decider has followed the deletion.
    bench.planner.touch([VIP])
    bench.rules.apply(bench.planner.step(may_commit=True))
    bench.settle()
    assert not bench.rules.of(ServicePort | OtherPort | PortsListed)


def test_the_first_spread_address_leaves_out_a_node_in_maintenance():
    bench = Bench()
    bench.set_node("n2", {MAINTENANCE_LABEL: "true"})
    bench.set_service("web", VIP, on=ALL, spread=True)
    bench.settle()
    assert bench.planner.shares(VIP)["eth0"].keys() == {"n1", "n3", "n4"}


def test_a_node_is_no_target_from_its_speaker_s_refusal_until_it_agrees_or_its_node_is_deleted():
    listed = {"n1", "n2", "n3"}
    targets = SpreadTargets(
        SimpleNamespace(
            node="n1", node_names=lambda: listed, absent_nodes=lambda: frozenset(ALL), eligible_nodes=set
        )
    )
    for node, state, eligible, expected in (
        ("n2", LEFT, True, "n2 n3 n4"),
        ("n2", ALIVE, False, "n3 n4"),
        ("n2", ALIVE, False, "n3 n4"),
        ("n4", ALIVE, False, "n3"),
        ("n2", ALIVE, True, "n2 n3 n4"),
    ):
        before = targets.nodes()
        changed = targets.record_member(view(node, "", state, meta=our_meta(eligible=eligible)))
        assert targets.nodes() == set(expected.split())
        assert changed == (targets.nodes() != before)
