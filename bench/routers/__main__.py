"""Updates, edits and faults behind FRR and BIRD, as root. Prints a table of the results.

Exits with 1 if a run exceeds its bound.
"""

import argparse
import os
import sys
import time
from functools import partial

import anyio

from bench.routers.cases import CASES
from bench.routers.site import ADDRESSES, running_site
from tools import routers

HEAD = """\
| Event | Router | Runs within the bound | Failed requests | Last failure | Route changes | Without a route |
|---|---|---|---|---|---|---|"""


def kept(case, seen):
    return all(getattr(seen, name) <= bound for name, bound in case.bounds.items())


def row(case, router, runs):
    cells = (
        case.title,
        router,
        f"{sum(kept(case, each) for each in runs)} of {len(runs)}",
        f"{sum(each.failed for each in runs):,} of {sum(each.requests for each in runs):,}",
        f"{max(each.failing_s for each in runs):.1f} s" if any(each.failed for each in runs) else "-",
        str(sum(each.route_changes for each in runs)),
        f"{max(each.no_route_s for each in runs):.1f} s",
    )
    return f"| {' | '.join(cells)} |"


async def play(names, times):
    """Print each case's rows as it ends, and return whether all runs kept their bounds."""
    good = True
    began = time.monotonic()
    load = 0.0
    print(HEAD)
    async with running_site() as site:
        for case in (case for name, case in CASES.items() if name in names):
            await case.prepare(site)
            runs = []
            for number in range(times or case.runs):
                runs.append(await site.measure(partial(case.act, site, number)))
                if not all(kept(case, each) for each in runs[-1].values()):
                    print(f"FAILED: {case.title}: {runs[-1]} {site.states}", file=sys.stderr)
                load = max(load, os.getloadavg()[0])
                await case.after(site)
            for kind in ADDRESSES:
                print(row(case, await site.version(kind), [each[kind] for each in runs]), flush=True)
                good &= all(kept(case, each[kind]) for each in runs)
    print(
        f"\nThis took {time.monotonic() - began:.0f} s on {os.cpu_count()} cores, at a load of up to {load:.1f}."
    )
    return good


def parse(argv=None):
    parser = argparse.ArgumentParser(prog="python -m bench.routers", description=__doc__)
    parser.add_argument("--current", action="store_true", help=f"take the routers of Debian {routers.SUITE}")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--runs", type=int, help="play each case so often")
    return parser.parse_args(argv)


def main():
    options = parse()
    if options.current:
        os.environ["PATH"] = f"{routers.current()}:{os.environ['PATH']}"
    return 0 if anyio.run(play, options.cases, options.runs) else 1


if __name__ == "__main__":
    sys.exit(main())
