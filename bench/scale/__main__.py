"""`python -m bench.scale`: large clusters, for docs/figures/scale.md. It needs root.

stubs     three real speakers among 100 and 1,000 members
update    a rolling update of thirty real speakers, under open connections
control   the same with five speakers and no relay, where connections must break
"""

import argparse
import itertools
import os
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from bench.facts import ROOT, commit
from bench.limits import report_limits
from bench.scale import results
from bench.scale.crowd import Crowd
from bench.scale.layout import SIZES
from bench.scale.results import LATEST, TODAY, Figures, Run
from bench.scale.update import Update
from bench.yard import enter
from chaos import released
from chaos.lab.kubernetes.programs import program
from chaos.lab.pods.images import compile_packages
from vipring import __version__

_LOGS: Final = ROOT / ".lab" / "scale"
_PARTS: Final = {"stubs": (1000, 100), "update": (30,), "control": (5,)}
_COMMANDS: Final = ("status", "doctor", "timeline")
_STEPS: Final = ("start", *_COMMANDS, "outage", "rest", "death", "rack", "watcher", "join")
"""In this order, the commands see a healthy cluster, and the start's neighbour entries expire during the outage."""


def _options(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.scale",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--parts", nargs="+", choices=_PARTS, default=list(_PARTS))
    parser.add_argument("--sizes", nargs="+", type=int, metavar="N", help="the numbers of members")
    parser.add_argument("--versions", nargs="+", choices=(TODAY, LATEST), default=[TODAY])
    parser.add_argument(
        "--steps", nargs="+", choices=_STEPS, default=_STEPS, help="of stubs; start always runs"
    )
    parser.add_argument(
        "--rest", type=float, default=30, metavar="SECONDS", help="the length of the step rest"
    )
    parser.add_argument("--unavailable", nargs="+", type=int, metavar="PERCENT", help="default: 10 25")
    parser.add_argument(
        "--again",
        action="store_true",
        help="add to a cluster's runs of this commit, instead of replacing them",
    )
    parser.add_argument(
        "--trial", action="store_true", help="keep the results beside the logs, and record nothing"
    )
    parser.add_argument("--inside", nargs=4, help=argparse.SUPPRESS)
    options = parser.parse_args(argv)
    if "stubs" in options.parts and not set(options.sizes or ()) <= set(SIZES):
        parser.error(f"--sizes: the part stubs takes {SIZES[0]} to {SIZES[-1]}")
    if os.geteuid():
        parser.error("the relay's rules need root")
    return options


def _set_up(cluster: str, logs: Path, options: argparse.Namespace) -> dict[str, Callable[[], Figures]]:
    """Start a cluster, and return its steps."""
    part, version, size = cluster.split("-")
    source = ROOT if version == TODAY else released.sources(released.LATEST)
    if part == "stubs":
        crowd = Crowd(int(size), source, logs, rest_s=options.rest)
        steps = (step for step in _STEPS if step in {"start", *options.steps})
        return {
            step: partial(crowd.measure_command, step)
            if step in _COMMANDS
            else getattr(crowd, f"measure_{step}")
            for step in steps
        }
    update = Update(int(size), source, logs, relay=part == "update")
    shares = options.unavailable or ((10, 25) if part == "update" else (25,))
    return {f"{percent}%": partial(update.roll, percent) for percent in shares}


def _measure(cluster: str, logs: Path, directory: Path, measured: str, options: argparse.Namespace) -> int:
    """Run a cluster's steps, and record each at once. Returns 1 if one has failed."""
    code = 0
    logs.mkdir(parents=True)
    for step, measure in _set_up(cluster, logs, options).items():
        figures = {}
        failure = ""
        try:
            figures = {name: round(value, 3) for name, value in measure().items()}
        except Exception as error:  # noqa: BLE001 - the later steps still run
            traceback.print_exc()
            code = 1
            failure = str(error) or repr(error)
        results.record(
            directory,
            cluster,
            Run(step, measured, round(os.getloadavg()[0], 1), figures, failure, __version__),
        )
        print(f"{time.strftime('%X')} {cluster} {step}: {failure or figures}", flush=True)
        if failure and step == "start":
            break
    return code


def main(argv: list[str]) -> int:
    """Returns 1 if a step has failed or a limit is broken."""
    options = _options(argv)
    if options.inside:
        cluster, logs, directory, measured = options.inside
        return _measure(cluster, Path(logs), Path(directory), measured, options)
    compile_packages()
    for name in ("etcd", "kube-apiserver", "kubectl"):
        program(name)  # A missing one is built, which needs the machine's network.
    logs = _LOGS / time.strftime("%Y%m%d-%H%M%S")
    code = 0
    directory = logs if options.trial else results.DIRECTORY
    # All clusters get this commit, because a run of another one deletes the earlier results.
    measured = commit()
    for part in options.parts:
        # One cluster runs at a time, because all network namespaces share the kernel's neighbour table.
        for version, size in itertools.product(options.versions, options.sizes or _PARTS[part]):
            cluster = f"{part}-{version}-{size}"
            if not options.again:
                (directory / f"{cluster}.json").unlink(missing_ok=True)
            print(f"{time.strftime('%X')} {cluster}: logs in {logs / cluster}", flush=True)
            inside = ["--inside", cluster, str(logs / cluster), str(directory), measured]
            code |= bool(enter("bench.scale", [*argv, *inside], timeout_s=1800 + options.rest))
    return report_limits(results.limits(results.recorded(directory))) | code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
