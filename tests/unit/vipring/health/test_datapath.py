"""Which connections doctor opens, and where it says that they end."""

import msgspec
import pytest
from msgspec.structs import replace

from speaker.relaystatus import SpreadStatus
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import diagnosis, findings
from vipring.health.checks.datapath import MOST_TRIES, NODE_TRIES, THOROUGH, wanted_connections
from vipring.health.collecting.objects import service_facts
from vipring.health.inspection import Inspection
from vipring.health.snapshot import EndpointFacts, PortFacts, ServiceFacts
from vipring.kube.apitypes import DetailedService

CLUSTER = snapshot(3, 12, routed=6)
WANTED = wanted_connections(CLUSTER)
ONE = next(each for each in WANTED if each.owner == "n2")


def diagnosed(fails, outcome="timeout", node_outcome="connected", cluster=CLUSTER):
    connections = tuple(
        replace(each, outcome=outcome, node_outcome=node_outcome, others=())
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


@recorded
@pytest.mark.parametrize(
    ("fails", "outcomes", "verdict", "what", "words"),
    [
        (lambda each: each == ONE, (), "affected", "node n2", "the NodePort on n2 works"),
        (lambda each: each.owner == "n2", ("refused",), "affected", "node n2", "the NodePort on n2 works"),
        (
            lambda each: each.owner == "n2",
            ("timeout", "timeout"),
            "affected",
            "node n2",
            "the NodePort fails too",
        ),
        (
            lambda each: each == ONE,
            ("timeout", "timeout"),
            "affected",
            f"Service {ONE.service}",
            "nor does the NodePort",
        ),
        (lambda each: not each.owner, (), "affected", "BGP routes", "NodePort on n1 works"),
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


@recorded
def test_where_only_node_ports_work_layer_2_and_bgp_get_their_own_remedies():
    found = diagnosed(lambda _: True)
    assert (found.verdict, [each.object for each in found.findings]) == ("unknown", ["pool default"] * 2)
    assert ["filters the nodes' routes" in each.remedy for each in found.findings] == [True, False]
    assert all(each.cause.endswith("NodePorts work") for each in found.findings)


def test_the_only_address_blames_its_owner_with_a_doubt():
    found = diagnosed(lambda _: True, cluster=snapshot(3, 1))
    (only,) = found.findings
    assert (found.verdict, only.severity) == ("unknown", "warning")
    assert "no connection to pool default opened, so this machine may not reach" in only.cause
    assert f"firewall of {only.node}" in only.remedy
    assert "(1) A firewall or a missing route stops the packets before the nodes" in only.remedy


@recorded
def test_without_the_list_of_services_nothing_was_tried():
    unlisted = replace(CLUSTER, services=(), unread={"services": "403 Forbidden"})
    assert diagnosed(lambda _: False, cluster=unlisted).verdict == "unknown"
    assert diagnosis(replace(unlisted, inspection=Inspection())).verdict == "unknown"


@recorded
@pytest.mark.parametrize("change", [{"restricted": True}, {"ports": (PortFacts(53, "UDP"),)}])
def test_what_cannot_be_tried_is_said(change):
    found = diagnosed(lambda each: each.service == ONE.service, cluster=with_service(**change))
    assert [(each.id, each.object) for each in found.findings] == [
        ("NotChecked", f"connections to {ONE.service}")
    ]


@pytest.mark.parametrize(
    ("ranges", "source", "ending", "verdict"),
    [
        ("198.18.0.0/24", "198.18.0.200", {"outcome": "refused"}, "affected"),
        ("198.19.200.0/24", "198.19.200.9", {"outcome": "refused"}, "affected"),
        ("2001:2::/64", "198.18.0.200", {"outcome": "timeout"}, "affected"),
        ("198.19.200.0/24", "198.19.200.9", {"outcome": "timeout"}, "unknown"),
        ("198.19.200.0/24", "", {"outcome": "timeout"}, "unknown"),
        ("198.19.200.0/24", "198.18.0.200", {"outcome": "timeout"}, "well"),
    ],
    ids=["listed", "listed and routed", "other IP version", "maybe translated", "no source", "excluded"],
)
def test_source_ranges_excuse_only_the_failures_that_they_can_cause(ranges, source, ending, verdict):
    cluster = with_service(restricted=True, source_ranges=(ranges,))
    connections = tuple(
        replace(connection, source=source, node_outcome="connected", **ending)
        if connection.service == ONE.service
        else replace(connection, outcome="connected")
        for connection in wanted_connections(cluster)
    )
    assert diagnosis(replace(cluster, inspection=Inspection(connections=connections))).verdict == verdict


def test_a_service_with_only_udp_ports_is_no_failure():
    assert diagnosed(lambda _: False, cluster=with_service(ports=(PortFacts(53, "UDP"),))).verdict == "well"


def ended(cluster=CLUSTER, **ending):
    """The connections to the address of ONE end like this, and its NodePort works."""
    connections = tuple(
        replace(each, node_outcome="connected", **ending)
        if each.service == ONE.service
        else replace(each, outcome="connected")
        for each in wanted_connections(cluster)
    )
    return diagnosis(replace(cluster, inspection=Inspection(connections=connections)))


ROUTER = "198.18.0.1"


@pytest.mark.parametrize(
    ("ending", "observed", "usual", "not_blamed"),
    [
        (("unreachable", "noNeighbour", ""), "no ARP answer", "Wi-Fi on n2", "firewall"),
        (
            ("unreachable", "hostUnreachable", ROUTER),
            f"host unreachable, says {ROUTER}",
            "A hypervisor or switch",
            "firewall",
        ),
        (("unreachable", "", ""), "host unreachable", "another VLAN", "firewall"),
        (("unreachable", "hostUnreachable", ONE.address), "host unreachable", "firewall of n2", "ARP"),
        (
            ("unreachable", "prohibited", ROUTER),
            f"rejected by the firewall of {ROUTER}",
            f"The firewall of {ROUTER} rejects",
            "n2",
        ),
        (("unreachable", "", ROUTER), f"unreachable, says {ROUTER}", f"{ROUTER} has no route", "ARP"),
        (("refused", "", ""), "refused", "Another machine has the address", "Wi-Fi"),
        (("timeout", "", ""), "timed out", "(1) The firewall of n2", "Wi-Fi"),
    ],
)
def test_the_cause_has_the_ending_and_the_remedy_its_usual_causes(ending, observed, usual, not_blamed):
    (only,) = ended(**dict(zip(("outcome", "reason", "reported_by"), ending, strict=True))).findings
    assert (
        only.cause == f"n2 announces {ONE.address}:80 ({ONE.service}: {observed}); the NodePort on n2 works"
    )
    assert usual in only.remedy
    assert not_blamed not in only.remedy


@recorded
def test_ip_mode_proxy_is_named_in_place_of_the_firewall():
    ingress = [{"ip": ONE.address, "ipMode": "Proxy"}, {"ip": "198.18.77.1", "ipMode": "VIP"}]
    read = service_facts(msgspec.convert({"status": {"loadBalancer": {"ingress": ingress}}}, DetailedService))
    assert read.proxied == (ONE.address,)
    cluster = with_service(proxied=read.proxied)
    other = ServiceFacts(
        key="other/class", addresses=("198.18.77.1",), proxied=("198.18.77.1",), lb_class="x"
    )
    cluster = replace(cluster, services=(*cluster.services, other))
    for found in (ended(cluster).findings, findings(cluster)):
        (only,) = found
        assert (only.id, only.severity, only.services) == ("IpModeProxy", "error", (ONE.service,))
    assert [each.severity for each in ended(cluster, outcome="connected").findings] == ["warning"]


def with_dead_endpoints(*, avoided, services=None):
    """n3 has one of three endpoints, and has died. The relay cannot avoid it for a Service with affinity."""
    cluster = snapshot(3, 12, dead={"n3"})
    return replace(
        cluster,
        services=tuple(replace(each, sticky=not avoided) for each in cluster.services),
        endpoints=tuple(
            EndpointFacts(service=key, suspect=(("n3", ""),), others=2) for key in services or [ONE.service]
        ),
    )


def test_a_dead_nodes_endpoints_get_enough_connections_to_show_their_share():
    cluster = with_dead_endpoints(avoided=False)
    (repeated,) = (each for each in wanted_connections(cluster) if each.repeats)
    assert (repeated.service, repeated.dead_nodes, repeated.repeats + 1) == (ONE.service, ("n3",), 18)
    found = ended(cluster, outcome="timeout", failures=6)
    (failed,) = (each for each in found.findings if each.id == "ConnectionFailed")
    assert (failed.severity, failed.node, "6 of 18 timed out" in failed.cause) == ("error", "n3", True)
    assert found.summary.endswith("23 of 29 connections opened.")
    walled = ended(cluster, outcome="timeout", failures=18).findings
    assert [each.node for each in walled if each.id == "ConnectionFailed"] == [repeated.owner]


def test_dead_endpoints_cost_no_connection_where_avoided_and_few_where_many():
    assert not any(each.repeats for each in wanted_connections(with_dead_endpoints(avoided=True)))
    cluster = with_dead_endpoints(avoided=False, services=[each.service for each in WANTED])
    assert sum(each.repeats > 0 for each in wanted_connections(cluster)) == THOROUGH


def spread(cluster):
    """Every node has an equal share of every address."""
    shares = {"eth0": {node.name: 1 / len(cluster.nodes) for node in cluster.nodes}}
    status = (SpreadStatus(tuple(row.address for row in cluster.table.addresses), True, shares),)
    speakers = tuple(replace(each, status=replace(each.status, spread=status)) for each in cluster.speakers)
    return replace(cluster, speakers=speakers, table=replace(cluster.table, spread=status))


SPREAD = spread(snapshot(3, 1))
(ADDRESS,) = wanted_connections(SPREAD)
OWNER = ADDRESS.owner
OTHER, THIRD = (node.name for node in SPREAD.nodes if node.name != OWNER)
EVERY = ADDRESS.repeats + 1


def tried(failures, at_node_ports, cluster=SPREAD):
    """So many connections to each address time out, and so many to the NodePorts of these nodes."""
    connections = tuple(
        replace(
            each,
            outcome="timeout" if failures else "connected",
            failures=min(failures, each.repeats + 1),
            node_outcome="timeout" if each.node in at_node_ports else "connected",
            shares=tuple(
                replace(one, failures=min(at_node_ports.get(one.node, 0), one.tries)) for one in each.shares
            ),
        )
        for each in wanted_connections(cluster)
    )
    return diagnosis(replace(cluster, inspection=Inspection(connections=connections)))


def test_every_node_with_a_share_is_tried():
    assert [(each.node, each.address, each.tries) for each in ADDRESS.shares] == [
        (node.name, node.address, NODE_TRIES) for node in SPREAD.nodes
    ]
    assert (2 / 3) ** EVERY <= 0.001
    assert not tried(0, {}).findings


@pytest.mark.parametrize("walled", [OTHER, OWNER])
@pytest.mark.parametrize(("failures", "verdict"), [(6, "affected"), (EVERY, "affected"), (0, "unknown")])
def test_the_node_that_does_not_forward_is_named(walled, failures, verdict):
    """With ClientIP affinity, all connections to the address fail or none does."""
    found = tried(failures, {walled: NODE_TRIES})
    (only,) = found.findings
    assert (found.verdict, only.id, only.nodes) == (verdict, "ConnectionFailed", (walled,))
    assert f"(1) The firewall of {walled} does not forward" in only.remedy


@pytest.mark.parametrize(
    ("at_node_ports", "words"),
    [
        ({}, "do not show which node"),
        (dict.fromkeys((OWNER, OTHER, THIRD), NODE_TRIES), "do not show which node"),
        ({OWNER: NODE_TRIES, OTHER: 3, THIRD: 3}, "some to its NodePorts"),
        ({OWNER: NODE_TRIES, OTHER: NODE_TRIES}, "do not show which node"),
    ],
    ids=[
        "only the address is dropped",
        "NodePorts are closed",
        "Pods are broken",
        "most NodePorts are closed",
    ],
)
def test_no_node_is_blamed_without_evidence(at_node_ports, words):
    (only,) = tried(6, at_node_ports).findings
    assert (only.object, only.nodes) == (f"Service {ADDRESS.service}", ())
    assert words in only.cause
    assert f"6 of {EVERY} timed out" in only.cause


@recorded
def test_a_node_that_forwards_nothing_is_named_although_its_pod_fails_on_all_nodes():
    (only,) = tried(6, {OTHER: NODE_TRIES, OWNER: 2, THIRD: 2}).findings
    assert only.nodes == (OTHER,)


@recorded
def test_only_the_owner_answers_arp_for_a_spread_address():
    silent = replace(ADDRESS, outcome="unreachable", reason="noNeighbour", failures=EVERY)
    (only,) = diagnosis(replace(SPREAD, inspection=Inspection(connections=(silent,)))).findings
    assert (only.nodes, "no ARP answer" in only.cause) == ((OWNER,), True)


def test_the_owner_is_not_blamed_where_nothing_answers():
    (only,) = tried(EVERY, {}).findings
    assert (only.object, only.nodes) == ("pool default", ())


def test_without_node_ports_only_the_address_is_tried():
    cluster = replace(
        SPREAD, services=tuple(replace(each, ports=(PortFacts(80),)) for each in SPREAD.services)
    )
    (wanted,) = wanted_connections(cluster)
    assert (wanted.repeats, {each.tries for each in wanted.shares}) == (ADDRESS.repeats, {0})
    (only,) = tried(6, {}, cluster).findings
    assert not only.nodes


def test_many_spread_addresses_cost_few_connections_and_share_their_evidence():
    cluster = spread(snapshot(20, 3 * THOROUGH))
    wanted = wanted_connections(cluster)
    assert [each.repeats + 1 for each in wanted] == [MOST_TRIES] * THOROUGH + [1] * 2 * THOROUGH
    assert sum(one.tries for each in wanted for one in each.shares) == THOROUGH * 20 * NODE_TRIES
    walled = cluster.nodes[7].name
    (only,) = tried(1, {walled: NODE_TRIES}, cluster).findings
    assert (only.nodes, len(only.services)) == ((walled,), len(wanted))
