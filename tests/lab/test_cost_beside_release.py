"""CPU time and memory, beside a release's in the same run.

Both sides share the machine's load, so it need not be quiet.
"""

import shutil
import statistics
import subprocess
import sys

import msgspec
import pytest

from bench import relay_planning, speaker_rest
from bench.limits import undecided
from bench.relay_verdict import CLUSTERS
from chaos import released

pytestmark = pytest.mark.timeout(900)
SLOWDOWN = """
import time

def _slower(method):
    def call(*arguments):
        began = time.process_time()
        result = method(*arguments)
        until = began + 1.5 * (time.process_time() - began)
        while time.process_time() < until:
            pass
        return result
    return call

RelayCore.handle_timer = _slower(RelayCore.handle_timer)
RelayCore.take_outputs = _slower(RelayCore.take_outputs)
"""
"""Appended to speaker/relay/core.py, it makes the core's work take half as long again."""


def planning_ratio():
    """Of the smallest cluster, where a death changes most. One pair of deaths is off by a tenth, so it takes many."""
    ratios = []
    while not ratios or undecided(ratios, relay_planning.MAX_RATIO):
        ratios.append(relay_planning.ratio(1000, *CLUSTERS[0], runs=45))
    return statistics.median(ratios)


def test_the_relays_planning_after_a_death():
    assert planning_ratio() <= relay_planning.MAX_RATIO


@pytest.mark.slow(seconds=10)
def test_that_comparison_sees_a_planted_slowdown(monkeypatch, tmp_path):
    for entry in released.sources(released.LATEST).iterdir():
        if entry.name == "speaker":
            shutil.copytree(entry, tmp_path / entry.name)
        else:
            (tmp_path / entry.name).symlink_to(entry)
    with (tmp_path / "speaker/relay/core.py").open("a") as core:
        core.write(SLOWDOWN)
    monkeypatch.setattr(released, "sources", lambda _commit: tmp_path)
    assert planning_ratio() < 1 / relay_planning.MAX_RATIO


@pytest.mark.slow(seconds=50)
def test_an_idle_speaker(tmp_path):
    runs = []
    while not runs or any(
        undecided([one.found for one in each], each[0].bound) for each in zip(*runs, strict=True)
    ):
        facts = tmp_path / f"{len(runs)}.json"
        command = [sys.executable, "-m", "bench.speaker_rest", "--services=10", "--settle=5", "--seconds=20"]
        # Its exit status also counts the absolute limits, which need a quiet machine.
        done = subprocess.run([*command, f"--json={facts}"], capture_output=True, text=True, check=False)
        assert facts.exists(), done.stdout + done.stderr
        (row,) = msgspec.json.decode(facts.read_bytes(), type=speaker_rest.Facts).rows
        runs.append(speaker_rest.release_limits(row))
        print(done.stdout)
    for each in zip(*runs, strict=True):
        assert statistics.median(one.found for one in each) <= each[0].bound, each
