"""What clients notice with MetalLB and with vipring, and what each costs when idle.

Each run starts the ordinary cluster for each product in turn, and needs root. A lab takes about six minutes.
With --metallb, the results replace those in bench/results/compare/, the README and docs/figures/metallb.md.
Without it, only vipring runs, and nothing is recorded. Exits with 1 if a lab has failed.

examples:
  python -m bench.compare --metallb ../metallb                   the README's table and picture
  python -m bench.compare --metallb ../metallb --add --runs 1    one more run of the recorded commit
  python -m bench.compare --metallb ../metallb --add --runs 1 --product reporter --step switch
                                                                 the same with one product and one step
  python -m bench.compare --metallb ../metallb --trial           one run, which is not recorded
  python -m bench.compare --trial                                the same for vipring alone
"""

import argparse
import os
import sys
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

import anyio
import anyio.lowlevel

from bench import services
from bench.compare import results, steps
from bench.compare.metallb import CONTENT, MetalLB
from bench.compare.results import PUBLISHED, Comparison, Product, Run, Step
from bench.pages import compare as page
from bench.website import FAILURES
from chaos import install
from chaos.errors import ChaosError
from chaos.helm import build_image
from chaos.website.objects import GAME
from chaos.website.site import OWNER, Layout, install_vipring, running_website
from vipring import __version__
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted

RUNS: Final = 3
_PRODUCTS: Final = {product.name.lower(): product for product in Product}
_STEPS: Final = {"idle": steps.COSTS, "new": steps.NEW_SERVICES} | {
    step.name.lower().replace("_", "-"): step for step in Step
}
_DEFAULT_STEPS: Final = ("idle", "new", "move", "update", "pause-2", "death")


async def play(
    product: Product,
    archives: dict[str, Path],
    metallb: MetalLB | None,
    logs: Path | None,
    only: Collection[Step],
) -> Run:
    """One lab. Its failure is part of the result."""
    run = Run(product=product)
    # One of the two reporters dies with the node, which is the harder case.
    layout = Layout(ordinary=True, reporters=(OWNER, "n2") if product is Product.REPORTER else ())
    try:
        async with running_website(layout, archives, logs, [*steps.SERVICES.values(), GAME]) as site:
            if product is Product.METALLB:
                await metallb.install(site)
                await steps.measure(site, run, anyio.lowlevel.checkpoint, only)
            else:
                await install_vipring(site)
                await steps.measure(site, run, site.boot_and_settle, only)
    except* (*FAILURES, OSError) as group:
        run.error = str(leaves(group)[0])
    run.load = round(os.getloadavg()[0], 1)
    return run


def compare(
    metallb: MetalLB | None,
    products: Sequence[Product],
    rounds: int,
    logs: Path | None,
    only: Collection[Step],
) -> Comparison:
    """The products take turns, so that a change in the machine's load hits all of them.

    A failed lab is kept, and repeated.
    """
    fresh = services.fresh_facts()
    found = Comparison(fresh.kubernetes, metallb.version if metallb else "", [], __version__)
    labs = [product for product in products if metallb or product is not Product.METALLB] * rounds
    ours = {}
    if set(labs) != {Product.METALLB}:
        print("building the image unless it is up to date", flush=True)
        ours = {install.image_name(): anyio.run(build_image)}
    with tempfile.TemporaryDirectory(prefix="vipring-compare-") as scratch:
        theirs = {}
        if metallb:
            theirs = metallb.write_archives(Path(scratch))
        for number, product in enumerate(labs, 1):
            print(f"== lab {number} of {len(labs)}: {product}", flush=True)
            archives = theirs if product is Product.METALLB else ours
            run = anyio.run(
                play, product, archives, metallb, logs and logs / f"{number}-{product.name.lower()}", only
            )
            run.commit = fresh.commit
            found.runs.append(run)
            if run.error:
                print(f"  failed: {run.error}", flush=True)
                if labs.count(product) < 2 * rounds:
                    labs.append(product)
    return found


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.compare",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--metallb", type=Path, metavar="DIR", help=f"a directory with {CONTENT}")
    parser.add_argument(
        "--runs", type=int, choices=range(1, 10), metavar="N", help=f"of each product (default: {RUNS})"
    )
    parser.add_argument(
        "--product",
        action="append",
        choices=_PRODUCTS,
        default=[],
        help="run only this one; may be repeated (default: metallb, reporter)",
    )
    parser.add_argument(
        "--step",
        action="append",
        choices=_STEPS,
        default=[],
        help=f"play only this one; may be repeated (default: {', '.join(_DEFAULT_STEPS)})",
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--add", action="store_true", help="add to the recorded runs, if they are of this commit"
    )
    mode.add_argument("--trial", action="store_true", help="one run by default; record nothing")
    parser.add_argument(
        "--logs", type=Path, metavar="DIR", help="keep each lab's logs and records in a folder of DIR"
    )
    args = parser.parse_args(argv)
    if args.add and not args.metallb:
        parser.error("--add needs --metallb")
    if "metallb" in args.product and not args.metallb:
        parser.error("--product metallb needs --metallb")
    if args.metallb and (args.product or args.step) and not (args.add or args.trial):
        parser.error("--product and --step need --add or --trial, or they would replace whole runs")
    return args


def _can_add(metallb: MetalLB) -> bool:
    """Whether the recorded runs are of this commit. Raises ChaosError if they had other programs."""
    earlier = results.recorded()
    fresh = services.fresh_facts()
    if (earlier.metallb, earlier.kubernetes) != (metallb.version, fresh.kubernetes):
        raise ChaosError(
            f"--add needs the recorded versions: MetalLB {earlier.metallb} and Kubernetes {earlier.kubernetes}"
        )
    return all(run.commit == fresh.commit for run in earlier.runs)


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the tables."""
    args = parse(argv)
    end_as_interrupted()
    rounds = args.runs or (1 if args.trial else RUNS)
    try:
        metallb = args.metallb and MetalLB.read(args.metallb)
        if args.add and not _can_add(metallb):
            print("the table is of another commit, so these runs are only printed", flush=True)
            args.trial = True
        products = [_PRODUCTS[name] for name in dict.fromkeys(args.product)] or PUBLISHED
        found = compare(
            metallb, products, rounds, args.logs, [_STEPS[name] for name in args.step or _DEFAULT_STEPS]
        )
    except FAILURES as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    if args.metallb and not args.trial:
        results.record(results.recorded().with_runs_of(found) if args.add else found)
        page.write()
    print("", *page.measured(found), sep="\n")
    return 1 if any(run.error for run in found.runs) else 0


if __name__ == "__main__":
    sys.exit(main())
