"""The errors and the longest wait of visitors with Chromium, when a node of the ordinary cluster dies or pauses.

Each product gets one lab, which needs root. Its runs replace that product's in bench/results/visitors/, in the README
and in docs/figures/visitors.md. Exits with 1 if a promise was broken, or a lab has failed.

examples:
  python -m bench.visitors --trial --product reporter               one power cut and one pause, not recorded
  python -m bench.visitors --traefik ../traefik                     vipring with the reporter, in 7 minutes
  python -m bench.visitors --traefik ../traefik --metallb ../metallb   MetalLB too
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import anyio

from bench import services
from bench.compare.metallb import CONTENT, MetalLB
from bench.compare.results import Product
from bench.pages import compare as readme
from bench.pages import marks
from bench.pages import visitors as page
from bench.visitors import results
from bench.visitors.results import SHORT_PAUSE_S, Run
from bench.website import FAILURES
from chaos import install
from chaos.errors import ChaosError
from chaos.helm import build_image
from chaos.instruments import browser
from chaos.lab.kubernetes.programs import tool
from chaos.website import visitors
from chaos.website.site import OWNER, Layout, install_vipring, running_website
from chaos.website.visitors import Visit
from vipring import __version__
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted

CUTS: Final = 3
PAUSES_S: Final = (2, SHORT_PAUSE_S, 8)
"""Only vipring with the reporter gets these."""
_OLDEST_TRAEFIK: Final = [3, 7, 6]
"""Earlier ones repeat a GET alike, but refuse uploads with these settings."""
_PRODUCTS: Final = {product.name.lower(): product for product in reversed(Product)}


async def play(
    layout: Layout,
    archives: dict[str, Path],
    metallb: MetalLB | None,
    faults: Sequence[float],
    logs: Path | None,
    done: Callable[[float, Visit | None, str], None],
) -> None:
    """One lab. Each of the `faults` is the length of a pause, or 0 for a power cut. An error ends the lab."""
    pause_s = faults[0]
    try:
        async with running_website(layout, archives, logs, list(visitors.SERVICES)) as site:
            if metallb:
                await metallb.install(site)
            else:
                await install_vipring(site)
            await visitors.install(site, layout.traefik)
            for pause_s in faults:
                await site.start_afresh()
                await visitors.until_served(site)
                if metallb is None:
                    await site.boot_and_settle()
                site.ring_is_fresh = not pause_s
                if pause_s:
                    visit = await visitors.pause(site, pause_s)
                else:
                    visit = await visitors.power_cut(site)
                done(pause_s, visit, "")
    except* (*FAILURES, OSError) as group:
        done(pause_s, None, str(leaves(group)[0]))


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.visitors",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--metallb", type=Path, metavar="DIR", help=f"a directory with {CONTENT}")
    parser.add_argument(
        "--product", action="append", choices=_PRODUCTS, default=[], help="run only this one; may be repeated"
    )
    parser.add_argument(
        "--runs",
        type=int,
        choices=range(1, 21),
        metavar="N",
        help=f"power cuts in each lab (default: {CUTS})",
    )
    parser.add_argument(
        "--traefik", type=Path, metavar="FILE", help="Traefik 3.7.6 or later; a trial may use the lab's"
    )
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keep each lab's logs in a folder of DIR")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--add", action="store_true", help="keep this commit's runs, and add the new ones")
    mode.add_argument("--trial", action="store_true", help="one power cut and one pause; record nothing")
    args = parser.parse_args(argv)
    if "metallb" in args.product and not args.metallb:
        parser.error("--product metallb needs --metallb")
    if args.traefik and not args.traefik.is_file():
        parser.error(f"--traefik: {args.traefik} is no file")
    args.product = args.product or (["reporter", "metallb"] if args.metallb else ["reporter"])
    return args


def measure(args: argparse.Namespace, product: Product, scratch: Path, runs: list[Run]) -> None:
    """Add a product's runs. Each is recorded as soon as it ends."""
    fresh = services.fresh_facts()
    metallb = MetalLB.read(args.metallb) if product is Product.METALLB else None
    if metallb:
        archives = metallb.write_archives(scratch)
    else:
        image_name = install.image_name()
        image = anyio.run(build_image)
        archives = {image_name: image}
    traefik = (args.traefik or tool("traefik")).absolute()
    release = subprocess.run([traefik, "version"], capture_output=True, text=True, check=True).stdout.split()[
        1
    ]
    if not args.trial and [*map(int, re.findall(r"\d+", release)[:3])] < _OLDEST_TRAEFIK:
        raise ChaosError(
            f"the manual's settings need a newer Traefik than {release}; add --traefik or --trial"
        )
    version = metallb.version if metallb else fresh.commit
    kept = results.kept(results.recorded(), product, version, add=args.add)
    first = len(runs)

    def done(pause_s: float, visit: Visit | None, error: str) -> None:
        run = Run(
            product=product,
            version=version,
            release="" if metallb else __version__,
            kubernetes=fresh.kubernetes,
            traefik=release,
            load=round(os.getloadavg()[0], 1),
            pause_s=pause_s,
            visit=visit,
            error=error,
        )
        runs.append(run)
        print("".join(f"  {line}\n" for line in page.lines(run)), end="", flush=True)
        if not args.trial:
            results.record([*kept, *runs[first:]])

    # One of the two reporters dies with the node, which is the harder case.
    layout = Layout(ordinary=True, reporters=(OWNER, "n2") * (product is Product.REPORTER), traefik=traefik)
    pauses = (SHORT_PAUSE_S,) if args.trial else PAUSES_S
    faults = [0] * (args.runs or (1 if args.trial else CUTS)) + [*pauses] * bool(layout.reporters)
    anyio.run(play, layout, archives, metallb, faults, args.logs and args.logs / product.name.lower(), done)


def main(argv: list[str] | None = None) -> int:
    """Measure, and judge."""
    args = parse(argv)
    end_as_interrupted()
    runs: list[Run] = []
    try:
        if shutil.which(browser.PROGRAM) is None:
            raise ChaosError("Chromium is missing; install it with: apt-get install chromium")
        for name in dict.fromkeys(args.product):
            print(f"== {_PRODUCTS[name]}", flush=True)
            with tempfile.TemporaryDirectory(prefix="vipring-visitors-") as scratch:
                measure(args, _PRODUCTS[name], Path(scratch), runs)
    except FAILURES as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    if not args.trial:
        marks.write(page.PAGE, page.TABLES)
        readme.write()
    limits = results.limits(runs)
    print("".join(f"{limit.line()}\n" for limit in limits), end="")
    print(f"new visitors cut off between handshake and first answer: {results.cut_short(runs)}")
    return int(any(limit.failed for limit in limits) or any(run.error for run in runs))


if __name__ == "__main__":
    sys.exit(main())
