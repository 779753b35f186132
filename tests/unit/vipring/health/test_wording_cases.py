"""The sentences of `explain` and the web page for each state, compared with recorded/wording_cases.txt."""

from ipaddress import ip_network

import pytest

from speaker.relaystatus import (
    RelayAddressStatus,
    RelayNeighbourStatus,
    RelayPartStatus,
    RelayStatus,
    SpreadStatus,
)
from speaker.status import ClaimStatus, RouteStatus, ServiceDiagnosis, VipStatus
from tests.clusters import Cluster
from tests.edits import edited
from tests.recorded import record
from tests.unit.vipring.health.changes import MAIL, WEB, A, B, C
from vipring.health.announcements import Announcement, Routing
from vipring.health.wording import explanation, relaylines, sentences, subnets

STATUS = edited(Cluster().status("n1", "table"), {"ring members name=n3 version": ""})
"""n3 runs MetalLB."""
VIP = VipStatus(A, (WEB,), "n2", False, "", ("n2", "n1"), {"n3": "noLocalEndpoints", "n4": "laterReason"})
MAC = "02:00:00:00:00:01"
SINCE = "2026-11-22T10:00:01.987Z"
ANNOUNCING = {
    "alone": ClaimStatus("announcing", "silence", since=SINCE),
    "beside another machine": ClaimStatus("announcing", "silence", mac=MAC),
    "until n3 does": ClaimStatus("handingOver", "", "n3"),
    "until any node does": ClaimStatus("handingOver", ""),
}
SILENT = {
    "asking": ClaimStatus("asking", "wanted", since=SINCE),
    "asking after a stall": ClaimStatus("asking", "fenced"),
    "held by n3": ClaimStatus("held", "holderAnswers", "n3"),
    "held for a later release's reason": ClaimStatus("held", "laterReason"),
    "in conflict with a known machine": ClaimStatus("conflicted", "", mac=MAC),
    "in conflict with an unknown machine": ClaimStatus("conflicted", ""),
    "in a later release's state": ClaimStatus("laterState", "laterReason"),
}


def owner_lines(known, **changes):
    """Return what n1's speaker says of the address, whose owner is n2 unless `changes` name another."""
    return [*explanation.owner_lines(edited(VIP, changes), STATUS, known)]


@pytest.mark.parametrize("name", ANNOUNCING)
def test_an_owner_that_announces(name):
    claim = ANNOUNCING[name]
    record(
        *owner_lines(
            Announcement("n1", True, interfaces=("eth0", "eth1"), claim=claim), owner="n1", claim=claim
        )
    )


@pytest.mark.parametrize("name", SILENT)
def test_an_owner_that_does_not_announce(name):
    claim = SILENT[name]
    record(*owner_lines(Announcement("n1", False, claim.state, claim=claim), owner="n1", claim=claim))


def test_a_former_owner_that_still_announces():
    claim = ClaimStatus("handingOver", "", "n2")
    record(*owner_lines(Announcement("n2", False, "notYet"), claim=claim, announcing=True))


def test_an_owner_that_did_not_answer():
    record(*owner_lines(Announcement("n2", None)))


def test_a_silent_owner_that_keeps_its_address():
    (line,) = owner_lines(Announcement("n4", None), owner="n4", kept_until=SINCE)
    assert "n4 is silent, and keeps the address until 2026-11-22 10:00:01.987 UTC" in line
    first, *_ = explanation.ranking(edited(VIP, {"owner": "n4", "kept_until": SINCE}))
    assert first == ("1", "n2", "ranks first, but waits for n4")


def test_an_owner_that_runs_metallb():
    record(*owner_lines(Announcement("n3", None), owner="n3"))


def test_an_owner_of_a_release_without_claims():
    record(*owner_lines(Announcement("n2", True, interfaces=("eth0",))))


@pytest.mark.parametrize("other", ["n3", None])
def test_an_owner_that_elects_differently(other):
    record(*owner_lines(Announcement("n2", False, "otherOwner", other=other)))


def test_an_owner_without_the_wanted_interface():
    known = Announcement(
        "n2", False, "interfaceMissing", wanted_interfaces=("eth1",), own_interfaces=("eth0",)
    )
    record(*owner_lines(known))


def test_a_shared_address_without_an_owner():
    record(*owner_lines(Announcement(None, False, "noOwner"), owner=None, services=(MAIL, WEB)))


def test_the_ranking():
    record(*("  ".join(row) for row in explanation.ranking(VIP)))


def test_nodes_without_a_route():
    route = RouteStatus(A, (), (), False, {"n4": "nodeExcluded"})
    known = Routing((), dict.fromkeys(("n1", "n4"), "no BGP peer selects this node"), ("n2", "n3"), {})
    record(*(f"{node}: {why}" for node, why in explanation.without_route(route, known, ["n3"]).items()))
    assert explanation.without_route(route, None, ["n3"]) == {"n4": "nodeExcluded"}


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


RELAYS = {"n1": RELAY, "n2": RelayStatus("auto", "unavailable", "libnftables is missing", connections=3)}


@pytest.mark.parametrize("viewer", ["n1", "n2", "n3"])
def test_the_relay_of_one_speaker_and_the_connections_of_others(viewer):
    record(*relaylines.relay_lines(RELAYS, viewer))


def test_groups_that_may_be_incomplete_are_left_out():
    lines = relaylines.relay_lines(RELAYS, "n1", unknown=(A, B))
    assert [line.split()[0] for line in lines if "relay group" in line] == [C]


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


@pytest.mark.parametrize(
    "diagnosis",
    [
        ServiceDiagnosis(WEB, None, "LoadBalancer", (A,)),
        ServiceDiagnosis(WEB, "laterProblem", "LoadBalancer"),
        ServiceDiagnosis(WEB, "notLoadBalancer", "NodePort"),
        ServiceDiagnosis(WEB, "otherLoadBalancerClass", "LoadBalancer"),
        ServiceDiagnosis(WEB, "noPools", "LoadBalancer"),
        ServiceDiagnosis(WEB, "ipNotAllowed", "LoadBalancer", (A,)),
    ],
    ids=lambda diagnosis: diagnosis.problem or "nothing",
)
def test_what_a_service_lacks(diagnosis):
    record(sentences.missing(diagnosis, STATUS))


@pytest.mark.parametrize("problem", ["noConfig", "noPools"])
def test_what_a_service_lacks_while_the_pools_are_refused(problem):
    refused = edited(STATUS, {"config error": "pool lan overlaps with pool dmz", "config pools": ()})
    record(sentences.missing(ServiceDiagnosis(WEB, problem), refused))


def test_a_routed_pool_in_an_assumed_subnet():
    record(*subnets.without_layer2("pool a", ip_network("2001:2::/64"), "configmap", assumed=True))
