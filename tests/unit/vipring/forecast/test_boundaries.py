"""The corner cases of a forecast, by their codes, and those of its screen."""

import io

import pytest
from rich.console import Console

from tests.edits import edited
from tests.unit.vipring.forecast.sketch import (
    APP,
    WORKLOAD,
    backend,
    installation,
    owner,
    pod,
    told,
    topology,
)
from tests.unit.vipring.forecast.world import DIRECT, ROUTED, SITE, World
from vipring.forecast.document import ForecastError, forecast
from vipring.forecast.outages import Step
from vipring.forecast.pods import Pods
from vipring.forecast.render import show
from vipring.forecast.steps import Steps
from vipring.health.snapshot import Snapshot
from vipring.health.topology import Router

SESSIONS = "speakers * status peers *"
ROUTERS = "topology routers *"


@pytest.fixture(scope="module")
def snapshot():
    return World().snapshot()


def outage_of(name, snapshot):
    (row,) = (row for row in forecast(snapshot).rows if row.name == name)
    return f"{row.today.outage} {row.today.cause}"


def first_risk(found, have, *, inside=False, **how):
    return told(Pods(found, have, Steps(Snapshot(), found, have, ())).risks(APP, inside=inside, **how))[0]


def screen(found):
    out = io.StringIO()
    show(Console(file=out, width=200), found, everything=False)
    return out.getvalue().splitlines()


def test_the_second_candidate_is_a_node_in_maintenance_if_there_is_one():
    world = World(nodes=5)
    world.lists["nodes"]["n5"]["metadata"]["labels"] = {"vipring.io/maintenance": "true"}
    plans = world.snapshot().topology.announcements.values()
    assert {plan.candidates[1] for plan in plans if plan.candidates} == {"n5"}


@pytest.mark.parametrize(
    "changes", [{"failure": "no answer"}, {"speakers": ()}], ids=["failure", "no speakers"]
)
def test_there_is_no_forecast_without_a_cluster_or_its_speakers(snapshot, changes):
    with pytest.raises(ForecastError):
        forecast(edited(snapshot, changes))


@pytest.mark.parametrize(("silence_s", "outage"), [(1, "2s"), (1.5, "10s"), (9, "10s"), (20, "30s")])
def test_a_takeover_needs_one_second_more_than_the_heartbeats(snapshot, silence_s, outage):
    assert outage_of(DIRECT, edited(snapshot, {"topology silence_s": silence_s})) == f"{outage} relay"


@pytest.mark.parametrize(("bfd_s", "outage"), [(1, "2s"), (1.5, "10s")])
def test_a_router_with_bfd_needs_one_second_more_than_its_profile(snapshot, bfd_s, outage):
    changes = {f"{SESSIONS} bfd": "up", f"{ROUTERS} bfd_s": bfd_s}
    assert outage_of(ROUTED, edited(snapshot, changes)).startswith(f"{outage} ")


def test_a_bfd_session_without_a_known_profile_has_unknown_timers(snapshot):
    assert outage_of(ROUTED, edited(snapshot, {f"{SESSIONS} bfd": "up"})) == "unknown unknown"


def test_a_bfd_session_that_is_down_earns_a_step_for_the_router(snapshot):
    found = forecast(edited(snapshot, {f"{SESSIONS} bfd": "down", f"{ROUTERS} bfd_s": 0.9}))
    assert [step.id for step in found.steps] == ["bfd"]


@pytest.mark.parametrize(("of_address", "of_router"), [(True, False), (False, True)])
def test_a_next_hop_floats_only_if_the_address_and_the_router_both_use_it(snapshot, of_address, of_router):
    changes = {"topology announcements * floating": of_address, f"{SESSIONS} floating_next_hops": of_router}
    assert outage_of(ROUTED, edited(snapshot, changes)) == "90s holdTime"


def test_one_silent_speaker_leaves_the_relays_help_unknown(snapshot):
    changes = {"speakers node=n2 status": None, "speakers node=n2 silence": "timeout"}
    assert outage_of(DIRECT, edited(snapshot, changes)) == "unknown unknown"


