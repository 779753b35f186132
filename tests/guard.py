"""A pytest plugin that keeps `make check` free of sockets and system packages.

A test without the marker `system` fails if it opens a network socket, or runs a program outside the virtual
environment. Python's audit events report both. They do not report what a child process does.
"""

import os
import shutil
import socket
import sys
import traceback
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.selection import folder

_used: list[str] = []
"""What the current phase of a test has used: its setup, call or teardown."""


def _record(event: str, arguments: tuple) -> None:
    if event == "socket.__new__":
        # Event loops and child processes use Unix socket pairs. -1 is the default family, or wraps a descriptor.
        used = arguments[1] not in (socket.AF_UNIX, -1) and "opens a network socket"
    elif event in ("subprocess.Popen", "os.posix_spawn"):
        used = not _in_venv(os.fsdecode(arguments[0])) and f"runs {os.fsdecode(arguments[0])}"
    elif event == "os.system":
        used = "runs a shell"
    else:
        return
    if used and not _importing():
        _used.append(used)


def _in_venv(program: str) -> bool:
    return Path(shutil.which(program) or program).parent == Path(sys.executable).parent


def _importing() -> bool:
    """Some libraries probe the machine when they are imported, and cope with any answer."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            return True
    return False


def pytest_configure() -> None:
    sys.addaudithook(_record)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logstart() -> None:
    _used.clear()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    used = _used[:1]
    report = yield
    _used.clear()
    if used and folder(item) is not None and item.get_closest_marker("system") is None:
        line = f"This test {used[0]}: mark it with @pytest.mark.system, so that make check leaves it out."
        report.longrepr = f"{line}\n\n{report.longreprtext}".strip()
        report.outcome = "failed"
    return report
