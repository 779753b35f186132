"""The problems and notes with which a speaker explains a Service."""

from ipaddress import ip_address

import pytest

from cluster.annotations import MAINTENANCE_LABEL, SPREAD
from cluster.config.model import Layer2Advertisement, NextHops
from cluster.limits import Limit
from cluster.objects import Endpoint, EndpointConditions, LoadBalancerIngress, ServicePort
from election.order import Order
from speaker.decide.diagnosis import in_maintenance, pooled_addresses
from speaker.decide.spreading import spread_notes
from tests.edits import edited, plus
from tests.remedies import cause_of
from tests.unit.speaker.decide.racks import (
    BGP,
    CONFIG,
    CORDON,
    EDGE,
    ENDING,
    FLOATING,
    HOP,
    LAN,
    LOCAL,
    NODES,
    OUTSIDE,
    PEER,
    RACK_A,
    READY,
    SPREADING,
    STARTING,
    WAN,
    WAN6,
    WEB,
    WITH_HOP,
    advertising,
    balancer,
    cluster,
    machine,
    pods,
    serve,
    settle,
)

HOSTNAME_ONLY = {"status load_balancer ingress": [LoadBalancerIngress(hostname="web.example")]}
DUAL = {"spec ip_family_policy": "RequireDualStack"}
MAINTAINED = {MAINTENANCE_LABEL: "true"}
NOT_SELECTED = (
    "externalTrafficPolicy is Local, "
    "and the advertisement's nodeSelectors select no node of its Pods (its Pods are on n2)"
)
NOBODY = "nobody announces 198.18.4.1: "


def notes(made):
    return made.diagnose(WEB).notes


def test_a_status_with_only_a_hostname_counts_as_no_address_in_the_reason_for_a_withdrawal():
    made = serve(cluster(), [EDGE])
    made.set_service(balancer([], HOSTNAME_ONLY, {"metadata uid": "another"}))
    assert list(made.take(1.0).withdrawn.values()) == ["noIPAllocated"]


def test_a_service_whose_status_was_overwritten_with_a_hostname_has_no_problem():
    made = serve(serve(cluster(), [LAN]), [], HOSTNAME_ONLY)
    assert (made.kept(WEB), made.diagnose(WEB).problem) == ((LAN,), None)


def test_a_status_that_is_no_address_is_in_no_pool():
    assert serve(cluster(), ["nonsense"]).diagnose(WEB).problem == "ipNotAllowed"


def test_an_unknown_service_has_no_pooled_addresses():
    assert pooled_addresses(cluster(), WEB) == []


def test_a_service_is_unadvertised_if_one_address_lacks_an_advertisement_and_the_other_a_peer():
    config = edited(advertising("lan"), {"peers": ()})
    assert serve(cluster(config), [LAN, WAN]).unadvertised() == [WEB]


@pytest.mark.parametrize(
    ("addresses", "changes", "missing"),
    [
        ([WAN], DUAL, "IPv6"),
        ([WAN6], DUAL, "IPv4"),
        ([WAN, WAN6], DUAL, None),
        ([WAN], {}, None),
        ([WAN], DUAL | {"spec load_balancer_class": "other"}, None),
    ],
    ids=["IPv4 only", "IPv6 only", "both", "single stack", "another class"],
)
def test_the_missing_family_of_a_dual_stack_service(addresses, changes, missing):
    assert serve(cluster(), addresses, changes).diagnose(WEB).missing_family == missing


def test_each_pool_of_a_service_that_holds_a_node_address_is_named():
    made = cluster()
    made.set_node(machine("n3", addresses=[LAN + 8, WAN + 8]))
    assert [each.split(";")[0] for each in notes(serve(made, [LAN, WAN]))] == [
        'pool "lan" holds addresses of Nodes: 198.18.1.9 (n3)',
        'pool "wan" holds addresses of Nodes: 198.18.2.9 (n3)',
    ]


def test_the_annotations_of_another_load_balancers_service_are_not_judged():
    invalid = {"metadata annotations": {SPREAD: "maybe"}}
    assert len(notes(serve(cluster(), [OUTSIDE], invalid))) == 1
    assert notes(serve(cluster(), [OUTSIDE], invalid, {"spec load_balancer_class": "other"})) == ()


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"spec load_balancer_class": "ours"},
        {"spec load_balancer_class": "other", "spec type": "ClusterIP"},
    ],
    ids=["no class", "our class", "no LoadBalancer"],
)
def test_only_a_load_balancer_of_another_class_is_told_that_its_address_was_left_behind(changes):
    assert notes(serve(cluster(lb_class="ours"), [LAN], changes)) == ()


def test_a_second_address_that_nobody_announces_is_named():
    made = cluster()
    made.set_members(["n2", "n3"], "memberDead")
    (note,) = notes(serve(made, [WAN, EDGE]))
    assert cause_of(note) == f"{NOBODY}the nodes that may announce it have no live speaker"


@pytest.mark.parametrize(("addresses", "told"), [([LAN, WAN], True), ([LAN], False), ([], False)])
def test_unused_next_hops_are_mentioned_for_a_service_with_a_route(addresses, told):
    made = cluster(WITH_HOP)
    made.set_algorithm(Order.CURRENT, serving_alike=False, maintenance=False, cause="older")
    serve(made, addresses)
    assert any("next hops are not used" in each for each in notes(made)) is told


