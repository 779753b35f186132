"""The relay is never worse than none: a sample of tests/lab/differential. `make test-differential` plays 500 situations."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from chaos import released
from tests.seed import chosen_seed

SAMPLE = 25
FAULTS_OF_THE_RELEASE = {
    "a stale connection hangs beside an unready Pod": (
        2602,
        "silent TCP: RESET without the relay, HANGS with it",
    ),
    "a lost entry resets its connection": (468, "silent TCP: GOES_ON without the relay, RESET with it"),
    "a short cut resets spread connections": (36, "busy TCP: GOES_ON without the relay, RESET with it"),
    "a short cut moves UDP flows": (8, "silent UDP: GOES_ON without the relay, RESET with it"),
}
"""For each fault a seed, and what is printed."""


def played(*words: str) -> subprocess.CompletedProcess:
    command = [sys.executable, "-m", "tests.lab.differential", *words]
    return subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False)


@pytest.mark.timeout(300)
def test_no_flow_fares_worse_with_the_relay():
    done = played(f"--seed={chosen_seed() * SAMPLE}", f"--count={SAMPLE}")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"\d better", done.stdout), "the relay did nothing"


@pytest.mark.slow(seconds=10)
def test_it_finds_the_faults_of_an_earlier_release():
    done = played(f"--release={released.THIRD}", *(str(seed) for seed, _ in FAULTS_OF_THE_RELEASE.values()))
    assert done.returncode == 1, done.stdout + done.stderr
    for fault, (seed, line) in FAULTS_OF_THE_RELEASE.items():
        assert f"{line}; Situation(seed={seed}," in done.stdout, f"{fault}\n{done.stdout}{done.stderr}"
