"""The responder's end and the lab without pidfd_open, memfd_create and mount_setattr."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.parametrize("how", ["ENOSYS", "EPERM", "missing"])
def test_a_child_is_reaped_and_a_container_runs(how: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "tests.lab.support.old_platform", how],
        capture_output=True,
        text=True,
        timeout=50,
        check=False,
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])},
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert json.loads(done.stdout) == ["ended with status 3", "read-only", "writable", "end"]