def test_an_owner_in_maintenance_is_named_for_the_second_address_too():
    made = cluster()
    made.set_node(machine("n1", labels=MAINTAINED))
    assert notes(serve(made, [WAN, EDGE])) == (
        "n1 is in maintenance and announces 198.18.4.1 all the same: no other node can",
    )


def test_only_ready_local_pods_that_no_advertisement_selects_are_named():
    made = serve(cluster(), [EDGE], LOCAL, on={"n2": READY, "n3": STARTING})
    assert made.diagnose(WEB).why == NOT_SELECTED


def test_local_pods_that_no_advertisement_selects_for_the_second_address():
    (note,) = notes(serve(cluster(), [WAN, EDGE], LOCAL, on={"n2": READY}))
    assert cause_of(note) == NOBODY + NOT_SELECTED


@pytest.mark.parametrize(("on", "expected"), [({"n2": READY}, NOT_SELECTED), ({}, "no node may announce it")])
def test_an_endpoint_without_a_node_is_not_blamed_on_the_selectors(on, expected):
    made = serve(cluster(), [EDGE], LOCAL)
    made.set_slice(edited(pods(**on), {"endpoints": plus(Endpoint(["198.19.64.9"], READY))}))
    settle(made)
    assert made.diagnose(WEB).why == expected


def test_the_first_of_two_obstacles_is_named():
    made = cluster()
    made.set_node(machine("n3", addresses=[WAN]))
    assert serve(made, [WAN, EDGE], LOCAL, on={"n2": READY}).diagnose(WEB).why_code == "addressOfAnotherNode"


def test_the_selectors_are_not_blamed_if_a_selected_node_with_a_pod_is_dead():
    made = cluster()
    made.set_members(["n2", "n3"], "memberDead")
    diagnosis = serve(made, [EDGE], LOCAL, on={"n1": READY, "n2": READY}).diagnose(WEB)
    assert diagnosis.problem == "noCandidate"
    assert diagnosis.remedy.startswith("Start a speaker on node n1")


@pytest.mark.parametrize(
    ("conditions", "told"),
    [
        (STARTING, True),
        (ENDING, False),
        (EndpointConditions(ready=True), False),
        (EndpointConditions(), False),
    ],
    ids=["starting", "terminating", "ready", "unknown"],
)
def test_a_service_without_a_serving_pod_is_told_for_whom_its_address_is_announced(conditions, told):
    made = serve(serve(cluster(), [LAN], name="other"), [LAN], on={"n1": conditions})
    assert any("its address is announced for default/other" in each for each in notes(made)) is told


def test_a_node_in_maintenance_names_the_next_hop_that_it_still_holds():
    made = cluster(WITH_HOP)
    made.set_node(machine("n1", labels=MAINTAINED))
    made.set_members(["n1"], "memberDead")
    settle(made)
    assert in_maintenance(made, [HOP]) == [
        "in maintenance, but still announced here, as no other node can: 198.18.0.100 (a next hop)"
    ]


def test_a_cordoned_node_names_an_address_that_it_owns_although_its_route_is_a_backup():
    made = cluster(advertising("lan", Layer2Advertisement(RACK_A), BGP))
    made.heed_cordon(True)
    made.set_node(machine("n1", CORDON))
    serve(made, [LAN])
    assert made.backups(LAN, NODES) == ["n1"]
    assert in_maintenance(made, [LAN]) == [
        "in maintenance, but still announced here, as no other node can: 198.18.1.1 (default/web)"
    ]


@pytest.mark.parametrize(
    ("changes", "expected"), [({}, []), (SPREADING, ["its SCTP ports are not spread: only TCP and UDP are"])]
)
def test_only_a_service_that_asks_for_spreading_is_told_of_its_limits(changes, expected):
    made = serve(cluster(), [LAN], changes, {"spec ports": [ServicePort(9, "SCTP")]})
    assert list(spread_notes(made, WEB)) == expected


def test_a_second_address_that_is_not_spread_is_named():
    made = cluster()
    made.set_node(machine("n1", addresses=[WAN]))
    serve(made, [LAN, WAN], SPREADING)
    assert list(spread_notes(made, WEB)) == ["198.18.2.1 is not spread: it is a Node's own address"]


def test_the_service_whose_ports_keep_a_shared_address_from_being_spread_is_named():
    made = serve(cluster(), [LAN], {"past_limits": (Limit.PORTS,)}, name="large")
    assert list(spread_notes(serve(made, [LAN], SPREADING), WEB)) == [
        "198.18.1.1 is not spread: only some of its Services could be, "
        "and there are more than 100 ports in default/large"
    ]


def test_ports_are_not_blamed_for_an_address_whose_advertisement_has_just_gone():
    made = serve(cluster(), [WAN], SPREADING)
    made.set_config(advertising("wan"))
    assert list(spread_notes(made, WEB)) == []


def test_nodes_that_do_not_use_their_floating_next_hop_are_named_whatever_other_peers_there_are():
    unusable = NextHops(WITH_HOP.pools[0].networks[0], (ip_address("198.18.1.100"),))
    config = edited(CONFIG, {"peers": (PEER, edited(PEER, {"next_hops": unusable}), FLOATING)})
    made = serve(cluster(config), [LAN, WAN, WAN6], SPREADING, LOCAL, on={"n1": READY, "n2": READY})
    assert list(spread_notes(made, WEB)) == [
        "198.18.2.1 has no floating next hop on n1, n2: "
        "the relay there is off, cannot spread, or has no proven neighbour"
    ]
