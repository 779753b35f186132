"""Which addresses and nodes the checks of the relay, of spreading and of `doctor --connect` single out."""

import pytest

from speaker.relaystatus import Gap, RelayNeighbourStatus, SpreadStatus, UnprotectedStatus
from tests.unit.vipring.health.changes import (
    MAIL,
    NO_TABLE,
    WEB,
    A,
    B,
    C,
    cluster,
    doctor,
    elected,
    fields_of,
    owned,
    routed,
    service,
    starting,
    status,
)
from vipring.health.checks.datapath import check_connections, wanted_connections
from vipring.health.checks.deadendpoints import exposed_services
from vipring.health.checks.ipmode import check_ip_modes
from vipring.health.checks.protection import check_protection, check_segments
from vipring.health.checks.resets import check_resets_wanted
from vipring.health.checks.spreading import check_spreading, shares_by_address
from vipring.health.inspection import Connection, NodeTrial
from vipring.health.snapshot import PortFacts

HTTP = service(ports=(PortFacts(80, "TCP", 30000),))
N2_DROPS = (
    NodeTrial(node="n1", tries=5),
    NodeTrial(node="n2", tries=5, failures=5),
    NodeTrial(node="n3", tries=5),
)


def connection(address=A, owner="n1", pool="default", **fields):
    return Connection(service=WEB, address=address, port=80, pool=pool, owner=owner, node=owner, **fields)


def spread(nodes, **fields):
    return status(nodes, spread=(SpreadStatus((A,), announced=True, **fields),))


def n3_behind_a_router(address="198.19.200.3"):
    near = RelayNeighbourStatus("n2", "198.18.0.12", "proven", "eth0")
    return status("n1", relay__neighbours=(near, RelayNeighbourStatus("n3", address, "alive")))


def test_only_valid_addresses_that_a_node_announces_are_tested():
    known = cluster(
        HTTP, owned(A, "n1"), owned(B, "n2", announcing=False), elected(C, None), elected("a.test", "n1")
    )
    assert fields_of(wanted_connections(known), "address") == [A]


def test_an_address_that_only_its_owner_serves_gets_no_trials_of_nodes():
    known = cluster(HTTP, owned(A, "n1"), spread("n1", shares={"eth0": {"n1": 1.0, "n2": 0.0}}))
    assert fields_of(wanted_connections(known), "shares", "repeats") == [((), 0)]


def test_without_the_sender_of_an_error_the_owners_firewall_is_suspected():
    sometimes = connection(outcome="unreachable", repeats=3, failures=1, node_outcome="connected")
    found = check_connections(cluster(doctor(connections=(sometimes,))))
    (remedy,) = fields_of(found, "remedy")
    assert "The firewall of n1" in remedy
    assert "route" not in remedy


def test_a_mere_suspicion_of_a_node_does_not_hide_its_failing_node_port():
    suspicious = connection(A, "n2", "other", node_outcome="connected")
    working = connection(B, outcome="connected", shares=N2_DROPS)
    found = check_connections(cluster(doctor(connections=(suspicious, working))))
    assert fields_of(found, "object") == ["node n2 or the way to it", "node n2"]


def test_no_node_is_blamed_for_a_service_that_may_exclude_this_machine():
    known = cluster(doctor(connections=(connection(restricted=True, shares=N2_DROPS),)))
    assert fields_of(check_connections(known), "id") == ["NotChecked"]


@pytest.mark.parametrize(("outcome", "severity"), [("connected", "warning"), ("timeout", "error")])
def test_proxy_mode_is_a_warning_if_the_only_connection_works(outcome, severity):
    tested = doctor(connections=(connection(outcome=outcome),))
    known = cluster(owned(A, "n1"), service(addresses=(A,), proxied=(A,)), tested)
    assert fields_of(check_ip_modes(known), "severity") == [severity]


