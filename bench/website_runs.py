"""The recorded runs of the cases of chaos/website, and which promises they broke."""

import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from bench.facts import UNPUBLISHED
from bench.limits import MARGIN, Limit, undecided
from chaos.website.cases import CASES, Case
from chaos.website.results import Result, Time

DIRECTORY: Final = UNPUBLISHED / "website"
PUBLISHED: Final = ("worst-death", "short-throttle", "sticky-death", "k3s-timers", "no-reporter")
"""The cases of docs/figures/website.md."""
_NOISE_S: Final = 20.0
"""No busy machine explains a longer time. Kubernetes alone needs 40 s or more."""


class Run(msgspec.Struct, frozen=True):
    """One run of a case. `load` is the machine's load average at its end."""

    commit: str
    kubernetes: str
    load: float
    result: Result
    version: str = ""


Found = Mapping[str, Sequence[Run]]
"""The runs of each case."""


def recorded(directory: Path = DIRECTORY) -> dict[str, list[Run]]:
    """The runs of every case that has some."""
    files = {name: directory / f"{name}.json" for name in CASES}
    return {
        name: msgspec.json.decode(file.read_bytes(), type=list[Run])
        for name, file in files.items()
        if file.exists()
    }


def record(case: str, runs: Sequence[Run], directory: Path = DIRECTORY) -> None:
    """Replace the runs of a case."""
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{case}.json").write_bytes(msgspec.json.encode(runs) + b"\n")


def measured(runs: Iterable[Run]) -> list[Result]:
    """The results of the runs that came to their end, whatever their figures."""
    return [run.result for run in runs if not run.result.error]


def median(results: Iterable[Result], time: Time) -> float:
    """The median of a time. A run that lacks it counts as infinitely slow."""
    return statistics.median(result.times.get(time, math.inf) for result in results)


def limits(case: Case, runs: Iterable[Run]) -> list[Limit]:
    """Medians of the times, and sums of the counts."""
    if not (results := measured(runs)):
        return []
    times = (
        Limit(f"{case.name}, {time}", median(results, time), bound, "s")
        for time, bound in case.at_most.items()
    )
    counts = (
        Limit(f"{case.name}, {what}", sum(one.counts.get(what, 0) for one in results), 0, "")
        for what in case.never
    )
    return [*times, *counts]


def needs_another_run(case: Case, runs: Sequence[Run]) -> bool:
    """Whether a time has missed its limit in a way that the machine's noise may explain."""
    times = {time: [run.result.times.get(time, math.inf) for run in runs] for time in case.at_most}
    return all(each <= _NOISE_S for found in times.values() for each in found) and any(
        undecided(found, case.at_most[time] * MARGIN) for time, found in times.items()
    )


def complaints(cases: Iterable[Case], found: Found) -> list[str]:
    """Every promise that was broken or not measured, a line each."""
    lines = []
    for case in cases:
        runs = found.get(case.name, ())
        results = measured(runs)
        if len(results) < case.runs:
            lines.append(f"{case.name}: {len(results)} of {case.runs} runs were measured")
        if any(what not in one.counts for one in results for what in case.never):
            lines.append(f"{case.name}: a run lacks some of the counts")
        lines += [limit.line() for limit in limits(case, runs) if limit.failed]
        lines += [
            f"{case.name}, {time}: less than {bound:g} s, so the clients miss the outage"
            for time, bound in case.at_least.items()
            if results and median(results, time) < bound
        ]
    return lines
