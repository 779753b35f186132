"""Which routes and sessions a migration waits for, and how it reports those that are missing."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from speaker.status import PeerStatus
from tests.unit.vipring.migrate.announcing import BGP, PEER, ROUTER, VIP, WORKING, planned
from vipring.migrate.announcements import (
    SESSION,
    Announcement,
    Baseline,
    Item,
    SpeakerReport,
    baseline_of,
    sessions_down,
    unplanned,
)
from vipring.migrate.script import Script
from vipring.migrate.steps import Pods, Ready

SIX = "2001:2::1"


def routes(baseline):
    return sorted((item.node, item.name) for item in baseline.expected if item.kind == "bgp")


def test_a_route_that_moves_with_its_pod_is_no_longer_expected_anywhere():
    baseline = baseline_of(planned(BGP, PEER, policy="Local"), WORKING)
    assert routes(baseline) == [("n1", f"{VIP}/32")]
    assert routes(baseline.following(planned(BGP, PEER, policy="Local", endpoints=["n2"]))) == []


@pytest.mark.parametrize(
    ("next_hop", "expected"), [("198.18.0.11", [f"{VIP}/32"]), ("", [f"{VIP}/32", f"{SIX}/128"])]
)
def test_a_route_without_a_next_hop_is_expected_only_if_no_route_to_that_router_has_one(next_hop, expected):
    result = planned(BGP, PEER)
    ((peer, (route,)),) = result.routes["n1"].items()
    both = replace(route, next_hop=next_hop), replace(route, prefix=f"{SIX}/128", next_hop="")
    assert routes(baseline_of(replace(result, routes={"n1": {peer: both}}), {})) == [
        ("n1", prefix) for prefix in expected
    ]


def test_an_ipv6_address_that_would_be_lost_can_be_skipped():
    result = planned()
    result.allocations["default/web"] = replace(result.allocations["default/web"], ips=[SIX])
    reports = {"n1": SpeakerReport(frozenset({Announcement("layer2", "default/web", (SIX,))}))}
    (refusal,) = unplanned(result, reports)
    assert refusal.endswith(f"or pass --skip-address {SIX}")
    assert list(unplanned(result, reports, skipped_addresses=[f"{SIX}/128"])) == []


def test_a_sessions_error_is_cut_at_500_characters():
    status = SimpleNamespace(peers=[PeerStatus(f"{ROUTER}:179", 1, 2, "active", "", "x" * 501)])
    assert f"({'x' * 500}… (501 characters)). If " in sessions_down(status, "n1", Baseline())


@pytest.mark.parametrize(
    ("item", "waits"), [(Item(SESSION, "n1", "198.18.0.2"), True), (Item("layer2", "n1", VIP), False)]
)
def test_with_a_skipped_router_the_script_awaits_readiness_only_if_another_session_is_due(item, waits):
    script = Script(baseline=Baseline(frozenset({item}), skipped_peers=frozenset({ROUTER})))
    assert ('@.type=="Ready"' in script.add_command(Ready(Pods("lb", "a=b", "n1"), port=7472))) == waits
