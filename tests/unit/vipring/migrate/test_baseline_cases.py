"""What a migration expects of the speakers, for a plan and their reports. Its messages are in recorded/."""

import pytest

from speaker.bgp.plan import RoutePlan
from speaker.status import PeerStatus
from tests.clusters import Cluster
from tests.edits import GONE, edited
from tests.recorded import record
from vipring.migrate import announcements, frrk8s
from vipring.migrate.announcements import (
    SESSION,
    Announcement,
    Baseline,
    Item,
    SpeakerReport,
    StatusTerms,
    baseline_of,
)
from vipring.plan.planner import Allocation, OwnerPlan, PlanResult

HOST_ROUTED = "198.19.0.7"
AGGREGATED = "198.19.1.255"
AGGREGATE = "198.19.1.0/24"
IPV6_ROUTED = "2001:2::7"
ON_LAYER2 = "198.19.2.1"
NEXT_HOP = "198.18.0.100"
ROUTER_A = "198.18.0.1"
ROUTER_B = "198.18.0.2"
ROUTER_6 = "2001:2::1"

ROUTED_SERVICES = {"a/host": HOST_ROUTED, "a/aggregated": AGGREGATED, "a/ipv6": IPV6_ROUTED}
ROUTES = {
    ROUTER_A: (RoutePlan(f"{HOST_ROUTED}/32", "198.18.0.11", 0, ()),),
    f"{ROUTER_B}:179@red": (RoutePlan(AGGREGATE, None, 0, ()),),
    ROUTER_6: (RoutePlan(f"{IPV6_ROUTED}/128", "2001:2::11", 0, ()),),
}
PLAN = PlanResult(
    {key: Allocation([ip], "pool", None) for key, ip in (ROUTED_SERVICES | {"a/lan": ON_LAYER2}).items()},
    {ON_LAYER2: OwnerPlan("n1", [], {}), NEXT_HOP: OwnerPlan("n2", [], {})},
    [],
    routes={"n1": ROUTES, "n2": ROUTES},
)
"""n1 and n2 each send one route to each of three routers. n1 also announces an address on layer 2."""
BY_BGP = frozenset(Announcement("bgp", key, (ip,)) for key, ip in ROUTED_SERVICES.items())
BY_ARP = frozenset({Announcement("layer2", "a/lan", (ON_LAYER2,))})


def report(announced=BY_BGP, *, down=(), also_up=(), partial=()):
    """Return the report of a speaker whose sessions are up, except those with the routers in `down`."""
    sessions = {router: router not in down for router in (ROUTER_A, ROUTER_B, ROUTER_6, *also_up)}
    return SpeakerReport(frozenset(announced), sessions, frozenset({"layer2", "bgp", SESSION}), dict(partial))


def on_both_nodes(**fields):
    return {"n1": report(BY_BGP | BY_ARP, **fields), "n2": report(**fields)}


HEALTHY = on_both_nodes()
SILENT = {"n1": report(()), "n2": report(())}


def record_check(plan, reports):
    """Record what the command says about these reports before its first step."""
    baseline = baseline_of(plan, reports)
    refusals, notes = announcements.routers_down(baseline, reports)
    record(*(f"note: {note}" for note in (*notes, *announcements.excused_notes(baseline))))
    record(*(f"error: {refusal}" for refusal in (*announcements.unplanned(plan, reports), *refusals)))


def record_stop(reports):
    """Record why a migration that began with healthy speakers stops after n2 has been replaced."""
    baseline = baseline_of(PLAN, HEALTHY)
    record(*map(baseline.explained, baseline.unmet(reports, ["n2"])))


def test_before_the_move_nothing_is_announced():
    record_check(PLAN, SILENT)


def test_before_the_move_one_node_lacks_a_session():
    record_check(PLAN, HEALTHY | {"n2": report(down=[ROUTER_A])})


def test_before_the_move_a_router_is_down():
    record_check(PLAN, on_both_nodes(down=[ROUTER_A]))


def test_before_the_move_only_some_sessions_with_a_router_are_up():
    record_check(PLAN, on_both_nodes(partial={ROUTER_A: 1}))


def test_before_the_move_a_session_has_no_bgp_peer():
    record_check(PLAN, on_both_nodes(also_up=["198.18.0.9"]))


def test_before_the_move_vipring_would_elect_no_owner():
    record_check(edited(PLAN, {f"owners {ON_LAYER2} node": None}), HEALTHY)


def test_before_the_move_vipring_would_have_no_ipv6_peer():
    plan = edited(PLAN, {f"routes * {ROUTER_6}": GONE})
    record_check(plan, HEALTHY)


def test_the_new_speaker_announces_nothing():
    record_stop(HEALTHY | {"n2": report(())})


def test_the_new_speaker_lacks_a_session():
    record_stop(HEALTHY | {"n2": report(down=[ROUTER_B])})


def test_the_new_speaker_has_silenced_another_nodes_address():
    record_stop(HEALTHY | {"n1": report()})


def test_healthy_speakers_must_keep_all_their_sessions_routes_and_addresses():
    baseline = baseline_of(PLAN, HEALTHY)
    assert baseline.of_node("n1") == [
        Item("bgp", "n1", f"{HOST_ROUTED}/32"),
        Item("bgp", "n1", AGGREGATE),
        Item("bgp", "n1", f"{IPV6_ROUTED}/128"),
        Item("layer2", "n1", ON_LAYER2),
        Item(SESSION, "n1", ROUTER_A),
        Item(SESSION, "n1", ROUTER_B),
        Item(SESSION, "n1", ROUTER_6),
    ]
    assert baseline.unmet(HEALTHY, ["n1", "n2"]) == []
    assert list(announcements.unplanned(PLAN, HEALTHY)) == []


