"""The recorded outputs stay readable, and `--record` cannot lose any of them."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
CHECKSUM = re.compile(r"… [0-9a-f]{8}$", re.MULTILINE)


def test_no_recorded_line_is_a_checksum() -> None:
    files = sorted((ROOT / "tests").glob("**/recorded/*.txt"))
    assert files
    assert [file for file in files if CHECKSUM.search(file.read_text("utf-8"))] == []


def test_recording_with_several_workers_is_refused() -> None:
    command = [sys.executable, "-m", "pytest", "--record", "-n", "2", "--collect-only", __file__]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == pytest.ExitCode.USAGE_ERROR
    assert "--record cannot be used with -n" in result.stderr
