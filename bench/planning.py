"""Processor time of `vipring plan` for large clusters, and for a tenth of each.

`python -m bench.planning [--json FILE]`, about three minutes. Each run is a process of its own, with its start and its output.
"""

import argparse
import resource
import subprocess
import sys
from pathlib import Path
from statistics import median
from typing import Final

import msgspec

from bench.clusters import SHAPES, cluster
from bench.facts import commit
from bench.limits import Limit, failures
from chaos.results import to_json

RUNS: Final = 3
SERVICES: Final = 8000
BGP_SERVICES: Final = 2000
BGP_S: Final = 5.0
FACTOR: Final = 12.0


class Row(msgspec.Struct, frozen=True):
    """One shape of cluster: seconds with `services` Services, and with a tenth of all objects."""

    shape: str
    services: int
    small_s: tuple[float, ...]
    large_s: tuple[float, ...]

    @property
    def factor(self) -> float:
        """How many times as much the large one costs."""
        return median(self.large_s) / median(self.small_s)


class Facts(msgspec.Struct, frozen=True):
    """The whole run."""

    commit: str
    runs: int
    rows: tuple[Row, ...]
    limits: tuple[Limit, ...]


def _children_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def seconds(objects: str) -> float:
    """Processor time of one plan."""
    before = _children_s()
    command = [sys.executable, "-m", "vipring", "plan", "-f", "-"]
    done = subprocess.run(command, input=objects, text=True, capture_output=True, check=False)
    if "POOL" not in done.stdout:
        sys.exit(f"vipring plan made no plan: {done.stderr}")
    return round(_children_s() - before, 3)


def measure(shape: str) -> Row:
    """Both sizes in turns, so that they meet the same load."""
    services = BGP_SERVICES if shape == "BGP" else SERVICES
    small, large = cluster(shape, services // 10), cluster(shape, services)
    small_s, large_s = zip(*((seconds(small), seconds(large)) for _ in range(RUNS)), strict=True)
    return Row(shape, services, small_s, large_s)


def limit(row: Row) -> Limit:
    """What is asked of a row."""
    if row.shape == "BGP":
        return Limit(f"BGP, {row.services} Services", median(row.large_s), BGP_S, "s")
    return Limit(f"{row.shape}, ten times the objects", row.factor, FACTOR, "times")


def main() -> int:
    """Measure, print, write the facts; 1 when a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.planning", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    args = parser.parse_args()
    measured, rows = commit(), []
    for shape in SHAPES:
        rows.append(row := measure(shape))
        print(f"{shape:<20}{median(row.small_s):>8.2f} s{median(row.large_s):>8.2f} s", flush=True)
    limits = tuple(map(limit, rows))
    if args.json:
        args.json.write_text(to_json(Facts(measured, RUNS, tuple(rows), limits)))
    return failures(limits)


if __name__ == "__main__":
    sys.exit(main())
