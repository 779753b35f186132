"""The plugins behind the make targets: stages, the sample of slow tests, and the guard of the marker `system`."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.selection import MAIN

ROOT = Path(__file__).parents[2]

MARKED = """
import pytest
def test_plain(): ...
@pytest.mark.system
def test_system(): ...
@pytest.mark.system
@pytest.mark.heavy
def test_heavy(): ...
@pytest.mark.system
@pytest.mark.alone
def test_alone(): ...
@pytest.mark.slow(seconds=10)
@pytest.mark.parametrize("number", range(20))
def test_slow(number): ...
"""

GUARDED = """
import socket, subprocess, sys, pytest
def test_socket(): socket.socket().close()
def test_program(): subprocess.run(["vipring-no-such-program"])
@pytest.mark.system
def test_marked(): socket.socket().close()
def test_python(): subprocess.run([sys.executable, "-c", ""])
def test_pair():
    for end in socket.socketpair(): end.close()
def test_leak():
    cycle = [open(__file__)]
    cycle.append(cycle)
"""


@pytest.fixture
def run(tmp_path):
    """Run pytest on a copy of the plugins, with the given files as its only tests."""
    (tmp_path / "tests").mkdir()
    for name in (
        "__init__",
        "conftest",
        "guard",
        "namespaces",
        "privatehome",
        "recorded",
        "seed",
        "selection",
    ):
        shutil.copy(ROOT / f"tests/{name}.py", tmp_path / "tests")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)

    def run(files, *options, **environment):
        for name, text in files.items():
            (tmp_path / "tests" / name).parent.mkdir(exist_ok=True)
            (tmp_path / "tests" / name).write_text(text)
        command = [sys.executable, "-m", "pytest", *options]
        return subprocess.run(
            command, cwd=tmp_path, env=os.environ | environment, capture_output=True, text=True, check=False
        )

    return run


def selected(done):
    return re.findall(r"::test_(\S+)", done.stdout)


@pytest.mark.heavy
def test_each_test_is_in_one_stage(run):
    files = {"unit/test_a.py": MARKED, "lab/test_b.py": "def test_lab(): ..."}
    stages = {"check": ["plain"], "heavy": ["heavy"], "system": ["system", "lab"], "alone": ["alone"]}
    for stage, names in stages.items():
        assert selected(run(files, "--co", "-q", "--slow=none", f"--stage={stage}")) == names


@pytest.mark.heavy
def test_each_test_is_in_one_suite(run):
    files = {
        "unit/test_a.py": MARKED,
        "lab/test_new.py": "def test_new(): ...",
        "lab/test_responder.py": MARKED.replace("test_", "test_listed_"),
    }

    def suite(name, *options):
        return selected(run(files, "--co", "-q", f"--suite={name}", *options))

    main = suite("main")
    assert main == ["plain", "listed_plain", "listed_system", "listed_alone"]
    assert sorted(main + suite("extended")) == sorted(suite("all"))
    assert suite("main", "--stage=system") == ["listed_plain", "listed_system"]


@pytest.mark.heavy
def test_every_entry_of_the_main_suite_names_a_test():
    command = [sys.executable, "-m", "pytest", "--co", "-q", "--suite=main", *MAIN]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [name for name in MAIN if name not in done.stdout] == []


@pytest.mark.heavy
def test_the_sample_is_bounded_and_follows_its_seed(run):
    options = ("--co", "-q", "-k", "test_slow", "--slow=sample", "--sample-seconds=35")
    first, again, other = (
        selected(run({"test_a.py": MARKED}, *options, VIPRING_SAMPLE=seed)) for seed in "112"
    )
    assert len(first) == len(other) == 3
    assert first == again != other


@pytest.mark.heavy
@pytest.mark.system
def test_a_worker_reports_an_unmarked_socket_or_program_and_a_leak(run):
    done = run({"test_a.py": GUARDED}, "-n1")
    assert done.returncode == 1
    assert selected(done) == ["socket", "program", "leak"]
    assert "This test opens a network socket: mark it with @pytest.mark.system" in done.stdout
    assert "This test runs vipring-no-such-program: mark it with @pytest.mark.system" in done.stdout
