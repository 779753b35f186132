"""What `vipring.io/spread` does for a Service's clients, through Kubernetes' own kube-proxy, beside a baseline without it.

`python -m bench.spread [--labs N] [--runs N] [--add] [SERIES ...]` plays the cases of chaos/relay/spread.py, each series in a lab
of its own. The facts go to bench/results/spread/, and from there to docs/figures/spread.md. Exits with 1 if a promise was broken.
"""

import sys
from collections.abc import Mapping
from functools import partial

from bench import services, spread_series
from bench.pages import spread as page
from bench.series import Facts


def measure(name: str, *, runs: int, fresh: Facts, earlier: Mapping[str, Facts]) -> None:
    """Play a series, and write its results after those in `earlier`."""
    variant, cases = spread_series.SERIES[name]
    before = earlier.get(name, fresh)
    results = services.play(name, variant, [*cases] * runs)
    spread_series.SUITE.write(name, before, fresh, [*before.results, *results])


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, write the page, and judge all results."""
    parser = services.Command("bench.spread", __doc__, spread_series.SUITE, labs=1)
    parser.add_argument(
        "--runs", type=int, choices=range(1, 101), default=1, metavar="N", help="of each case (default 1)"
    )
    parser.add_argument("--add", action="store_true", help="keep the recorded runs, and add the new ones")
    args = parser.parse_args(argv)
    return parser.run(args, partial(measure, runs=args.runs), page.write, keep=args.add)


if __name__ == "__main__":
    sys.exit(main())