@pytest.mark.parametrize(("listed", "index"), [((B, A), 1), ((), 0)])
def test_the_patch_for_proxy_mode_points_at_the_address_or_else_at_the_first(listed, index):
    (found,) = check_ip_modes(cluster(owned(A, "n1"), service(addresses=listed, proxied=(A,))))
    assert f'"/status/loadBalancer/ingress/{index}/ipMode"' in found.remedy


def test_client_affinity_exposes_a_service_even_without_a_table():
    assert exposed_services(cluster(service(WEB, sticky=True), service(MAIL), NO_TABLE)) == {WEB}


@pytest.mark.parametrize(
    "rows",
    [
        (routed(A, ("n1",)), routed(B, ("n5",))),
        (routed(A, ("n1", "n2", "n3"), node_set=0), routed(B, ("n1", "n2", "n3"), node_set=1)),
    ],
    ids=["few nodes", "the same first nodes"],
)
def test_a_lone_router_leaves_only_its_own_addresses_unprotected(rows):
    node_sets = {"table node_sets": (("n1", "n2", "n3", "n4"), ("n1", "n2", "n3", "n5"))}
    lone = status("n5", unprotected=(UnprotectedStatus(Gap.NO_NEIGHBOUR, 4),))
    found = check_protection(cluster(*rows, node_sets, lone, nodes=5))
    assert fields_of(found, "object", "nodes") == [(f"address {B}", ("n5",))]


def test_several_segments_concern_only_the_addresses_and_nodes_that_span_them():
    second_in_rack = status(
        "n2", relay__neighbours=(RelayNeighbourStatus("n1", "198.18.0.11", "proven", "eth0"),)
    )
    n3_has_a_rack = status(
        "n3", relay__neighbours=(RelayNeighbourStatus("n4", "198.19.200.4", "proven", "eth0"),)
    )
    racks = n3_behind_a_router() | second_in_rack | n3_has_a_rack
    rows = routed(A, ("n1", "n2")), routed(B, ("n1", "n3"))
    found = check_segments(cluster(racks, *rows, nodes=4))
    assert fields_of(found, "object", "nodes") == [(f"address {B}", ("n1", "n3"))]
    assert [*check_segments(cluster(racks, *rows, starting("n3"), nodes=4))] == []


def test_a_node_behind_a_router_is_remote_whichever_ip_version_it_lists():
    n3_has_a_rack = status(
        "n3", relay__neighbours=(RelayNeighbourStatus("n4", "198.19.200.4", "proven", "eth0"),)
    )
    known = cluster(n3_behind_a_router("2001:2::3"), n3_has_a_rack, routed(A, ("n1", "n3")), nodes=4)
    assert fields_of(check_segments(known), "nodes") == [("n1", "n3")]


def test_resets_are_not_suggested_to_a_speaker_without_a_relay():
    known = cluster(doctor(), status("n1,n2,n3", version="0.5.0", relay=None), reporters=["n1"])
    assert [*check_resets_wanted(known)] == []


def test_an_address_that_is_not_spread_has_no_shares():
    assert shares_by_address(cluster(owned(A, "n1"), spread("n1", not_spread="why"))) == {}


@pytest.mark.parametrize(
    ("shares", "causes"),
    [({}, ["it is left out of spreading, because the relay is off"]), ({"eth0": {"n1": 0.5, "n2": 0.5}}, [])],
)
def test_the_state_of_a_relay_is_blamed_only_if_it_has_no_shares(shares, causes):
    known = cluster(owned(A, "n1"), spread("n1", shares=shares), status("n1", relay__state="off"))
    assert fields_of(check_spreading(known), "cause") == causes


def test_each_advertising_node_without_a_relay_is_left_out_of_spreading():
    wanted = {"table spread": (SpreadStatus((A,)),)}
    known = cluster(routed(A, ("n1", "n2", "n3")), wanted, status("n2,n3", relay=None))
    assert fields_of(check_spreading(known), "nodes") == [("n2", "n3")]
