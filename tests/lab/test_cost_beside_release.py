"""CPU time and memory, beside a release's in the same run.

Both sides share the machine's load, so it need not be quiet.
"""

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


def planning_ratio():
    """Of the smallest cluster, where a death changes most. One pair of deaths is off by a tenth, so it takes many."""
    ratios = []
    while not ratios or undecided(ratios, relay_planning.MAX_RATIO):
        ratios.append(relay_planning.ratio(1000, *CLUSTERS[0], runs=45))
    return statistics.median(ratios)


def test_the_relays_planning_after_a_death():
    """The baseline is 0.2.0, because 0.3.0 is slower."""
    assert planning_ratio() <= relay_planning.MAX_RATIO


@pytest.mark.slow(seconds=10)
def test_that_comparison_sees_the_slowdown_of_a_release(monkeypatch):
    monkeypatch.setattr(relay_planning, "RELEASE", released.V0_3_0)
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
