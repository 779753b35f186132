"""How long an address is out of service, in the scenarios that docs/failover.md gives times for.

`python -m bench.outages [--json FILE] [SCENARIO ...]`, about 13 minutes. A scenario runs once, or three times if it promises
a median. Exits with 1 if a promise was broken.
`python -m bench.failover` runs all scenarios, and repeats them.
"""

import argparse
import sys
from pathlib import Path
from typing import Final

import msgspec

from bench import failover
from bench.facts import commit
from bench.plan import found_of, plan_of, results
from chaos.results import Result, to_json
from chaos.scenarios import SCENARIOS

PUBLISHED: Final = (
    "power-off", "power-off:3", "power-off:ipv6", "power-off-half", "power-off-200", "kill-speaker", "hang", "hang-responder", "hang-both",
    "link-down", "link-down-data", "dead-data-path", "rolling-restart", "upgrade-third", "node-returns", "partition",
    "ring-cut", "api-down", "whole-restart", "bgp-power-off", "bgp-power-off-bird", "bgp-power-off-bfd",
    "bgp-power-off-hold", "bgp-rolling-restart", "bgp-reset",
)  # fmt: skip


class Facts(msgspec.Struct, frozen=True):
    """The result of each scenario that could be run."""

    commit: str
    results: tuple[Result, ...]


def measure(name: str) -> bool:
    """Run a scenario. Returns whether it kept its promises."""
    runs = 3 if SCENARIOS[name.partition(":")[0]].typical else 1
    plan = plan_of(name, quick=False)._replace(repeat=runs)
    return failover.measure(name, plan, quick=False, seed=1) and found_of(name).kept is not False


def main(argv: list[str] | None = None) -> int:
    """Run the scenarios one after the other."""
    parser = argparse.ArgumentParser(prog="python -m bench.outages", description=__doc__.splitlines()[0])
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"default: {', '.join(PUBLISHED)}")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    args = parser.parse_args(argv)
    if unknown := [name for name in args.names if name not in PUBLISHED]:
        parser.error(f"{unknown[0]}: allowed are {', '.join(PUBLISHED)}")
    measured, names = commit(), args.names or PUBLISHED
    failed = [name for name in names if not measure(name)]
    if args.json:
        args.json.write_text(to_json(Facts(measured, tuple(results(names)))))
    print(f"failed: {', '.join(failed)}" if failed else "every promise was kept")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
