"""`python -m bench.commands`: the main commands' CPU time and peak memory, in about five minutes and without a lab.

The commands read a generated cluster from an API server on loopback, whose own time does not count.
Exits with 1 if a command's cost grows more than twice as fast as the Services, from the large cluster to the huge one.
"""

import argparse
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from bench.commands.inputs import Size, cluster_api, manifests
from bench.commands.running import TAB, Cost, cost
from bench.facts import ROOT
from bench.limits import Limit, report_limits
from chaos import released
from chaos.errors import ChaosError

SMALL: Final = Size(3, 4)
LARGE: Final = Size(100, 2000)
HUGE: Final = Size(100, 20_000)
MANY_NODES: Final = Size(1000, 4000)
GROWTH: Final = 2 * HUGE.services / LARGE.services
"""Twice the input's growth, because a larger heap alone makes each object cost more."""
_NOISE: Final = Cost(0.2, 5.0)
"""A smaller difference from the small cluster cannot be measured."""

WITHOUT_INPUT: Final = {"--help": "Commands", f"st{TAB}": "status", "help limits": "imits"}
"""The words of each command, and a text that it must print."""
PLAN: Final = {"plan -f objects.yaml": "198.18.0.0"}
WITH_CLUSTER: Final = {
    "status": "addresses",
    "status --json": "addresses",
    "members": "n1",
    "peers": "n1",
    "timeline": "n1",
    "forecast": "n1",
    "doctor --bundle bundle.json.gz": "SingleNodeService",
    "doctor --from bundle.json.gz": "SingleNodeService",
    "ui --port 0": "overview",
    **PLAN,
}


def measure(
    checkouts: Mapping[str, Path], commands: Mapping[str, str], scratch: Path, runs: int
) -> dict[str, Cost]:
    """Print the cheapest run of each command in each checkout, and return those of the first checkout."""
    found = {}
    for line, expected in commands.items():
        costs: dict[str, list[Cost]] = {name: [] for name in checkouts}
        for _ in range(runs):
            for name, checkout in checkouts.items():
                costs[name].append(cost(checkout, line.split(), expected, scratch, scratch / "bytecode"))
        best = {name: min(each, key=lambda one: one.cpu_s) for name, each in costs.items()}
        cells = (f"{name} {one.cpu_s:6.2f} s {one.peak_mb:5.0f} MB" for name, one in best.items())
        print(f"  {line:32}", "    ".join(cells), flush=True)
        found[line] = next(iter(best.values()))
    return found


def limits(costs: Mapping[Size, Mapping[str, Cost]]) -> Iterator[Limit]:
    """Yield how much more the huge cluster adds to each cost of the small one than the large cluster does."""
    for line in WITH_CLUSTER:
        for field, what in (("cpu_s", "time"), ("peak_mb", "memory")):
            small, large, huge = (getattr(costs[size][line], field) for size in (SMALL, LARGE, HUGE))
            growth = (huge - small) / max(large - small, getattr(_NOISE, field))
            yield Limit(f"{line}, growth of its {what}", growth, GROWTH, "times")


def main() -> int:
    """Measure every size, and judge the growth."""
    parser = argparse.ArgumentParser(prog="python -m bench.commands", description=__doc__)
    parser.add_argument("--release", action="store_true", help="measure the last release too")
    args = parser.parse_args()
    costs = {}
    try:
        checkouts = {"checkout": ROOT} | (
            {"release": released.sources(released.LATEST)} if args.release else {}
        )
        with tempfile.TemporaryDirectory() as folder:
            scratch = Path(folder)
            print("Without a cluster")
            measure(checkouts, WITHOUT_INPUT, scratch, runs=5)
            for size, runs in ((SMALL, 3), (LARGE, 1), (HUGE, 1)):
                print(size)
                (scratch / "objects.yaml").write_text(manifests(size))
                with cluster_api(size, scratch):
                    costs[size] = measure(checkouts, WITH_CLUSTER, scratch, runs)
            print(MANY_NODES)
            (scratch / "objects.yaml").write_text(manifests(MANY_NODES))
            measure(checkouts, PLAN, scratch, runs=3)
    except ChaosError as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    return report_limits(limits(costs))


if __name__ == "__main__":
    sys.exit(main())
