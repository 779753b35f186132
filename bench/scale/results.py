"""The results, with one file for each cluster, and the limits that they must keep."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from bench.facts import RESULTS
from bench.limits import Limit

DIRECTORY: Final = RESULTS / "scale"
TODAY: Final = "today"
LATEST: Final = "latest"
"""The latest release, which the page leaves out."""

Figures = dict[str, float]


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    """One step, with its figures or the reason why it has none."""

    step: str
    commit: str
    load: float
    figures: Figures = {}
    failure: str = ""
    version: str = ""


Found = Mapping[str, Sequence[Run]]
"""By the name of the cluster, such as `stubs-today-1000`. The oldest run comes first."""


def recorded(directory: Path = DIRECTORY) -> Found:
    files = sorted(directory.glob("*.json"))
    return {file.stem: msgspec.json.decode(file.read_bytes(), type=list[Run]) for file in files}


def record(directory: Path, cluster: str, run: Run) -> None:
    """Add a run to a cluster's file, and delete the files of other commits."""
    runs = [run]
    for name, earlier in recorded(directory).items():
        if any(one.commit != run.commit for one in earlier):
            (directory / f"{name}.json").unlink()
        elif name == cluster:
            runs = [*earlier, run]
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{cluster}.json").write_bytes(
        msgspec.json.format(msgspec.json.encode(runs), indent=1) + b"\n"
    )


def limits(found: Found) -> Iterator[Limit]:
    """The limits whose figures were measured. Each judges the last run of its step."""
    last = {(cluster, run.step): run.figures for cluster, runs in found.items() for run in runs}
    large = f"stubs-{TODAY}-1000"
    small = f"stubs-{TODAY}-100"
    for what, step, name, bound in (
        ("time for one death, relative to 100 members", "death", "median_s", 1.5),
        ("CPU time at rest, relative to 100 members", "rest", "cpu_percent", 1.5),
    ):
        if last.get((large, step)) and last.get((small, step)):
            yield Limit(what, last[large, step][name] / last[small, step][name], bound, "")
    for what, step, name, bound, unit in (
        ("time for twenty deaths", "rack", "longest_s", 1, "s"),
        ("neighbour entries at rest", "rest", "neighbours", 127, ""),
        ("neighbour entries through single deaths", "death", "neighbours", 127, ""),
        ("neighbour entries of the watcher that gives a verdict", "watcher", "neighbours", 127, ""),
        ("time of `status`", "status", "seconds", 15, "s"),
        ("lines of `status`", "status", "lines", 24, ""),
    ):
        if figures := last.get((large, step)):
            yield Limit(what, figures[name], bound, unit)
    if figures := last.get((f"update-{TODAY}-30", "10%")):
        broken = figures["held_broken"] + figures["new_broken"]
        yield Limit("connections that an update of 30 speakers breaks with 10 %", broken, 0, "")
