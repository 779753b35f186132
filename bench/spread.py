"""What `vipring.io/spread` does for a Service's clients, through Kubernetes' own kube-proxy, beside a baseline without it.

`python -m bench.spread [--short] [--again] [SERIES ...]` plays the cases of chaos/relay/spread.py, each series in a lab
of its own. The facts go to bench/results/spread/, and from there to docs/figures/spread.md. Exits with 1 if a promise was broken.
"""

import sys

from bench import services, spread_series
from bench.pages import spread as page


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, write the page, and judge all results."""
    return services.run_suite("bench.spread", __doc__, spread_series.SUITE, page.write, argv)


if __name__ == "__main__":
    sys.exit(main())
