"""Which connections doctor opens, and where it says that they end."""

import pytest
from msgspec.structs import replace

from tests.clusters import snapshot
from vipring.doctor.diagnosis import diagnosis
from vipring.health.datapath import wanted_connections
from vipring.health.inspection import Inspection
from vipring.health.snapshot import PortFacts

CLUSTER = snapshot(3, 12, routed=6)
WANTED = wanted_connections(CLUSTER)
ONE = next(each for each in WANTED if each.owner == "n2")


def diagnosed(fails, outcome="timeout", node_outcome="connected", cluster=CLUSTER):
    connections = tuple(
        replace(each, outcome=outcome, node_outcome=node_outcome)
        if fails(each)
        else replace(each, outcome="connected")
        for each in wanted_connections(cluster)
    )
    return diagnosis(replace(cluster, inspection=Inspection(connections=connections)))


def with_service(**changes):
    services = (replace(each, **changes) if each.key == ONE.service else each for each in CLUSTER.services)
    return replace(CLUSTER, services=tuple(services))


def test_only_announced_addresses_and_their_nodes_are_aimed_at():
    foreign = wanted_connections(with_service(addresses=(ONE.address, "198.18.77.1")))
    assert [each.address for each in foreign] == [row.address for row in CLUSTER.table.addresses]
    assert {each.node_address for each in WANTED} == {node.address for node in CLUSTER.nodes}


def test_no_name_is_ever_resolved():
    named = replace(CLUSTER, nodes=tuple(replace(each, address="node.invalid") for each in CLUSTER.nodes))
    assert {(each.node_address, each.node_port) for each in wanted_connections(named)} == {("", 0)}


def test_where_all_connect_there_is_no_finding():
    found = diagnosed(lambda _: False)
    assert (found.findings, found.summary.endswith(", 12 of 12 connections opened.")) == ((), True)


@pytest.mark.parametrize(
    ("fails", "outcomes", "verdict", "what", "words"),
    [
        (lambda each: each == ONE, (), "affected", "node n2", "does not forward"),
        (lambda each: each.owner == "n2", ("refused",), "affected", "node n2", "does not forward"),
        (
            lambda each: each.owner == "n2",
            ("timeout", "timeout"),
            "affected",
            "node n2",
            "nothing that n2 announces",
        ),
        (
            lambda each: each == ONE,
            ("timeout", "timeout"),
            "affected",
            f"Service {ONE.service}",
            "nor does the NodePort",
        ),
        (lambda each: not each.owner, (), "affected", "BGP routes", "NodePort on n1 works"),
        (lambda _: True, (), "unknown", "pool default", "NodePorts work"),
        (lambda _: True, ("timeout", "timeout"), "unknown", "pool default", "none of its addresses"),
        (lambda _: True, ("noRoute", None), "unknown", "this machine", "no route"),
    ],
)
def test_a_fault_is_located(fails, outcomes, verdict, what, words):
    found = diagnosed(fails, *outcomes)
    (only,) = found.findings
    assert (found.verdict, only.id, only.object) == (verdict, "ConnectionFailed", what)
    assert words in only.cause
    assert set(only.services) == {each.service for each in WANTED if fails(each)}


def test_the_only_address_blames_its_owner_with_a_doubt():
    found = diagnosed(lambda _: True, cluster=snapshot(3, 1))
    (only,) = found.findings
    assert (found.verdict, only.severity) == ("unknown", "warning")
    assert f"either {only.node} does not forward the address, or this machine does not reach" in only.cause
    assert f"firewall of {only.node}, then check the route from here" in only.remedy


def test_without_the_list_of_services_nothing_was_tried():
    unlisted = replace(CLUSTER, services=(), unread={"services": "403 Forbidden"})
    assert diagnosed(lambda _: False, cluster=unlisted).verdict == "unknown"
    assert diagnosis(replace(unlisted, inspection=Inspection())).verdict == "well"


@pytest.mark.parametrize("change", [{"restricted": True}, {"ports": (PortFacts(53, "UDP"),)}])
def test_what_cannot_be_tried_is_said(change):
    found = diagnosed(lambda each: each.service == ONE.service, cluster=with_service(**change))
    assert [(each.id, each.object) for each in found.findings] == [
        ("NotChecked", f"connections to {ONE.service}")
    ]