def test_a_floating_next_hop_is_not_expected_on_layer_2():
    assert baseline_of(PLAN, HEALTHY).layer2 == [Item("layer2", "n1", ON_LAYER2)]


def test_an_address_on_layer_2_may_move_to_another_node():
    moved = {"n1": report(), "n2": report(BY_BGP | BY_ARP)}
    assert baseline_of(PLAN, HEALTHY).unmet(moved, ["n1", "n2"]) == []


@pytest.mark.parametrize(("address", "is_met"), [("198.19.1.0", True), ("198.19.2.0", False)])
def test_any_address_within_an_aggregate_shows_its_route(address, is_met):
    reports = {"n2": report({Announcement("bgp", "a/other", (address,))})}
    assert (not list(announcements.missing([Item("bgp", "n2", AGGREGATE)], reports))) == is_met


def test_nothing_is_expected_of_a_skipped_node():
    assert baseline_of(PLAN, HEALTHY, skipped_nodes=["n2"]).of_node("n2") == []


def test_a_skipped_peer_takes_its_routes_with_it_and_a_skipped_address_only_itself():
    baseline = baseline_of(PLAN, HEALTHY, skipped_peers=[ROUTER_A], skipped_addresses=[AGGREGATE])
    assert {item.name for item in baseline.of_node("n2")} == {ROUTER_B, ROUTER_6, f"{IPV6_ROUTED}/128"}


def test_a_resumed_migration_excuses_only_the_nodes_that_it_has_not_replaced():
    baseline = baseline_of(PLAN, SILENT, replaced=["n1"])
    assert {item.node for item in baseline.excused} == {"n2"}
    assert {item.node for item in baseline.unmet(SILENT, ["n1", "n2"])} == {"n1"}


@pytest.mark.parametrize("router", ["eth1", "fe80::1"])
def test_an_unnumbered_session_needs_no_match_in_the_plan(router):
    assert list(announcements.unplanned(PLAN, on_both_nodes(also_up=[router]))) == []


def test_a_later_plan_that_is_refused_changes_no_expectation():
    baseline = baseline_of(PLAN, HEALTHY)
    assert baseline.following(edited(PLAN, {"refused": True, "routes": {}})) == baseline


def test_a_later_plan_can_give_an_address_another_owner():
    later = edited(PLAN, {f"owners {ON_LAYER2} node": "n2"})
    assert baseline_of(PLAN, HEALTHY).following(later).layer2 == [Item("layer2", "n2", ON_LAYER2)]


def test_services_that_lose_their_pods_leave_only_the_sessions_expected():
    later = edited(PLAN, {"owners": {}, "routes * *": (), "allocations * problem": "noReadyEndpoint"})
    assert {item.kind for item in baseline_of(PLAN, HEALTHY).following(later).expected} == {SESSION}


@pytest.mark.parametrize(
    ("ours", "sessions", "complete"),
    [
        pytest.param(False, {ROUTER_A: True}, {"bgp"}, id="MetalLB"),
        pytest.param(True, {ROUTER_A: True, ROUTER_B: False}, {"layer2", "bgp"}, id="vipring"),
    ],
)
def test_only_viprings_status_objects_show_what_is_missing(ours, sessions, complete):
    statuses = {
        "layer2": [],
        "bgp": [{"serviceNamespace": "a", "serviceName": "host", "peers": ["a", "gone"]}],
    }
    terms = StatusTerms(["bgp"], {"a": ROUTER_A}, {"n1": [ROUTER_A, ROUTER_B]})
    made = announcements.from_statuses("n1", statuses, {"a/host": [HOST_ROUTED]}, terms, ours=ours)
    assert made.announced == {Announcement("bgp", "a/host", (HOST_ROUTED,))}
    assert (made.sessions, made.complete) == (sessions, complete)


@pytest.mark.parametrize(
    "page", ["<html>", 'metallb_bgp_session_up{a="b"} 1', 'metallb_speaker_announced{a="b"} x']
)
def test_another_page_is_no_report(page):
    assert announcements.from_metrics(page, ours=True) is None


def test_a_sample_of_zero_is_no_announcement():
    page = f'metallb_speaker_announced{{ip="{HOST_ROUTED}",protocol="bgp",service="a/host"}} 0'
    assert announcements.from_metrics(page, ours=True).announced == frozenset()


def test_sessions_that_are_down_are_named_with_their_errors():
    peers = (
        ("eth1", "idle", ""),
        (f"{ROUTER_A}:179", "established", "old"),
        (f"[{ROUTER_6}]:179", "active", "refused"),
    )
    status = edited(
        Cluster().status("n1"),
        {"peers": tuple(PeerStatus(peer, 1, 2, state, "", error) for peer, state, error in peers)},
    )
    assert announcements.sessions_down(status, "n1", Baseline()) == (
        f"n1 has no BGP session with eth1 (idle); [{ROUTER_6}]:179 (refused). "
        "If that router is known to be down, pass --skip-peer eth1"
    )


@pytest.mark.parametrize("partial", [False, True])
def test_frr_k8s_needs_all_sessions_with_a_router_unless_some_were_down(partial):
    item = Item(SESSION, "n1", "eth1")
    states = [{"status": {"peer": "eth1", "bgpStatus": each}} for each in ("Established", "Idle")]
    baseline = Baseline(frozenset({item}), partial={item: 1} if partial else {})
    assert frrk8s.lacking(baseline, "n1", states) == ([] if partial else [item])
