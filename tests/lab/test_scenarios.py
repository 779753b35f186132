"""One short run of each scenario on a real lab: the figures are there and make sense.

At most two labs run at a time. The second runs the scenarios that mostly wait, which the bench also measures beside
others.
"""

from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path

import pytest

from bench.plan import plan_of
from chaos.results import Run
from chaos.scenarios import SCENARIOS
from tests.lab.support.scenario_runs import finish, in_background, start

pytestmark = [pytest.mark.alone, pytest.mark.timeout(300)]

LEEWAY = 4.0
"""Times may be this multiple of the promise, since two labs share the machine. test_failover_time.py has no leeway."""

SLOW_S = {
    "address-in-use": 45,
    "api-down": 75,
    "bgp-restart-holder-bird": 30,
    "cleared-padding": 30,
    "dead-data-path-restart": 70,
    "drain": 30,
    "ring-cut": 30,
    "upgrade-latest": 60,
}
"""The scenarios that are marked slow, and about how long each takes."""


def mostly_waits(scenario: str) -> bool:
    return plan_of(scenario, quick=False).beside


NAMES = sorted(
    (name for name, one in SCENARIOS.items() if one.in_tests and name != "power-off"),
    key=lambda name: (mostly_waits(name), name),
)
"""The background scenarios come last, when their results are there. test_failover_time.py runs power-off."""


@pytest.fixture(scope="module", autouse=True)
def background(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, Future[Run]]]:
    """The selected scenarios that mostly wait. They start with the first test of this module."""
    selected = [
        item.callspec.params["scenario"] for item in request.session.items if item.function is test_scenario
    ]
    directory = tmp_path_factory.mktemp("background")
    with in_background(filter(mostly_waits, selected), directory, leeway=LEEWAY) as runs:
        yield runs


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(name, marks=[pytest.mark.slow(seconds=SLOW_S[name])] if name in SLOW_S else [])
        for name in NAMES
    ],
)
def test_scenario(scenario: str, background: dict[str, Future[Run]], tmp_path: Path) -> None:
    if mostly_waits(scenario):
        only = background[scenario].result()
    else:
        facts = tmp_path / "facts.json"
        only = finish(start(scenario, facts), scenario, facts, leeway=LEEWAY)
    phases = only.phases
    if scenario == "node-returns":
        assert only.owner_after == only.victim != only.owner_before
        assert phases.announced_s is not None
        assert phases.announced_s > 0
    if scenario in {"restart-speaker", "node-returns", "partition", "cut-off", "ring-cut", "hang"}:
        # The claim is handed over, settled or kept; a hung owner's kernel goes on forwarding to its neighbours.
        assert only.lost == 0
    if scenario == "hang":
        assert only.moves, "nobody took over from a stalled node"
        assert only.strays == 0
    if scenario == "ring-cut":
        assert only.moves == 0
        assert only.owner_before == only.owner_after == only.victim
    if scenario == "link-down":
        assert phases.elected_s is not None, "nobody took the address over while the link was down"
    if scenario == "api-down":
        # An unallocated Service ends the run with an error.
        assert (only.lost, only.two_owners_s, only.no_owner_s) == (0, 0, 0)
        assert only.owner_before == only.owner_after == only.victim
        assert only.sent > 60 * 200
