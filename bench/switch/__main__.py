"""Move from a real MetalLB with BGP to vipring and back, as the manual says, while a router and a client watch.

Each case starts a lab with real kubelets, and needs root. Exits with 1 if a promise was broken.

examples:
  python -m bench.switch --metallb ../images                      all cases
  python -m bench.switch --metallb ../images helm-ebgp            one case
  python -m bench.switch --metallb ../images --pause helm-ebgp    look around before each direction
"""

import argparse
import os
import sys
import tempfile
from pathlib import Path
from typing import Final

import anyio
import yaml

from bench import services
from bench.switch import objects, report
from bench.switch.cases import ASKED, CASES
from bench.switch.results import Trip
from bench.switch.shell import Shell
from bench.switch.trip import SETTINGS, play
from bench.website import FAILURES
from chaos import install
from chaos.helm import build_image
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.website.site import keep_logs
from tools.publish import package_chart
from vipring.daemon.exceptions import leaves
from vipring.terminal import end_as_interrupted

CONTENT: Final = "MetalLB's chart in the folder `chart`, and an archive NAME.tar of each image that it names"


async def in_lab(trip: Trip, args: argparse.Namespace, chart: Path, image: Path) -> None:
    """Play the trip's case. A failure is part of the result."""
    case = CASES[trip.case]
    archives = {file.name: file for file in (image, *args.metallb.glob("*.tar"))}
    metallb = str(args.metallb.absolute() / "chart")
    variables = {
        "METALLB": metallb,
        "RETURN": case.ending(metallb),
        "CHART": str(chart),
        "IMAGE": install.image_name(),
        "ASKED": ASKED,
    }
    async with Lab(objects.NODES, settings=SETTINGS, archives=archives) as lab:
        shell = Shell(lab, variables)
        try:
            try:
                await play(lab, shell, case, trip, pause=args.pause)
            except* FAILURES as group:
                trip.error = str(leaves(group)[0])
            trip.load = round(os.getloadavg()[0], 1)
            print(*report.details(trip), sep="\n", flush=True)
            if args.pause:
                await shell.pause("at the end")
        finally:
            if args.logs:
                keep_logs(lab, args.logs / trip.case)


def run(args: argparse.Namespace, scratch: Path, trips: list[Trip]) -> None:
    """Play the chosen cases, and add each to `trips` when it has ended."""
    helm = scratch / "helm"
    helm.symlink_to(tool("helm4"))
    os.environ["PATH"] = f"{scratch}:{os.environ['PATH']}"
    chart = package_chart(install.image_name().rpartition(":")[0], scratch, "metallb")
    image = anyio.run(build_image)
    fresh = services.fresh_facts()
    metallb = yaml.safe_load((args.metallb / "chart/Chart.yaml").read_text())
    versions = f"MetalLB {metallb['version']}, Kubernetes {fresh.kubernetes}"
    for name in args.cases or CASES:
        print(f"== {name}", flush=True)
        helm.unlink()
        helm.symlink_to(tool(CASES[name].helm))
        trip = Trip(case=name, commit=fresh.commit, versions=versions)
        anyio.run(in_lab, trip, args, chart, image)
        trips.append(trip)


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.switch",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    parser.add_argument(
        "--metallb", type=Path, metavar="DIR", required=True, help=f"a directory with {CONTENT}"
    )
    parser.add_argument("--trial", action="store_true", help="has no effect, because nothing is recorded")
    parser.add_argument("--pause", action="store_true", help="wait before each direction and at the end")
    parser.add_argument(
        "--logs", type=Path, metavar="DIR", help="keep each lab's logs and objects in a folder of DIR"
    )
    args = parser.parse_args(argv)
    if unknown := [name for name in args.cases if name not in CASES]:
        parser.error(f"{unknown[0]}: the cases are {', '.join(CASES)}")
    if not (args.metallb / "chart/Chart.yaml").is_file() or not any(args.metallb.glob("*.tar")):
        parser.error(f"{args.metallb} must have {CONTENT}")
    return args


def main(argv: list[str] | None = None) -> int:
    """Measure, and print the table. After an interruption, it has the cases that had ended."""
    args = parse(argv)
    end_as_interrupted()
    trips: list[Trip] = []
    status = 0
    try:
        with tempfile.TemporaryDirectory(prefix="vipring-switch-") as scratch:
            run(args, Path(scratch), trips)
    except FAILURES as error:
        print(f"failed: {error}", file=sys.stderr)
        status = 1
    except KeyboardInterrupt:
        status = 130
    if trips:
        print(*report.measured(trips), sep="\n")
    return status or int(any(trip.complaints() for trip in trips))


if __name__ == "__main__":
    sys.exit(main())
