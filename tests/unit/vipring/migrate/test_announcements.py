"""What a move expects of the speakers, by the real plan."""

from types import SimpleNamespace

import pytest

from speaker.status import PeerStatus
from tests.unit.vipring.migrate.announcing import BGP, PEER, ROUTER, SPACE, VIP, WORKING, planned, speaker
from tests.unit.vipring.migrate.installations import thing
from tests.unit.vipring.migrate.paper import NODES
from vipring.migrate import announcements
from vipring.migrate.announcements import (
    SpeakerReport,
    StatusTerms,
    baseline_of,
    from_metrics,
    from_statuses,
    unplanned,
)

LAYER2 = thing("L2Advertisement", SPACE, "all")
NOWHERE = {"spec": {"nodeSelectors": [{"matchLabels": {"rack": "none"}}]}}


def by_status(protocol, *peers, ours=False, terms=StatusTerms()):  # noqa: B008  (immutable)
    status = {"serviceNamespace": "default", "serviceName": "web", "peers": peers}
    return from_statuses("n1", {protocol: [status]}, {"default/web": [VIP]}, terms, ours=ours)


def unmet(baseline, reports, *replaced):
    return [str(item) for item in baseline.unmet(reports, replaced)]


@pytest.mark.parametrize("report", [speaker("layer2"), by_status("layer2")])
def test_an_address_on_layer_2_that_would_have_no_owner(report):
    (refusal,) = unplanned(planned(LAYER2 | NOWHERE), {"n1": report})
    assert refusal.startswith(f"Service default/web: {VIP} is announced on layer 2 today")
    assert not list(unplanned(planned(LAYER2), {"n1": report}))
    assert not list(unplanned(planned(LAYER2 | NOWHERE), {"n1": report}, (), [f"{VIP}/32"]))


@pytest.mark.parametrize("report", [speaker("bgp", up=True), by_status("bgp")])
def test_an_address_that_would_lose_its_routes_and_keep_layer_2(report):
    (refusal,) = unplanned(planned(LAYER2, BGP | NOWHERE, PEER), {"n1": report})
    assert "is announced by BGP today" in refusal
    assert not list(unplanned(planned(BGP | {"spec": {"aggregationLength": 24}}, PEER), {"n1": report}))


def test_metallb_reports_routes_also_without_a_router():
    assert not list(unplanned(planned(LAYER2, BGP), {"n1": speaker("bgp")}))


def test_a_session_that_vipring_would_not_have():
    elsewhere = planned(BGP, PEER | {"spec": PEER["spec"] | NOWHERE["spec"]})
    (refusal,) = unplanned(elsewhere, {"n1": speaker(up=True)})
    assert refusal.startswith(f"n1 has a BGP session with {ROUTER} today")
    named = by_status("bgp", "router", terms=StatusTerms((), {"router": ROUTER}))
    assert list(unplanned(planned(BGP), {"n1": named})) == [refusal]


@pytest.mark.parametrize("before", [WORKING, dict.fromkeys(NODES, SpeakerReport())], ids=["seen", "implied"])
@pytest.mark.parametrize("advertisement", [BGP, BGP | {"spec": {"aggregationLength": 24}}])
def test_a_new_speaker_needs_its_sessions_and_its_routes(before, advertisement):
    baseline = baseline_of(planned(advertisement, PEER), before)
    assert not unmet(baseline, before | {"n1": speaker("bgp", up=True, ours=True)}, "n1")
    (line,) = unmet(baseline, before | {"n1": speaker(up=True, ours=True)}, "n1")
    assert line.startswith("n1 does not announce 198.19.200.")
    for up in (False, None):
        assert (
            unmet(baseline, before | {"n1": speaker(up=up, ours=True)}, "n1")[0]
            == f"n1 has no BGP session with {ROUTER}"
        )


def test_status_objects_show_the_sessions_where_metrics_cannot_be_read():
    result = planned(BGP, PEER)
    terms = StatusTerms((), {"router": ROUTER}, announcements.routed(result))
    baseline = baseline_of(result, WORKING)
    assert not unmet(baseline, {"n1": by_status("bgp", "router", ours=True, terms=terms)}, "n1")
    assert unmet(baseline, {"n1": by_status("bgp", "other", ours=True, terms=terms)}, "n1")


def test_an_address_on_layer_2_is_missed_whichever_node_was_replaced():
    result = planned(LAYER2)
    owner = result.owners[VIP].node
    other = next(node for node in NODES if node != owner)
    silent = dict.fromkeys(NODES, speaker())
    baseline = baseline_of(result, silent | {owner: speaker("layer2")})
    assert unmet(baseline, silent, other) == [f"nobody announces {VIP} on layer 2, where {owner} should"]
    assert not unmet(baseline, silent | {other: speaker("layer2")}, other)
    assert not unmet(baseline, silent | {owner: SpeakerReport()}, other)


