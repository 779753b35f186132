"""A pytest plugin that selects the tests of a make target, and puts the unit tests first.

The markers are described in pyproject.toml. Without the options below, pytest runs whatever it is given.
"""

import itertools
import math
import os
import random
from collections import defaultdict
from pathlib import Path

import pytest

from tests.seed import resolved_seed

TESTS = Path(__file__).parent
ORDER = (
    "unit",
    "released",
    "property",
    "simulation",
    "fuzz",
    "chart",
    "site",
    "contract",
    "lab",
    "interop",
    "kube",
    "kernels",
)
STAGES = ("alone", "heavy", "system", "check")
"""A test with several markers belongs to the first stage that matches."""
SYSTEM_FOLDERS = ("chart", "contract", "lab", "interop", "kube", "kernels")
"""Every test in these folders has the marker `system`."""
MAIN = (
    "tests/unit/reporter/test_main.py",
    "tests/unit/speaker/relay/test_shell.py",
    "tests/unit/vipring/doctor/test_api_address.py",
    "tests/simulation/options",
    "tests/lab/test_relay_rules.py",
    "tests/lab/test_responder.py",
    "tests/lab/test_ping.py",
    "tests/lab/test_failover_time.py",
    "tests/lab/test_scenarios.py::test_scenario[restart-speaker]",
)
"""The folders, files and tests that a plain `make test` runs beside the stage check, except those marked slow or heavy.

They may need only the packages of `tools/setup-tools.sh main`. Every other test belongs to `make test-extended`.
"""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--stage",
        choices=STAGES,
        help="run one stage: a test belongs to the stage of its marker, and to check if it has none",
    )
    parser.addoption(
        "--suite",
        choices=("main", "extended", "all"),
        default="all",
        help="main is what a plain make test runs, and extended is the rest",
    )
    parser.addoption(
        "--slow",
        choices=("none", "sample", "all"),
        default="all",
        help="which of the tests marked slow run; VIPRING_SAMPLE or else VIPRING_SEED picks the sample",
    )
    # The lossy rings of tests/interop must fit into the sample.
    parser.addoption(
        "--sample-seconds", type=float, default=110, help="size of the sample, by the markers' estimates"
    )


def pytest_configure() -> None:
    # Workers inherit the environment. Each must collect the same tests, so the seed is drawn once.
    if os.environ.get("VIPRING_SEED") == "random":
        os.environ["VIPRING_SEED"] = str(resolved_seed())


def pytest_report_header(config: pytest.Config) -> list[str]:
    if config.option.slow != "sample":
        return []
    return [f"sample of the slow tests: VIPRING_SAMPLE={_sample_seed()}"]


def _sample_seed() -> int:
    """VIPRING_SAMPLE picks another sample, and leaves the seed of the tests as it is."""
    return int(os.environ.get("VIPRING_SAMPLE") or resolved_seed())


def folder(item: pytest.Item) -> str | None:
    """The folder of tests/ that holds a test, or None for a test outside tests/."""
    return item.path.relative_to(TESTS).parts[0] if item.path.is_relative_to(TESTS) else None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """The main suite's later stages lie in a few files. Importing all others would take longer than some of them."""
    if config.option.suite != "main" or config.option.stage in (None, "check"):
        return None
    paths = (TESTS.parent / name.partition("::")[0] for name in MAIN)
    wanted = any(
        path.is_relative_to(collection_path) or collection_path.is_relative_to(path) for path in paths
    )
    return None if wanted else True


def pytest_itemcollected(item: pytest.Item) -> None:
    if folder(item) in SYSTEM_FOLDERS:
        item.add_marker(pytest.mark.system)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    # The sample is drawn before the stage is applied, so that the stages of one run share it.
    seconds = {"none": -math.inf, "sample": config.option.sample_seconds, "all": math.inf}[config.option.slow]
    left_out = _outside_sample(items, seconds)
    if config.option.stage is not None:
        left_out |= {item for item in items if _stage(item) != config.option.stage}
    if config.option.suite != "all":
        left_out |= {item for item in items if _suite(item) != config.option.suite}
    config.hook.pytest_deselected(items=[item for item in items if item in left_out])
    items[:] = sorted((item for item in items if item not in left_out), key=_position)


def _outside_sample(items: list[pytest.Item], seconds: float) -> set[pytest.Item]:
    """The slow tests that do not fit into a sample of so many seconds. A marked file is taken whole, or not at all."""
    groups = defaultdict(list)
    for item in items:
        for node, marker in itertools.islice(item.iter_markers_with_node("slow"), 1):
            groups[node.nodeid, marker.kwargs["seconds"]].append(item)
    left_out = set()
    for name, cost in random.Random(_sample_seed()).sample(sorted(groups), len(groups)):
        if cost <= seconds:
            seconds -= cost
        else:
            left_out.update(groups[name, cost])
    return left_out


def _stage(item: pytest.Item) -> str:
    return next((name for name in STAGES if item.get_closest_marker(name)), "check")


def _suite(item: pytest.Item) -> str:
    if item.get_closest_marker("slow") or item.get_closest_marker("heavy"):
        return "extended"
    file = item.nodeid.partition("::")[0]
    listed = item.nodeid in MAIN or file in MAIN or file.rpartition("/")[0] in MAIN
    return "main" if listed or _stage(item) == "check" else "extended"


def _position(item: pytest.Item) -> int:
    name = folder(item)
    return ORDER.index(name) if name in ORDER else len(ORDER)
