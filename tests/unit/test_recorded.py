"""The recorded outputs stay readable, and `--record` cannot lose any of them."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SHORTENED = re.compile(r"^.*(?:…|… [0-9a-f]{8}|: \d+ changes)$", re.MULTILINE)
"""Matches a line that is cut off, that ends in a checksum, or that only counts the changes to another output."""
ECHO = """
import pytest
from tests.recorded import record

@pytest.mark.parametrize("word", ["chosen", "other"])
def test_echo(word):
    record(word * 50, word * 50)
"""


def test_no_recorded_line_is_a_checksum_or_cut_off() -> None:
    files = sorted((ROOT / "tests").glob("**/recorded/*.txt"))
    assert files
    assert [line for file in files for line in SHORTENED.findall(file.read_text("utf-8"))] == []


def run_pytest(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run pytest in a folder, with no plugins but xdist and the one under test."""
    command = [sys.executable, "-m", "pytest", "-p", "tests.recorded", "-p", "xdist.plugin", *arguments]
    environment = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


def test_recording_with_several_workers_is_refused(tmp_path: Path) -> None:
    result = run_pytest(tmp_path, "--record", "-n", "2")
    assert result.returncode == pytest.ExitCode.USAGE_ERROR
    assert "--record cannot be used with -n" in result.stderr


def test_recording_one_case_writes_whole_lines_keeps_the_other_cases_and_drops_former_ones(
    tmp_path: Path,
) -> None:
    (tmp_path / "test_a.py").write_text(ECHO)
    file = tmp_path / "recorded" / "a.txt"
    file.parent.mkdir()
    file.write_text("=== test_echo[former]\nstale\n=== test_echo[other]\nkept\n")
    assert run_pytest(tmp_path, "--record", "test_a.py::test_echo[chosen]").returncode == pytest.ExitCode.OK
    line = "chosen" * 50
    assert file.read_text() == f"=== test_echo[chosen]\n{line}\n{line}\n=== test_echo[other]\nkept\n"
