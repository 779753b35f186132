"""The tables that `python -m bench.forecast` prints."""

from collections.abc import Iterator, Mapping, Sequence
from statistics import median
from typing import Final

from bench.forecast import results
from bench.forecast.results import Measured, Run
from bench.forecast.shapes import SETUPS, Setup
from bench.pages.marks import short, table

_HEAD: Final = ("shape", "class", "cause", "requests fail for", "longest wait", "verdict")


def _rows(setup: Setup, cut: Mapping[str, Measured]) -> Iterator[list[str]]:
    for shape in setup.shapes:
        found = cut[shape.name]
        today = found.forecast.today
        outage = found.outage
        failing = f"{outage.seconds:.1f} s" if found.recovered else f"all {setup.watch_s:g} s of the run"
        yield [
            shape.summary,
            f"`{today.outage}`",
            f"`{today.cause}`",
            failing,
            f"{outage.longest_wait_s:.1f} s",
            found.verdict,
        ]


def _run(run: Run) -> Iterator[str]:
    yield f"### {SETUPS[run.setup].summary if run.cuts else 'A large cluster'}\n"
    for number, cut in enumerate(run.cuts):
        if number:
            steps = ", ".join(f"`{each}`" for each in dict.fromkeys(run.steps))
            yield f"The second cut followed the steps {steps}. No Service had changed its address.\n"
        yield from (*table(_HEAD, _rows(SETUPS[run.setup], cut)), "")
    if run.verbs:
        verbs = " and ".join(f"{count} with the verb `{verb}`" for verb, count in sorted(run.verbs.items()))
        yield f"The audit log has these requests of the forecast: {verbs}.\n"
    if run.seconds:
        rows = (
            [f"`{name}`", f"{median(each):.2f} s", ", ".join(f"{one:.2f}" for one in each)]
            for name, each in run.seconds.items()
        )
        yield from (*table(("command", "median", "every run"), rows), "")
    yield ", ".join(
        filter(None, [f"Commit {short(run.commit)}", run.versions, f"load average {run.load}.\n"])
    )


def measured(runs: Sequence[Run]) -> list[str]:
    """The tables of all runs, and the broken promises."""
    lines = [line for run in runs if run.cuts or run.seconds for line in _run(run)]
    broken = [f"* {line}" for line in results.complaints(runs)]
    return [*lines, *(["Runs that failed:\n", *broken] if broken else ["Every promise was kept."])]
