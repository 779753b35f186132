"""The work of `vipring plan` grows in proportion to the cluster.

Calls are counted, since seconds depend on the machine.
"""

import cProfile

import pytest
from typer.testing import CliRunner

from tests.unit.vipring.plan.clusters import SERVICES_A_NODE, SHAPES, cluster
from vipring.cli import app

FEW = 64
MANY = 640
LAYER2 = [shape for shape in SHAPES if shape != "BGP"]


def planned(shape, services, *flags):
    """The output, how often Python functions were entered, and the calls of each function by name."""
    text = cluster(shape, services)
    profile = cProfile.Profile()
    said = profile.runcall(CliRunner().invoke, app, ["plan", "-f", "-", *flags], text, catch_exceptions=False)
    assert said.exit_code == (shape == "too few addresses"), said.stdout[-500:]
    entries = profile.getstats()
    calls = sum(each.callcount for each in entries if not isinstance(each.code, str))
    return (
        said.stdout,
        calls,
        {getattr(each.code, "co_qualname", each.code): each.callcount for each in entries},
    )


@pytest.fixture(scope="module")
def fixed():
    """The calls of a plan of next to nothing, once all modules are imported."""
    return min(planned("one pool", 1)[1] for _ in range(2))


@pytest.mark.heavy
@pytest.mark.parametrize(("shape", "flags"), [*((shape, ()) for shape in LAYER2), ("one pool", ("--json",))])
def test_ten_times_the_objects_are_ten_times_the_work(fixed, shape, flags):
    _, few, _ = planned(shape, FEW, *flags)
    _, many, by_name = planned(shape, MANY, *flags)
    hashes = sum(count for name, count in by_name.items() if "sha256" in name)
    assert many - fixed <= 10.5 * (few - fixed)
    assert 0 < hashes <= MANY * (MANY // SERVICES_A_NODE), "the election needs one for each address and node"


def test_a_route_that_many_nodes_announce_is_worked_out_once():
    services = 320
    nodes = services // SERVICES_A_NODE
    said, _, by_name = planned("BGP", services)
    assert len(said.splitlines()) < services + nodes + 10
    assert by_name["Routes.route"] == by_name["Routes.set_address"] == services
