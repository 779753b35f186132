"""DNS queries after a node's death, and connections through a change of the traffic policy.

Both use Kubernetes' own kube-proxy.

`python -m bench.dns_and_edits [--again] [SERIES ...]`, about 7 minutes. Each series has a lab of its own. The results
go to .lab/results/dns_and_edits/. Exits with 1 if a promise was broken.
"""

import sys

from bench import services
from bench.dns_and_edit_series import SUITE


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, and judge all results."""
    return services.run_suite("bench.dns_and_edits", __doc__, SUITE, argv)


if __name__ == "__main__":
    sys.exit(main())
