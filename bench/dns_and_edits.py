"""DNS queries after a node's death, and connections through a change of the traffic policy, with Kubernetes' own kube-proxy.

`python -m bench.dns_and_edits [--again] [SERIES ...]`, about 7 minutes. Each series has a lab of its own. The facts go to
bench/results/dns_and_edits/, and from there to docs/figures/relay.md. Exits with 1 if a promise was broken.
"""

import sys

from bench import services
from bench.dns_and_edit_series import SUITE
from bench.pages import services as page


def main(argv: list[str] | None = None) -> int:
    """Play the chosen series, write the page, and judge all results."""
    return services.run_suite("bench.dns_and_edits", __doc__, SUITE, page.write, argv)


if __name__ == "__main__":
    sys.exit(main())
