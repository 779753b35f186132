"""Open connections through pauses, restarts of the switch and deaths, with Kubernetes' own kube-proxy.

`python -m bench.interruptions [--again] [SERIES ...]`, about 25 minutes. Each series has a lab of its own. The
results go to .lab/results/interruptions/. Exits with 1 if a promise was broken.
"""

import sys

from bench import services
from bench.interruption_series import SUITE


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, and judge all results."""
    return services.run_suite("bench.interruptions", __doc__, SUITE, argv)


if __name__ == "__main__":
    sys.exit(main())
