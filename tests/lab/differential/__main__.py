"""Play each seed's situation and its schedule of faults on the relay's real rules. Needs root.

A situation is played with the relay and without, and no flow may fare worse with it.
In a schedule no connection may break that its control keeps, and a death must leave none hanging.

    python -m tests.lab.differential --count 500
    python -m tests.lab.differential --only schedules --shrink --trace 17
    python -m tests.lab.differential --plant no-grace-period

Exits with 1 if a flow fails that has met no stated limit.
"""

import argparse
import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

from tests.lab.differential.compare import compare
from tests.lab.differential.planted import FAULTS
from tests.namespaces import ISOLATED

ROOT = Path(__file__).absolute().parents[3]


def in_namespaces() -> int:
    """Run `compare` where nothing outlives it."""
    words = [sys.executable, "-m", __package__, "--inside", *sys.argv[1:]]
    environment = os.environ | {"PATH": os.environ["PATH"] + ":/usr/sbin", "PYTHONPATH": str(ROOT)}
    environment["PYTHONHASHSEED"] = "0"  # A seed replays only with the same order in all sets.
    return subprocess.call([*ISOLATED, *words], cwd=ROOT, env=environment)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("seeds", type=int, nargs="*", metavar="SEED", help="play these, instead of a range")
    parser.add_argument("--seed", type=int, default=1, help="the first of the range (default 1)")
    parser.add_argument("--count", type=int, default=500, help="its length (default 500)")
    parser.add_argument("--only", choices=("situations", "schedules"), help="play only these")
    parser.add_argument(
        "--shrink", action="store_true", help="cut a failing schedule down to the faults that matter"
    )
    parser.add_argument(
        "--trace", action="store_true", help="print each verdict, move and change of the rules"
    )
    parser.add_argument("--plant", choices=FAULTS, help="break the relay in this way, so that flows fail")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return in_namespaces()
    seeds = args.seeds or range(args.seed, args.seed + args.count)
    situations, schedules = (
        seeds if args.only in (None, kind) else () for kind in ("situations", "schedules")
    )
    with FAULTS[args.plant] if args.plant else nullcontext():
        return compare(situations, schedules, shrink=args.shrink, trace=args.trace)


if __name__ == "__main__":
    sys.exit(main())