def test_a_site_without_a_known_entrance_is_unknown(snapshot):
    assert outage_of(SITE, edited(snapshot, {"topology sites * entrances": ()})) == "unknown unknown"


@pytest.mark.parametrize(("count", "outage"), [(32, "10s"), (33, "90s")])
def test_the_relay_notices_a_death_later_if_over_32_nodes_have_no_speaker(count, outage):
    workers = {f"worker{number}" for number in range(count)}
    found = topology(pod("worker0"), pod("n2"))
    assert first_risk(found, installation(watched=workers), avoided=True) == f"{outage} relay worker0"


def test_nobody_reports_a_node_without_a_speaker():
    found = topology(pod("worker"), pod("n2"))
    assert first_risk(found, installation(), avoided=True) == "90s notReported worker"


def test_the_relay_does_not_avoid_the_pods_of_a_service_that_prefers_its_zone():
    found = topology(backends={APP: backend(pod("n1"), pod("n2"), zoned=True)})
    assert first_risk(found, installation(), avoided=True) == "10s marked n1"


@pytest.mark.parametrize(
    ("servers", "inside", "expected"),
    [
        pytest.param(("n1", "n2", "n3"), False, "90s noResets n1", id="the node runs an API server"),
        pytest.param(("", "", ""), True, "90s noResets n1", id="the request comes from a proxy"),
        pytest.param(("", "", ""), False, "10s marked n1", id="neither"),
    ],
)
def test_missing_resets_count_only_for_proxies_and_api_servers(servers, inside, expected):
    found = topology(pod("n1"), pod("n2"), api_servers=servers)
    assert first_risk(found, installation(resets=False), inside=inside) == expected


def test_the_minimum_of_kedas_autoscaler_is_not_a_value_of_the_chart():
    traefik = owner(ingress="Traefik", chart="traefik", source="the values", autoscaler="ScaledObject web")
    found = topology(pod("n1"), owners={WORKLOAD: traefik})
    step = Steps(Snapshot(), found, installation(), ()).single_node(pod("n1"))
    assert (step.id, step.command) == ("replicas", "")
    assert "ScaledObject web" in step.text
    assert "minReplicas" not in step.text


@pytest.mark.parametrize(
    ("router", "has_command"),
    [
        pytest.param(Router(name="router"), True, id="BGPPeer"),
        pytest.param(Router(name="router", source="Git"), False, id="BGPPeer in Git"),
        pytest.param(Router(), False, id="ConfigMap"),
    ],
)
def test_only_a_bgp_peer_that_no_tool_manages_gets_a_command(router, has_command):
    step = Steps(Snapshot(), topology(), installation(), ()).hold_time("198.18.0.1", router)
    assert (step.id, bool(step.command)) == ("holdTime", has_command)


@pytest.mark.parametrize(
    ("name", "label"),
    [
        ("n1.twenty-three-letters", "n1.twenty-three-letters"),
        ("n1.eu-west.compute.internal", "n1"),
        ("twenty-three-letters-n1.test", "twenty-three-letters-n1"),
        ("a-worker-in-the-second-rack-n1.test", "...n-the-second-rack-n1"),
    ],
)
def test_a_long_node_name_loses_its_domain_and_then_its_start(snapshot, name, label):
    lines = screen(edited(forecast(snapshot), {"deaths 0 node": name}))
    assert lines[2].split()[0] == label


@pytest.mark.parametrize(("nodes", "last"), [(7, "n7"), (8, "2 others, at most")])
def test_the_first_screen_lists_seven_nodes_or_sums_up_those_after_the_sixth(nodes, last):
    lines = screen(forecast(World(nodes, reporters=("n1", "n2", "n3")).snapshot()))
    assert lines[8].startswith(f"{last} ")
    assert lines[9] == ""


@pytest.mark.parametrize(("length", "is_shown"), [(77, True), (78, False)])
def test_the_first_screen_shows_a_command_only_if_it_fits_80_columns(snapshot, length, is_shown):
    command = "x" * length
    lines = screen(edited(forecast(snapshot), {"steps": [Step("bfd", "Do it.", command, gain=1)]}))
    assert (f"   {command}" in lines) == is_shown