def test_what_was_missing_before_is_excused_but_not_in_a_second_run():
    result = planned(BGP, PEER)
    reports = WORKING | {"n1": speaker(up=False, ours=True)}
    first = baseline_of(result, reports)
    assert not unmet(first, reports, "n1")
    refusals, (note,) = announcements.routers_down(first, reports)
    assert (refusals, "down today on n1" in note) == ([], True)
    assert unmet(baseline_of(result, reports, replaced=["n1"]), reports, "n1")
    assert not unmet(baseline_of(result, reports, replaced=["n1"], skipped_peers=[ROUTER]), reports, "n1")


def test_a_router_that_is_down_for_all_must_be_skipped():
    result = planned(BGP, PEER)
    reports = dict.fromkeys(NODES, speaker("bgp", up=False))
    (refusal,), _ = announcements.routers_down(baseline_of(result, reports), reports)
    assert refusal.endswith(f"--skip-peer {ROUTER}")
    assert announcements.routers_down(baseline_of(result, reports, skipped_peers=[ROUTER]), reports) == (
        [],
        [],
    )


@pytest.mark.parametrize(
    ("later", "stops"),
    [
        ({"endpoints": ["n2"]}, False),
        ({"endpoints": []}, False),
        ({"endpoints": ["n1"]}, True),
        ({"endpoints": ["elsewhere"]}, True),
    ],
)
def test_pods_may_move_or_end_meanwhile(later, stops):
    baseline = baseline_of(planned(BGP, PEER, policy="Local"), WORKING)
    now = baseline.following(planned(BGP, PEER, policy="Local", **later))
    assert bool(unmet(now, {"n1": speaker(up=True, ours=True)}, "n1")) == stops


@pytest.mark.parametrize(
    ("place", "router"),
    [
        ("198.18.0.1:179@red", "198.18.0.1"),
        ("[2001:2::1]:179", "2001:2::1"),
        ("2001:2:0::1:179", "2001:2::1"),
        ("eth1:179", "eth1"),
        ("[2001:2::1]:179 from 2001:2::5", "2001:2::1"),
    ],
)
def test_a_session_that_is_down_is_named_with_its_last_error(place, router):
    class Status:
        peers = (PeerStatus(place, 1, 2, "active", "", "Unsupported Capability"),)

    line = announcements.sessions_down(Status, "n1", announcements.Baseline())
    assert line.startswith(f"n1 has no BGP session with {place} (Unsupported Capability)")
    assert not announcements.sessions_down(
        Status, "n1", announcements.Baseline(skipped_peers=frozenset({router}))
    )


def test_a_second_run_excuses_no_address_on_layer_2():
    result = planned(LAYER2)
    silent = dict.fromkeys(NODES, speaker())
    owner = result.owners[VIP].node
    other = next(node for node in NODES if node != owner)
    first = baseline_of(result, silent)
    (note,) = announcements.excused_notes(first)
    assert note.endswith(f"{VIP} on {owner}")
    assert not unmet(first, silent, *NODES)
    assert unmet(baseline_of(result, silent, replaced=[other]), silent, other)
    skipping = baseline_of(result, silent, replaced=[other], skipped_addresses=[f"{VIP}/32"])
    assert not unmet(skipping, silent, *NODES)


def sessions(places, *ups):
    lines = [f'metallb_bgp_session_up{{peer="{place}"}} {up}' for place, up in zip(places, ups, strict=True)]
    return "\n".join(["metallb_k8s_client_config_loaded_bool 1.0", *lines])


def status_of(places, *ups):
    states = ["established" if up else "active" for up in ups]
    return SimpleNamespace(
        peers=[PeerStatus(place, 1, 2, state, "") for place, state in zip(places, states, strict=True)]
    )


@pytest.mark.parametrize("second", [":179@red", ":1179", ":179 from 198.18.0.12"])
@pytest.mark.parametrize(
    ("before", "after", "stops"),
    [((1, 0), (1, 0), False), ((1, 0), (0, 0), True), ((1, 1), (1, 0), True), ((0, 0), (0, 0), False)],
)
def test_a_dead_session_does_not_excuse_another_with_the_same_router(second, before, after, stops):
    places = f"{ROUTER}:179", ROUTER + second
    baseline = baseline_of(planned(PEER), {"n1": from_metrics(sessions(places, *before), ours=False)})
    assert bool(unmet(baseline, {"n1": from_metrics(sessions(places, *after), ours=True)}, "n1")) == stops
    assert bool(announcements.sessions_down(status_of(places, *after), "n1", baseline)) == stops
    assert bool(list(announcements.excused_notes(baseline))) == (before == (1, 0))


def test_a_session_that_was_down_is_excused_on_a_node_outside_the_plan():
    result = planned(BGP, PEER)
    reports = WORKING | {"excluded": speaker(up=False)}
    status = status_of([f"{ROUTER}:179"], 0)
    baseline = baseline_of(result, reports)
    assert not announcements.sessions_down(status, "excluded", baseline)
    refusals, (note,) = announcements.routers_down(baseline, reports)
    assert (refusals, "down today on excluded" in note) == ([], True)
    assert announcements.sessions_down(
        status, "excluded", baseline_of(result, reports, replaced=["excluded"])
    )
