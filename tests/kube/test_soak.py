"""A few rounds of the soak. Two negative controls plant a leak and a stale rule under this test."""

import json
import subprocess
import sys

import pytest


@pytest.mark.alone
@pytest.mark.slow(seconds=300)
@pytest.mark.timeout(900)
def test_a_short_soak(tmp_path):
    command = [sys.executable, "-m", "chaos.soak", "--minutes=4", "--seed=2", f"--out={tmp_path}"]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(done.stdout)
    assert done.returncode == 0, done.stdout
    assert json.loads((tmp_path / "result.json").read_text())["growth"], "too few rounds to judge growth"
