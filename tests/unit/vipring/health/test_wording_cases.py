"""The sentences of `explain` and the web page for each state, compared with recorded/wording_cases.txt."""

from ipaddress import ip_network

import pytest

from speaker.status import (
    ClaimStatus,
    RelayAddressStatus,
    RelayNeighbourStatus,
    RelayPartStatus,
    RelayStatus,
    RouteStatus,
    ServiceDiagnosis,
    SpreadStatus,
    VipStatus,
)
from tests.clusters import Cluster
from tests.edits import edited
from tests.recorded import record
from vipring.health.announcements import Announcement, Routing
from vipring.health.wording import explanation, relaylines, sentences, subnets

STATUS = edited(Cluster().status("n1", "table"), {"ring members name=n3 version": ""})
"""n3 runs MetalLB."""
A, B, C = "198.19.1.1", "198.19.1.2", "198.19.1.3"
VIP = VipStatus(A, ("a/a",), "n2", False, "", ("n2", "n1"), {"n3": "noLocalEndpoints", "n4": "novel"})
CLAIMS = [
    ClaimStatus("announcing", "silence", since="2026-11-22T10:00:01.987Z"), ClaimStatus("announcing", "", mac="02:00:00:00:00:01"),
    ClaimStatus("asking", "wanted", since="soon"), ClaimStatus("asking", "fenced"), ClaimStatus("held", "holderAnswers", "n3"), ClaimStatus("held", "novel"),
    ClaimStatus("handingOver", "", "n3"), ClaimStatus("handingOver", ""), ClaimStatus("conflicted", "", mac="02:00:00:00:00:01"), ClaimStatus("conflicted", ""), ClaimStatus("novel", "why"),
]  # a table  # fmt: skip


def owner_lines(known, **changes):
    return " | ".join(explanation.owner_lines(edited(VIP, changes), STATUS, known))


@pytest.mark.parametrize("claim", CLAIMS, ids=lambda claim: claim.state)
def test_each_claim_of_the_owner_and_of_another_node(claim):
    record(
        owner_lines(
            Announcement("n1", True, interfaces=("eth0", "eth1"), claim=claim), owner="n1", claim=claim
        )
    )
    record(
        *(
            owner_lines(
                Announcement("n2", False, reason, claim=claim), claim=claim, announcing=reason == "notYet"
            )
            for reason in (claim.state, "notYet")
        )
    )


def test_each_other_state_of_an_owner():
    record(
        *(
            owner_lines(Announcement(node, announcing), owner=node)
            for node in ("n2", "n3")
            for announcing in (None, True)
        )
    )
    record(*(owner_lines(Announcement("n2", False, "otherOwner", other=other)) for other in ("n3", None)))
    record(
        owner_lines(
            Announcement(
                "n2", False, "interfaceMissing", wanted_interfaces=("eth1",), own_interfaces=("eth0",)
            )
        )
    )
    record(owner_lines(Announcement(None, False, "noOwner"), owner=None, services=("a/a", "a/b")))
    record(*explanation.ranking(VIP))


@pytest.mark.parametrize("known", [None, Routing((), {"n1": "refused", "n4": "refused"}, ("n2", "n3"), {})])
def test_nodes_without_a_route(known):
    record(explanation.without_route(RouteStatus(A, (), (), False, {"n4": "nodeExcluded"}), known, ["n3"]))


def test_nodes_that_agree_on_shares_have_one_line():
    halves = SpreadStatus((A, B), True, {"eth0": {"n1": 0.5, "n2": 0.5}, "eth1": {}})
    record(
        *relaylines.spread_lines(
            {
                "n2": [edited(halves, {"announced": False}), edited(halves, {"addresses": (A,)})],
                "n1": [halves],
                "n3": [edited(halves, {"announced": False})],
            }
        )
    )


RELAY = RelayStatus(
    "auto",
    "active",
    addresses=(
        RelayAddressStatus(A, {"eth0": ("n1", "n2"), "eth1": ("n1",)}, by_way_of={"eth1": "eth0"}),
        RelayAddressStatus(B, avoided={"198.18.64.1": "n2", "198.18.64.2": "n3"}),
        RelayAddressStatus(C),
    ),
    neighbours=tuple(
        RelayNeighbourStatus(node, "198.18.0.9", state, interface)
        for node, state, interface in (("n2", "proven", "eth0"), ("n3", "alive", ""), ("n4", "alive", "eth0"))
    ),
    parts={"secondChance": RelayPartStatus(True)},
)


def test_the_relay_of_one_speaker_and_the_connections_of_others():
    relays = {"n1": RELAY, "n2": RelayStatus("auto", "unavailable", "no nft", connections=3)}
    for viewer, unknown in (("n1", ()), ("n1", (A, B)), ("n2", ()), ("n3", ())):
        record(f"{viewer} without {unknown}:", *relaylines.relay_lines(relays, viewer, unknown))


@pytest.mark.parametrize(
    ("nodes", "changes", "unknown"),
    [
        (64, {"ring alive": 65}, set()),
        (65, {}, {C}),
        (0, {"ring alive": 64, "ring missing": ("n9",)}, {C}),
        (65, {"ring enabled": False}, set()),
        (65, {"relay": None}, set()),
    ],
)
def test_a_large_cluster_knows_only_the_groups_of_its_own_addresses(nodes, changes, unknown):
    routes = (RouteStatus(B, (), (), True), RouteStatus(C, (), (), False))
    vips = (edited(VIP, {"owner": "n1"}), edited(VIP, {"address": C}))
    status = edited(STATUS, {"relay": RELAY, "vips": vips, "routes": routes}, changes)
    assert (relaylines.unknown_groups(status, nodes), relaylines.unknown_groups(None, nodes)) == (
        unknown,
        set(),
    )


@pytest.mark.parametrize("problem", [None, "novel", "notLoadBalancer", "noConfig", "noPools", "ipNotAllowed"])
def test_what_a_service_lacks(problem):
    record(sentences.missing(ServiceDiagnosis("a/b", problem, "NodePort", (A,)), STATUS))
    record(
        sentences.missing(
            ServiceDiagnosis("a/b", problem), edited(STATUS, {"config error": "bad", "config pools": ()})
        )
    )


def test_a_routed_pool_in_an_assumed_subnet():
    record(*subnets.without_layer2("pool a", ip_network("2001:2::/64"), "configmap", assumed=True))
