"""Which connections doctor plans, and whom it blames for each way in which they end."""

import pytest

from speaker.relaystatus import SpreadStatus
from speaker.status import ServiceDiagnosis
from tests.clusters import snapshot
from tests.edits import edited
from tests.unit.vipring.health.changes import (
    HTTP_PORT,
    MAIL,
    NO_TABLE,
    WEB,
    A,
    B,
    cluster,
    doctor,
    fields_of,
    owned,
    routed,
    service,
    status,
    view,
)
from vipring.health.checks.datapath import (
    MOST_TRIES,
    NODE_TRIES,
    THOROUGH,
    check_connections,
    wanted_connections,
)
from vipring.health.inspection import Connection, NodeTrial

HTTP = service(ports=(HTTP_PORT,))


def planned(*changes):
    return wanted_connections(cluster(HTTP, *changes))


def spread(addresses, **shares):
    return SpreadStatus(addresses, True, {"eth0": shares})


def test_the_node_port_is_tried_on_the_owner_or_on_the_first_node_that_advertises():
    found = planned(owned(A, "n2"), routed(B, ("n3", "n1")))
    assert fields_of(found, "address", "owner", "node") == [(A, "n2", "n2"), (B, "", "n3")]


def test_an_unserved_service_is_not_tried():
    assert planned(owned(A, "n1"), {"table unserved": (ServiceDiagnosis(WEB, "noCandidate"),)}) == []


def test_nothing_is_tried_without_a_table():
    assert planned(owned(A, "n1"), NO_TABLE) == []


def test_a_former_owner_that_has_stopped_announcing_does_not_prevent_the_connection():
    assert fields_of(planned(owned(A, "n2"), view("n1", A, "n2", announcing=False)), "address") == [A]


@pytest.mark.parametrize(("smallest", "tries"), [(0.5, 10), (0.2, 31), (0.01, MOST_TRIES)])
def test_a_smaller_share_needs_more_connections_up_to_a_limit(smallest, tries):
    shares = spread((A,), n1=1 - smallest, n2=smallest)
    assert fields_of(planned(owned(A, "n1"), status("n1", spread=(shares,))), "repeats") == [tries - 1]


def test_a_node_with_a_share_is_not_tried_if_its_address_is_unknown():
    (found,) = planned(owned(A, "n1"), status("n1", spread=(spread((A,), n1=0.5, n9=0.5),)))
    assert fields_of(found.shares, "node", "tries") == [("n1", NODE_TRIES), ("n9", 0)]


def test_after_ten_spread_addresses_only_an_untested_node_gets_further_connections():
    known = snapshot(3, THOROUGH + 2)
    *first, last = (row.address for row in known.table.addresses)
    shares = spread(tuple(first), n1=0.5, n2=0.5), spread((last,), n1=0.5, n3=0.5)
    found = wanted_connections(edited(known, status("n1,n2,n3", spread=shares)))
    assert [bool(connection.repeats) for connection in found] == [True] * THOROUGH + [False, True]


def tried(key, address, owner, **fields):
    return Connection(
        service=key, address=address, port=80, pool="default", owner=owner, node=owner or "n1", **fields
    )


def node_ports(*failures):
    """The trials of the NodePort on n2, n3 and so on, of which so many out of five failed."""
    return tuple(
        NodeTrial(node=f"n{number}", tries=5, failures=count) for number, count in enumerate(failures, 2)
    )


def blamed(ending, *others):
    """Return the severity and the object of each finding, if the connection to n1's address ends like this."""
    failed = tried(WEB, A, **{"owner": "n1"} | ending)
    return fields_of(check_connections(cluster(doctor(connections=(failed, *others)))), "severity", "object")


WORKING = tried(MAIL, B, "n2", outcome="connected")
NODE_PORT_WORKS = {"node_outcome": "connected"}
SERVICE = f"Service {WEB}"
POOL = "pool default"
OWNER_OR_PATH = "node n1 or the way to it"
ENDINGS = {
    # How the connection ends, who is blamed if it is the only one, and who if another node's address works.
    "the NodePort works": (NODE_PORT_WORKS, OWNER_OR_PATH, "node n1"),
    "no ARP answer": ({"outcome": "unreachable", "reason": "noNeighbour"}, OWNER_OR_PATH, "node n1"),
    "the NodePort is refused": ({"node_outcome": "refused"}, POOL, SERVICE),
    "a router rejects it": ({"outcome": "refused", "reported_by": "198.18.0.1"}, POOL, SERVICE),
    "by BGP, and the NodePort works": ({"owner": "", **NODE_PORT_WORKS}, POOL, "BGP routes"),
    "endpoints are on a dead node": ({"dead_nodes": ("n3",), **NODE_PORT_WORKS}, OWNER_OR_PATH, "node n3"),
    "spread, and all NodePorts work": ({"shares": node_ports(0, 0)}, POOL, SERVICE),
    "spread, and one NodePort always fails": ({"shares": node_ports(5, 0)}, "node n2", "node n2"),
    "spread, and one NodePort sometimes fails": ({"shares": node_ports(1, 0)}, SERVICE, SERVICE),
    "spread, and most NodePorts nearly always fail": ({"shares": node_ports(5, 4, 4)}, SERVICE, SERVICE),
}


@pytest.mark.parametrize("name", ENDINGS)
def test_a_working_address_of_another_node_narrows_the_blame(name):
    ending, alone, beside = ENDINGS[name]
    assert [what for _, what in blamed(ending)] == [alone]
    assert blamed(ending, WORKING) == [("error", beside)]


def test_a_failure_is_only_a_warning_while_this_machine_may_be_at_fault():
    assert blamed(NODE_PORT_WORKS) == [("warning", OWNER_OR_PATH)]
    assert blamed({"node_outcome": "timeout"}) == [("warning", POOL)]


def test_the_pool_is_blamed_if_the_addresses_of_two_owners_fail():
    assert blamed(NODE_PORT_WORKS, tried(MAIL, B, "n2", **NODE_PORT_WORKS)) == [("warning", POOL)]


@pytest.mark.parametrize("shares", [(), node_ports(5, 5)], ids=["on one node", "spread"])
def test_a_refusal_by_the_address_and_its_node_port_is_an_error_without_any_comparison(shares):
    assert blamed({"outcome": "refused", "node_outcome": "refused", "shares": shares}) == [("error", SERVICE)]


@pytest.mark.parametrize(("failures", "what"), [(4, "node n3"), (5, "node n1")])
def test_dead_endpoints_explain_a_working_node_port_only_if_some_connections_open(failures, what):
    ending = {"dead_nodes": ("n3",), "repeats": 4, "failures": failures, **NODE_PORT_WORKS}
    assert blamed(ending, WORKING) == [("error", what)]


def test_source_ranges_do_not_excuse_a_service_that_sometimes_answers():
    assert blamed({"restricted": True, "repeats": 4, "failures": 2}) == [("error", SERVICE)]


def test_a_node_that_failed_for_another_service_is_blamed_where_it_was_not_tried():
    untried = (NodeTrial(node="n2"), NodeTrial(node="n3"))
    other = edited(WORKING, {"shares": node_ports(5, 0)})
    assert blamed({"shares": untried}, other) == [("error", "node n2")]
