"""A pytest plugin that compares what a test records with a file (docs/internals/testing.md#recorded-outputs).

The outputs of FOLDER/test_NAME.py are in FOLDER/recorded/NAME.txt, under a heading for each test.
"""

import functools
import re
from collections.abc import Callable, Generator, Iterable
from pathlib import Path

import pytest

recorded = pytest.mark.recorded
_lines: list[str] = []
_results: list[Callable[[], Iterable[str]]] = []
"""What describes each result that the running test has got from a function that `recording` has wrapped."""
_tests: dict[Path, set[str]] = {}
"""The names of all tests in each collected file, whether or not they were selected."""


def record(*values: object) -> None:
    """Add values to the output of the running test. They must not depend on a seed, the clock or the machine."""
    _lines.extend(line.rstrip() for value in values for line in str(value).splitlines())


def recording(function: Callable, describe: Callable) -> Callable:
    """Wrap a function, so that a test with `@recorded` records the lines which `describe` makes of each result."""

    @functools.wraps(function)
    def wrapped(*arguments, **keywords):
        result = function(*arguments, **keywords)
        _results.append(functools.partial(describe, result))
        return result

    return wrapped


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record", action="store_true", help="write the recorded outputs anew (without -n)")


def pytest_cmdline_main(config: pytest.Config) -> None:
    if config.getoption("record") and config.getoption("numprocesses", None):
        raise pytest.UsageError(
            "--record cannot be used with -n: the workers would overwrite each other's files"
        )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "recorded: compares the results of functions that `recording` wraps with a file"
    )


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _tests.setdefault(collector.path, set()).update(test.name for test in report.result)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    _lines.clear()
    _results.clear()
    yield
    if item.get_closest_marker("recorded"):
        for describe in _results:
            if _lines:
                _lines.append("")
            record(*describe())
    path = item.path.parent / "recorded" / f"{item.path.stem.removeprefix('test_')}.txt"
    outputs = _read(path)
    if item.config.option.record and (_lines or outputs):
        outputs[item.name] = list(_lines)
        _write(path, {name: lines for name, lines in outputs.items() if name in _tests[item.path] and lines})
    assert outputs.get(item.name, []) == _lines, (
        f"if the output is right, run `pytest --record {item.location[0]}`"
    )


@functools.cache
def _read(path: Path) -> dict[str, list[str]]:
    """The outputs by test. The result is cached, and --record changes it in place."""
    parts = re.split(r"^=== (.*)\n", path.read_text("utf-8") if path.exists() else "", flags=re.MULTILINE)
    return {name: text.splitlines() for name, text in zip(parts[1::2], parts[2::2], strict=True)}


def _write(path: Path, outputs: dict[str, list[str]]) -> None:
    path.parent.mkdir(exist_ok=True)
    lines = [line for name in sorted(outputs) for line in (f"=== {name}", *outputs[name])]
    path.write_text("".join(f"{line}\n" for line in lines), "utf-8")
