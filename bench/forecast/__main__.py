"""Takes forecasts, and then compares them with power cuts under real kubelets. The labs need root and kubectl.

Exits with 1 if a run breaks a promise.

examples:
  python -m bench.forecast --metallb ../metallb            everything, in about 20 minutes
  python -m bench.forecast scale                           only the time in a large cluster, which needs no root
  python -m bench.forecast --logs logs two-nodes           keeps logs and bundles
"""

import argparse
import os
import sys
import tempfile
from pathlib import Path
from typing import Final

import anyio

from bench import facts, services
from bench.compare.metallb import CONTENT, MetalLB
from bench.forecast import lab, report, results, scale
from bench.forecast.results import SCALE, Run
from bench.forecast.shapes import SETUPS
from bench.website import FAILURES
from chaos import install
from chaos.helm import build_image
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted

_CASES: Final = (*SETUPS, SCALE)


def play(name: str, metallb: MetalLB | None, logs: Path | None) -> Run:
    """One case. Its failure is part of the result."""
    print(f"== {name}", flush=True)
    run = Run(name, facts.commit())
    try:
        with tempfile.TemporaryDirectory(prefix="vipring-forecast-") as scratch:
            if name == SCALE:
                run.seconds = scale.measure(Path(scratch))
            else:
                _in_lab(run, metallb if SETUPS[name].metallb else None, Path(scratch), logs and logs / name)
    except* FAILURES as group:
        run.error = str(leaves(group)[0])
    run.load = round(os.getloadavg()[0], 1)
    return run


def _in_lab(run: Run, metallb: MetalLB | None, scratch: Path, logs: Path | None) -> None:
    run.versions = f"Kubernetes {services.fresh_facts().kubernetes}"
    if metallb:
        run.versions += f", MetalLB {metallb.version}"
        archives = metallb.write_archives(scratch)
    else:
        archives = {install.image_name(): anyio.run(build_image)}
    if logs is not None:
        logs.mkdir(parents=True, exist_ok=True)
    anyio.run(lab.play, SETUPS[run.setup], run, archives, metallb, logs)


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.forecast",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "cases", nargs="*", metavar="CASE", help=f"{', '.join(_CASES)} (default: all that can run)"
    )
    parser.add_argument("--metallb", type=Path, metavar="DIR", help=f"a directory with {CONTENT}")
    parser.add_argument("--trial", action="store_true", help="has no effect, because nothing is recorded")
    parser.add_argument(
        "--logs", type=Path, metavar="DIR", help="keep each lab's logs and bundles in a folder of DIR"
    )
    args = parser.parse_args(argv)
    if unknown := [name for name in args.cases if name not in _CASES]:
        parser.error(f"{unknown[0]}: allowed are {', '.join(_CASES)}")
    if "metallb" in args.cases and not args.metallb:
        parser.error("the case metallb needs --metallb")
    args.cases = args.cases or [name for name in _CASES if name != "metallb" or args.metallb]
    return args


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the tables."""
    args = parse(argv)
    end_as_interrupted()
    try:
        metallb = args.metallb and MetalLB.read(args.metallb)
        runs = [play(name, metallb, args.logs) for name in args.cases]
    except FAILURES as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    print("", *report.measured(runs), sep="\n")
    return 1 if any(results.complaints(runs)) else 0


if __name__ == "__main__":
    sys.exit(main())
