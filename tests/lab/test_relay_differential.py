"""A sample of tests/lab/differential. `make test-differential` plays all its seeds."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from chaos import released
from tests.lab.differential.faults import BROKEN, KEPT, NO_RESET
from tests.seed import chosen_seed

SITUATIONS = 7
SCHEDULES = 2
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
FAULTS_OF_0_5_0 = {
    "a pause of the owner resets its connections": (9, BROKEN),
    "a dead owner's idle clients hang": (6, NO_RESET),
}


def played(*words: str) -> subprocess.CompletedProcess:
    command = [sys.executable, "-m", "tests.lab.differential", *words]
    return subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False)


@pytest.mark.timeout(300)
def test_no_flow_fares_worse_with_the_relay():
    done = played("--only=situations", f"--seed={chosen_seed() * SITUATIONS}", f"--count={SITUATIONS}")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"\d better", done.stdout), "the relay did nothing"


@pytest.mark.timeout(300)
def test_short_faults_break_no_connection_and_a_death_leaves_none_hanging():
    done = played("--only=schedules", f"--seed={chosen_seed() * SCHEDULES}", f"--count={SCHEDULES}")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(rf"\d {KEPT}", done.stdout), "no connection was opened"


@pytest.mark.slow(seconds=10)
def test_it_finds_the_faults_of_an_earlier_release():
    done = played(
        "--only=situations",
        f"--release={released.V0_2_0}",
        *(str(seed) for seed, _ in FAULTS_OF_THE_RELEASE.values()),
    )
    assert done.returncode == 1, done.stdout + done.stderr
    for fault, (seed, line) in FAULTS_OF_THE_RELEASE.items():
        assert f"{line}; Situation(setting=Setting(seed={seed}," in done.stdout, (
            f"{fault}\n{done.stdout}{done.stderr}"
        )


@pytest.mark.slow(seconds=5)
@pytest.mark.parametrize("fault", FAULTS_OF_0_5_0)
def test_the_schedules_find_the_faults_of_0_5_0(fault):
    seed, failure = FAULTS_OF_0_5_0[fault]
    done = played("--only=schedules", f"--release={released.V0_5_0}", str(seed))
    assert done.returncode == 1, done.stdout + done.stderr
    assert failure in done.stdout, done.stdout + done.stderr
