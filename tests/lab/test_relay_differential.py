"""A sample of tests/lab/differential. `make test-differential` plays all its seeds."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.differential.faults import BROKEN, KEPT, NO_RESET
from tests.seed import chosen_seed

SITUATIONS = 7
SCHEDULES = 2
WORSE_SITUATIONS = {
    "unmarked-searches": {
        2602: "silent TCP: RESET without the relay, HANGS with it",
        468: "silent TCP: GOES_ON without the relay, RESET with it",
    },
    "no-grace-period": {36: "busy TCP: GOES_ON without the relay, RESET with it"},
    "early-deletions": {8: "silent UDP: GOES_ON without the relay, RESET with it"},
}
"""For each planted fault, the seeds that find it and what they print."""
FAILED_SCHEDULES = {"no-grace-period": (9, BROKEN), "no-client-probes": (6, NO_RESET)}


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


@pytest.mark.slow(seconds=4)
@pytest.mark.parametrize("fault", WORSE_SITUATIONS)
def test_the_situations_find_a_planted_fault(fault):
    lines = WORSE_SITUATIONS[fault]
    done = played("--only=situations", f"--plant={fault}", *map(str, lines))
    assert done.returncode == 1, done.stdout + done.stderr
    for seed, line in lines.items():
        assert f"{line}; Situation(setting=Setting(seed={seed}," in done.stdout, done.stdout + done.stderr


@pytest.mark.slow(seconds=5)
@pytest.mark.parametrize("fault", FAILED_SCHEDULES)
def test_the_schedules_find_a_planted_fault(fault):
    seed, failure = FAILED_SCHEDULES[fault]
    done = played("--only=schedules", f"--plant={fault}", str(seed))
    assert done.returncode == 1, done.stdout + done.stderr
    assert failure in done.stdout, done.stdout + done.stderr
