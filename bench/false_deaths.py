"""How often a live member is declared dead, beside the last release, in virtual time.

`python -m bench.false_deaths [--runs N] [--seed N] [--json FILE]`, about 15 minutes. Both versions get the same seeds.
The limits have no margin, so a small N can break one by chance.
"""

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from bench import facts, ring_faults
from bench.limits import Limit, report_limits
from chaos.released import LATEST, sources


def count(case: str, seed: int, runs: int, source: Path) -> int:
    """The rings with a false death, by the code in `source`."""
    command = [sys.executable, "-P", ring_faults.__file__, case, str(seed), str(runs)]
    return int(subprocess.check_output(command, env=os.environ | {"PYTHONPATH": str(source)}))


def main() -> int:
    """Exits with 1 if a fault causes more false deaths than in the release."""
    parser = argparse.ArgumentParser(prog="python -m bench.false_deaths", description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=800, help="rings for each fault (default 800)")
    parser.add_argument("--seed", type=int, default=1, help="of the first ring (default 1)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    args = parser.parse_args()
    if args.runs < 1:
        parser.error("--runs: allowed is 1 or more")
    measured = facts.commit()
    versions = [sources(LATEST), facts.ROOT]
    print(
        f"seeds {args.seed} to {args.seed + args.runs - 1}; each limit is the count of {LATEST}", flush=True
    )
    code = 0
    rows = {}
    with ThreadPoolExecutor() as pool:
        for case in ring_faults.FAULTS:
            rows[case] = list(pool.map(partial(count, case, args.seed, args.runs), versions))
            before, today = rows[case]
            code |= report_limits([Limit(case, today, before, "rings")])
    if args.json:
        facts.write(
            args.json, measured, {"release": LATEST, "seed": args.seed, "runs": args.runs, "rows": rows}
        )
    return code


if __name__ == "__main__":
    sys.exit(main())
