"""Hypothesis profiles: `gate` repeats the same examples every time, `hunt` looks for others and longer.

`mutate` is `gate` without shrinking. Choose with VIPRING_HYPOTHESIS. Examples are not timed: the machine may be busy.
"""

import gc
import os
import shutil
import sys
import tempfile
import traceback
from collections.abc import Generator
from typing import NoReturn

import pytest
from hypothesis import HealthCheck, Phase, settings

from chaos.lab.kubernetes.programs import ON_PATH

pytest_plugins = ["tests.selection", "tests.guard", "tests.privatehome", "tests.recorded"]
# pytest explains a failed assert only in test files, and in the support modules named here.
pytest.register_assert_rewrite(
    "tests.chart.rendered",
    "tests.interop.rings",
    "tests.kube.configured",
    "tests.kube.migration",
    "tests.kube.nodeless",
    "tests.kube.release",
    "tests.lab.support.demo_runs",
    "tests.lab.support.scenario_runs",
    "tests.lab.support.services",
    "tests.lab.support.page_process",
    "tests.lab.support.prometheus_api",
    "tests.lab.support.responder.responder_runs",
    "tests.property.reconcile_world",
    "tests.simulation.gossip.rings",
    "tests.unit.announcer.bgp.pair",
    "tests.unit.announcer.claims_bench",
    "tests.unit.announcer.healprobes_bench",
    "tests.unit.gossip.lane_bench",
    "tests.unit.pages",
    "tests.unit.speaker.relay.planning.planner_bench",
    "tests.unit.speaker.relay.probing.probes_bench",
    "tests.unit.speaker.states",
    "tests.unit.vipring.migrate.announcing",
)

settings.register_profile("gate", deadline=None, print_blob=True, derandomize=True)
settings.register_profile("hunt", deadline=None, print_blob=True, max_examples=5000)
settings.register_profile(
    "mutate",
    settings.get_profile("gate"),
    phases=[Phase.explicit, Phase.generate],
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),
)
settings.load_profile(os.environ.get("VIPRING_HYPOTHESIS", "gate"))

# The kubectl of `make kube-tools` comes before the machine's.
os.environ["PATH"] = f"{ON_PATH}{os.pathsep}{os.environ.get('PATH', os.defpath)}"

_status = int(pytest.ExitCode.INTERNAL_ERROR)
_scratch: list[str] = []


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Keep the files of the tests where they go with the run, unless --basetemp names another place."""
    if config.option.basetemp is None:
        _scratch.append(tempfile.mkdtemp(prefix="vipring-tests-"))
        config.option.basetemp = f"{_scratch[0]}/tests"


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Run the garbage collector less often: modules, tests and simulations are millions of objects that stay."""
    gc.set_threshold(50_000)
    try:
        return (yield)
    finally:
        _collect_garbage()


@pytest.fixture(scope="module", autouse=True)
def _no_leaks_in_file() -> Generator[None]:
    """Collect garbage after each file, so that a socket or file that was left open fails the file's last test."""
    yield
    _collect_garbage()


@pytest.fixture(scope="session", autouse=True)
def _no_leaks_in_session() -> Generator[None]:
    """pytest looks for leaks when it exits, but by then a worker can no longer report them."""
    yield
    gc.unfreeze()
    gc.collect()


def _collect_garbage() -> None:
    """Free what is unreachable, and hide the rest from the collector, which would scan it again and again."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> None:
    """Let Ctrl-C end the run also where a task group has wrapped it, which pytest takes for a failed test."""
    raised = call.excinfo.value if call.excinfo is not None else None
    if isinstance(raised, BaseExceptionGroup) and raised.subgroup(KeyboardInterrupt):
        raise KeyboardInterrupt


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(exitstatus: int) -> None:
    global _status  # noqa: PLW0603 - pytest hands the status to this hook only
    _status = int(exitstatus)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_unconfigure(config: pytest.Config) -> Generator[None]:
    """End without dismantling the interpreter.

    msgspec 0.22 sometimes crashes while its Struct types are collected at exit (msgspec/msgspec#717), which would
    turn a finished run into a segmentation fault.
    """
    if _status == pytest.ExitCode.INTERRUPTED:
        # What Ctrl-C has torn apart is no finding.
        if not hasattr(config, "workerinput"):
            print("stopped by KeyboardInterrupt", file=sys.stderr)
        _end(_status)
    try:
        yield
    except Exception:  # noqa: BLE001 - whatever a plugin found at the end
        traceback.print_exc()
        _end(_status or int(pytest.ExitCode.TESTS_FAILED))
    _end(_status)


def _end(status: int) -> NoReturn:
    for directory in _scratch:
        shutil.rmtree(directory, ignore_errors=True)
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(status)
