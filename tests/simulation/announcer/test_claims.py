"""Random schedules of faults.

A whole segment never has two owners for more than 0.5 s (0.8 s in schedules with bursts of loss). It never has none
for longer than the faults that are near in time allow (`bounds.py`). In the end it has the right one, and clients
reach it (`clients.py`).

VIPRING_SCHEDULES=10000 plays more of them; VIPRING_SEED=N begins with schedule N.
"""

import multiprocessing
import os
import pickle
import subprocess
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from typing import Final, NamedTuple

import pytest

from tests.seed import chosen_seed
from tests.simulation.announcer.clients import BrokenPromiseError
from tests.simulation.announcer.faults import Trial, shortest
from tests.simulation.announcer.schedule import draw

SCHEDULES: Final = int(os.environ.get("VIPRING_SCHEDULES", "30"))
A_PIECE: Final = 20
UNSORTED: Final = (16, 25, 36, 94, 117)
"""Schedules in which a node owns several addresses at once.

What it hands over, and when, would follow the order of a set.
"""


class Played(NamedTuple):
    """The worst times of some schedules, in seconds, and the first schedule that broke a promise.

    The times with two owners are kept by whether there were bursts of loss, and those with none by the bound that
    applied. Those in which clients missed an owner are kept by whether frames were lost.
    """

    worst_two: Mapping[bool, float]
    worst_none: Mapping[float, float]
    worst_missed: Mapping[bool, float]
    broken: int | None = None


def worst[T](*found: Mapping[T, float]) -> Mapping[T, float]:
    """The longest of each."""
    return {of: max(one.get(of, 0.0) for one in found) for of in {of for one in found for of in one}}


def play(seeds: Sequence[int], *, quick: bool = False) -> Played:
    found = Played({}, {}, {})
    for seed in seeds:
        trial = Trial(draw(seed, quick=quick))
        try:
            trial.play()
        except BrokenPromiseError:
            return Played({}, {}, {}, seed)
        found = Played(
            worst(found.worst_two, {trial.bursts: trial.worst_two}),
            worst(found.worst_none, trial.worst_none),
            worst(found.worst_missed, {trial.lossy: trial.worst_missed}),
        )
    return found


@pytest.mark.heavy
@pytest.mark.timeout(60 + SCHEDULES)
@pytest.mark.parametrize("quick", [False, True], ids=["default", "quick"])
def test_promises_hold_whatever_happens(quick: bool) -> None:
    first = chosen_seed()
    last = first + SCHEDULES
    pieces = [range(seed, min(seed + A_PIECE, last)) for seed in range(first, last, A_PIECE)]
    found = Played({}, {}, {})
    with ProcessPoolExecutor(mp_context=multiprocessing.get_context("spawn")) as pool:
        for number, played in enumerate(pool.map(partial(play, quick=quick), pieces), 1):
            if played.broken is not None:
                pool.shutdown(cancel_futures=True)
                schedule, failure, story = shortest(draw(played.broken, quick=quick))
                lines = "\n".join(story)
                raise AssertionError(f"VIPRING_SEED={played.broken}: {failure}\n{schedule}\n{lines}")
            found = Played(
                worst(found.worst_two, played.worst_two),
                worst(found.worst_none, played.worst_none),
                worst(found.worst_missed, played.worst_missed),
            )
            if number % 50 == 0:
                print(f"{number * A_PIECE} of {SCHEDULES} schedules", flush=True)
    two = ", ".join(
        f"{found.worst_two[bursts]:.2f} s {'with' if bursts else 'without'} bursts of loss"
        for bursts in sorted(found.worst_two)
    )
    none = ", ".join(f"{found.worst_none[bound]:.2f} s of {bound} s" for bound in sorted(found.worst_none))
    missed = ", ".join(
        f"{found.worst_missed[lossy]:.2f} s {'with' if lossy else 'without'} loss"
        for lossy in sorted(found.worst_missed)
    )
    print(
        f"{SCHEDULES} schedules: two owners for at most {two}; none for at most {none};"
        f" a host missed the owner for at most {missed}"
    )


@pytest.mark.heavy
@pytest.mark.parametrize("seed", [2268, 2439], ids=["announcements cross", "the successor's link dies"])
def test_hosts_return_to_an_owner_that_was_wrongly_declared_dead(seed: int) -> None:
    assert play([seed], quick=True).broken is None


@pytest.mark.heavy
def test_a_schedule_is_the_same_in_every_process() -> None:
    script = (
        "from tests.simulation.announcer.faults import Trial; from tests.simulation.announcer.schedule import draw\n"
        f"for seed in {UNSORTED}:\n"
        "    trial = Trial(draw(seed)); trial.play(); print(*trial.segment.story, sep='\\n')"
    )
    # Strings and addresses hash differently in each: what follows from the order of a set would show.
    processes = [
        subprocess.Popen(
            [sys.executable, "-c", script], env={"PYTHONHASHSEED": salt}, stdout=subprocess.PIPE, text=True
        )
        for salt in ("0", "1")
    ]
    stories = [process.communicate(timeout=50)[0] for process in processes]
    assert stories[0].count("ClaimChanged") > 20
    assert stories[0] == stories[1]


def test_a_worker_can_tell_of_a_broken_promise(monkeypatch: pytest.MonkeyPatch) -> None:
    def breaks(_: Trial) -> None:
        raise BrokenPromiseError("two owners")

    monkeypatch.setattr(Trial, "play", breaks)
    assert pickle.loads(pickle.dumps(play([7, 8]))).broken == 7
