"""`python -m bench`: every figure of the README and docs/figures/, one lab at a time, in about two hours.

Each part is a command of its own, which is printed before it runs. Its results replace those in bench/results/,
and the pages are written after each part.

    python -m bench --metallb DIR --traefik FILE   all published parts
    python -m bench --list                         the parts and the further checks
    python -m bench outages decide                 only these
"""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Collection
from pathlib import Path
from statistics import mean
from typing import Final

from bench.facts import RESULTS, ROOT
from vipring import __version__

PUBLISHED: Final = {
    "compare": (35, "bench.compare"),
    "visitors": (14, "bench.visitors"),
    "relay": (4, "bench.relay --only traffic"),
    "outages": (13, "bench.failover --published"),
    "connections": (14, "bench.connections"),
    "website": (12, "bench.website --published"),
    "speaker_rest": (7, "bench.speaker_rest --settle 30 --seconds 30"),
    "scale": (9, "bench.scale --parts stubs update --unavailable 10"),
    "fastlane": (2, "bench.fastlane"),
    "detection": (4, "bench.detection"),
}
"""The minutes on two cores, and the command of each part. The first three make the README's comparison."""
CHECKS: Final = (
    "apiaddress", "apiaddress.lockout", "cautious", "commands", "decide", "dns_and_edits", "false_deaths", "forecast",
    "interruptions", "nodes", "relay_planning", "resets", "routers", "services", "spread", "spread_maps", "spread_sync",
)  # many short words  # fmt: skip
"""These modules check limits and publish nothing. `make test-all` runs each, or a test that plays it."""
_SELF_RECORDING: Final = ("compare", "visitors", "scale")
"""These keep a directory of results. Each other part writes the file that `--json` names."""
_SAMPLE_S = 5.0
"""The kernel updates the load average this often."""


def commands() -> dict[str, list[str]]:
    """The command of each measurement, without the option that names its file."""
    return {
        **{name: ["-m", *command.split()] for name, (_, command) in PUBLISHED.items()},
        **{name: ["-m", f"bench.{name}"] for name in CHECKS},
        "demo": ["-m", "chaos.demo"],
    }


def run(command: list[str]) -> tuple[int, float]:
    """Run Python. Returns its exit status, and the mean load average meanwhile."""
    loads = []
    with subprocess.Popen([sys.executable, *command], cwd=ROOT) as process:
        while True:
            loads.append(os.getloadavg()[0])
            try:
                return process.wait(_SAMPLE_S), mean(loads)
            except subprocess.TimeoutExpired:
                continue


def measure(name: str, command: list[str], results: Path) -> int:
    """Run one measurement, and return its exit status. If it writes no file, the earlier one stays."""
    if name in _SELF_RECORDING or name not in PUBLISHED:
        return run(command)[0]
    fresh = results / f"{name}.new"
    try:
        code, load = run([*command, "--json", str(fresh)])
        if not fresh.exists():
            return code or 1
        # A result's own load average was read at its start, and so belongs to the previous part.
        found = {"version": __version__, **json.loads(fresh.read_text()), "load": load}
        fresh.with_suffix(".json").write_text(json.dumps(found, indent=1) + "\n")
        return code
    finally:
        fresh.unlink(missing_ok=True)


def _refuse_unknown(parser: argparse.ArgumentParser, names: list[str], known: Collection[str]) -> None:
    for name in names:
        if name not in known:
            parser.error(f"{name}: allowed are {', '.join(known)}")


def main(argv: list[str] | None = None) -> int:
    """Run the chosen measurements, and write the pages. Returns 1 if one failed or exceeded a limit."""
    known = commands()
    parser = argparse.ArgumentParser(prog="python -m bench", description="Measure every published figure.")
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help=f"{', '.join(known)} (default: the published ones)"
    )
    parser.add_argument("--list", action="store_true", help="print the command of each, and run none")
    parser.add_argument("--metallb", type=Path, metavar="DIR", help="as for python -m bench.compare")
    parser.add_argument("--traefik", type=Path, metavar="FILE", help="as for python -m bench.visitors")
    args = parser.parse_args(argv)
    known["visitors"].append(f"--traefik={args.traefik.absolute()}" if args.traefik else "--trial")
    if args.metallb:
        for name in ("compare", "visitors", "forecast"):
            known[name].append(f"--metallb={args.metallb.absolute()}")
    else:
        # Nothing is recorded then, so one run is enough.
        known["compare"].append("--trial")
    _refuse_unknown(parser, args.names, known)
    if args.list:
        for name, command in known.items():
            kind = f"{PUBLISHED[name][0]} min" if name in PUBLISHED else "check"
            print(f"{name:16} {kind:>6}  python {' '.join(command)}")
        return 0
    for path in (args.metallb, args.traefik):
        if path and not path.exists():
            parser.error(f"{path} does not exist")
    failed = []
    names = args.names or list(PUBLISHED)
    for number, name in enumerate(names, 1):
        print(f"\n== {name} ({number} of {len(names)}): python {' '.join(known[name])}", flush=True)
        began = time.monotonic()
        code = measure(name, known[name], RESULTS)
        print(f"== {name}: {time.monotonic() - began:.0f} s, code {code}", flush=True)
        if code:
            failed.append(name)
        if name in PUBLISHED:
            pages_code, _ = run(["-m", "bench.pages"])
            if pages_code:
                failed.append("pages")
    if trials := [name for name in names if "--trial" in known[name]]:
        print(f"\nnot recorded: {', '.join(trials)}; add --metallb and --traefik")
    if failed:
        print(f"\nfailed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
