"""Breaks the API servers behind vipring's address and keepalived's, and prints what clients lose.

All cases share one lab, which needs root, kubectl and keepalived. Exits with 1 if a case breaks a promise.

keepalived has its default timers. It asks /readyz every second with a timeout of 2 s, and gives way after three
failures. Each address gets four new connections a second, and a request without an answer in 5 s is lost. A time is
that of the first answer after the last lost request.

examples:
  python -m bench.apiaddress                        everything, in about ten minutes
  python -m bench.apiaddress crash etcd             two cases, in about three minutes
  python -m bench.apiaddress --logs logs cold       keeps the lab's logs
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

import anyio

from bench.apiaddress.cases import CASES
from bench.apiaddress.results import Result, table
from bench.apiaddress.trial import running_trial
from bench.website import FAILURES
from chaos.helm import build_image
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted


async def play(names: Sequence[str], image: Path | None, logs: Path | None, results: list[Result]) -> None:
    """Play the cases in one lab, and add their rows to `results`."""
    async with running_trial(image or await build_image(), results, logs) as trial:
        for name in names:
            await trial.settle()
            print(f"== {name}", flush=True)
            await CASES[name](trial)


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.apiaddress",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    parser.add_argument(
        "--image", type=Path, metavar="FILE", help="an archive of `make image` (default: build one)"
    )
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep the lab's logs in DIR")
    args = parser.parse_args(argv)
    if unknown := [name for name in args.cases if name not in CASES]:
        parser.error(f"{unknown[0]}: allowed are {', '.join(CASES)}")
    args.cases = args.cases or list(CASES)
    return args


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the table."""
    args = parse(argv)
    end_as_interrupted()
    results: list[Result] = []
    status = 0
    try:
        anyio.run(play, args.cases, args.image, args.logs, results)
    except* FAILURES as group:
        print(f"failed: {leaves(group)[0]}", file=sys.stderr)
        status = 1
    except* KeyboardInterrupt:
        status = 130
    print("", *table(results), sep="\n")
    return status or int(any(result.complaints for result in results))


if __name__ == "__main__":
    sys.exit(main())
