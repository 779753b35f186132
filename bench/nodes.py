"""What a Service's clients notice under real kubelets, with the image and the chart.

`python -m bench.nodes [SERIES ...]` plays the cases of chaos/relay/nodes.py, each series in a lab of its own. It
needs root. The results go to .lab/results/nodes/. Exits with 1 if a promise was broken.
"""

import sys
from dataclasses import replace

from bench import node_series, services
from bench.series import Facts


def check() -> int:
    """Play the main cases once, and record nothing. A slow recovery is repeated."""
    suite = replace(node_series.SUITE, series={"main": node_series.MAIN})
    results = services.play_until_decided(suite, "main", node_series.MAIN.cases)
    broken = suite.complaints({"main": Facts("", "", tuple(results))})
    print("\n".join(broken) or "every promise was kept")
    return 1 if broken else 0


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, and judge all results."""
    parser = services.Command("bench.nodes", __doc__, node_series.SUITE, labs=1)
    parser.add_argument(
        "--once", action="store_true", help="play the main cases once and record nothing, as CI does"
    )
    parser.add_argument("--add", action="store_true", help="keep the recorded runs, and add the new ones")
    args = parser.parse_args(argv)
    if args.once:
        return check()
    return parser.run(args, services.measure, keep=args.add)


if __name__ == "__main__":
    sys.exit(main())
