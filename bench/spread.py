"""What `vipring.io/spread` does for a Service's clients, beside a baseline without it.

The nodes run Kubernetes' own kube-proxy.

`python -m bench.spread [--short] [--again] [SERIES ...]` plays the cases of chaos/relay/spread.py, each series in a lab
of its own. The results go to .lab/results/spread/. Exits with 1 if a promise was broken.
"""

import sys

from bench import services, spread_series


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, and judge all results."""
    return services.run_suite("bench.spread", __doc__, spread_series.SUITE, argv)


if __name__ == "__main__":
    sys.exit(main())
