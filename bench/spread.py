"""What `vipring.io/spread` does for a Service's clients, through Kubernetes' own kube-proxy, beside a baseline without it.

`python -m bench.spread [--labs N] [--runs N] [--add] [SERIES ...]` plays the cases of chaos/relay/spread.py, each series in a lab
of its own. The facts go to bench/results/spread/, and from there to docs/figures/spread.md. Exits with 1 if a promise was broken.
"""

import argparse
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import msgspec

from bench import services, spread_series
from bench.pages import spread as page
from bench.series import Facts


def measure(name: str, *, runs: int, fresh: Facts, earlier: Mapping[str, Facts]) -> None:
    """Play a series, and write its results after those in `earlier`."""
    variant, cases = spread_series.SERIES[name]
    before = earlier.get(name, fresh)
    results = services.play(name, variant, [*cases] * runs)
    commits = dict.fromkeys([*before.commit.split(), fresh.commit])
    after = Facts(" ".join(commits), fresh.kubernetes, (*before.results, *results))
    spread_series.DIRECTORY.mkdir(exist_ok=True)
    spread_series.file_of(name).write_bytes(msgspec.json.encode(after) + b"\n")


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, write the page, and judge all results."""
    parser = argparse.ArgumentParser(prog="python -m bench.spread", description=__doc__.splitlines()[0])
    parser.add_argument(
        "names", nargs="*", metavar="SERIES", help=f"{', '.join(spread_series.SERIES)} (default: all)"
    )
    parser.add_argument(
        "--labs", type=int, choices=range(1, 9), default=1, metavar="N", help="labs at a time (default 1)"
    )
    parser.add_argument(
        "--runs", type=int, choices=range(1, 101), default=1, metavar="N", help="of each case (default 1)"
    )
    parser.add_argument("--add", action="store_true", help="keep the recorded runs, and add the new ones")
    args = parser.parse_args(argv)
    if unknown := [name for name in args.names if name not in spread_series.SERIES]:
        parser.error(f"{unknown[0]}: allowed are {', '.join(spread_series.SERIES)}")
    earlier = spread_series.measured() if args.add else {}
    one = partial(measure, runs=args.runs, fresh=services.fresh_facts(), earlier=earlier)
    with ThreadPoolExecutor(max_workers=args.labs) as labs:
        list(labs.map(one, args.names or spread_series.SERIES))
    page.write()
    broken = spread_series.complaints(spread_series.measured())
    print("\n".join(broken) or "every promise was kept")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
