"""The order, counts and steps of a forecast, and how much of it fits the screen."""

import io

import pytest
from msgspec.structs import replace
from rich.console import Console

from tests.applications import UNREACHABLE
from tests.unit.vipring.forecast.world import CLAIM, DIRECT, FRONT, ROUTED, SHOP, SITE, TRAEFIK, World
from vipring.forecast.counts import Cause, Count
from vipring.forecast.document import Forecast, ForecastError, exceeding, forecast
from vipring.forecast.render import show
from vipring.health.snapshot import Snapshot

NOTES = ["first", "second", "third", "fourth"]


def test_there_is_no_forecast_without_the_services():
    with pytest.raises(ForecastError, match=r"^services is forbidden$"):
        forecast(Snapshot(unread={"services": "services is forbidden"}))


def test_an_unknown_outage_comes_after_90_s_and_is_counted_apart():
    quick = {"tolerations": [{**UNREACHABLE, "tolerationSeconds": 10}]}
    found = forecast(World().set_sessions(hold_time_s=None).run(DIRECT, "n1", pod=quick).snapshot())
    assert [(row.name, row.today.outage) for row in found.rows] == [
        (DIRECT, "90s"),
        (ROUTED, "unknown"),
        (SITE, "10s"),
        (FRONT, "2s"),
    ]
    assert [each.today for each in found.deaths] == [Count(1, 1), Count(0, 1), Count(0, 1)]


def test_a_step_that_saves_one_service_gets_its_column():
    (death,) = forecast(World().snapshot(), "n1").deaths
    assert (death.today, death.after_step) == (Count(1, 0), Count(0, 0))


def test_a_part_that_is_not_followed_does_not_hide_another_unknown():
    snapshot = World().snapshot()
    site = replace(snapshot.topology.sites[0], unfollowed=("a plugin",), backends=("shop/absent",))
    found = forecast(replace(snapshot, topology=replace(snapshot.topology, sites=(site,))))
    assert exceeding(found, 3600) == ([], [SITE])


@pytest.mark.parametrize(
    ("metallb", "start"), [(False, "Let"), (True, "Once vipring has replaced MetalLB, let")]
)
def test_beside_metallb_a_row_gets_a_step_that_helps_only_with_vipring(metallb, start):
    step = World(metallb=metallb).run(SHOP, pod=CLAIM).step(SITE)
    assert step.text.startswith(f"{start} the reporter mark the Pods of the Deployment shop/shop, unless ")


def test_a_row_keeps_todays_step_if_the_outage_with_vipring_is_unknown():
    world = World(metallb=True)
    world.unread["kube-proxy"] = "forbidden"
    assert (world.row(ROUTED).with_vipring.outage, world.step(ROUTED).id) == ("unknown", "holdTime")


def test_the_causes_add_up_to_the_count_of_the_worst_node():
    world = World().set_sessions(hold_time_s=9).run(FRONT, "n2", labels=TRAEFIK).run(DIRECT, "n2", pod=CLAIM)
    for name, node in (("a", "n1"), ("b", "n2"), ("c", "n2")):
        world.run(f"apps/{name}", node, pod=CLAIM).add_ingress(name, f"apps/{name}")
    found = forecast(world.snapshot())
    assert (found.deaths[0].node, found.deaths[0].today.down) == ("n2", 6)
    assert found.causes == [
        Cause("n2", "singleNode", FRONT, volume=False, rows=["a", "b", "c", SITE]),
        Cause("n2", "notReplaced", "", volume=True, rows=[DIRECT]),
        Cause("n2", "singleNode", "", volume=False, rows=[FRONT]),
    ]


def test_the_warning_explains_the_largest_unknown_count_of_the_table():
    flags = ["--entryPoints.web.http.middlewares=shield@file"]
    world = World().run(FRONT, labels=TRAEFIK, pod={"containers": [{"args": flags}]})
    for name, node in (("a", "n1"), ("b", "n1"), ("c", "n3")):
        world.run(f"apps/{name}", node, pod=CLAIM).add_ingress(name, f"apps/{name}")
    found = forecast(world.snapshot())
    assert {each.node: each.today.unknown for each in found.deaths} == {"n1": 2, "n2": 4, "n3": 3}
    assert found.warnings == [
        "Unknown if n2 dies: a (the forecast cannot follow the Middleware shield@file) and 3 more."
    ]


def test_a_certain_outage_of_unknown_length_gets_a_warning_of_its_own():
    world = World().run(DIRECT, "n1")
    del world.lists["pods"][f"{DIRECT}-0"]
    (warning,) = forecast(world.snapshot()).warnings
    assert warning.startswith(f"Down for an unknown time: {DIRECT} (")


def screen(*, warnings, notes):
    empty = {"nodes": [], "node": None, "rows": [], "steps": [], "left_out": [], "deaths": []}
    found = Forecast(taken="", source="", load_balancer="vipring", warnings=warnings, notes=notes, **empty)
    show(Console(file=(out := io.StringIO()), width=80), found, everything=False)
    return out.getvalue().splitlines()


def test_notes_are_hidden_only_if_the_screen_would_exceed_29_lines():
    full = screen(warnings=["warning"] * 22, notes=NOTES)
    assert (len(full), full[-4:]) == (29, NOTES)
    assert screen(warnings=["warning"] * 23, notes=NOTES)[-2:] == ["first", "--all shows 3 more notes."]


def test_without_notes_the_screen_ends_without_an_empty_line():
    assert screen(warnings=[], notes=[]) == [
        "No LoadBalancer Service has both an address and a ready endpoint."
    ]
