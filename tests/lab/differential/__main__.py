"""Play each seed's situation and its schedule of faults on the relay's real rules. Needs root.

A situation is played with the relay and without, and no flow may fare worse with it.
In a schedule no connection may break that its control keeps, and a death must leave none hanging.

    python -m tests.lab.differential --count 500
    python -m tests.lab.differential --only schedules --shrink --trace 17
    python -m tests.lab.differential --release 47aa9022

Exits with 1 if a flow fails that has met no stated limit.
"""

import argparse
import os
import socket
import subprocess
import sys
import tempfile
from collections import Counter
from functools import partial
from pathlib import Path

from chaos import released
from tests.lab.differential.faults import FAILURES, FaultPlay
from tests.lab.differential.play import Play
from tests.lab.differential.process import virtual_clock
from tests.lab.differential.schedules import Schedule, schedule_of
from tests.lab.differential.site import Site
from tests.lab.differential.situations import Difference, situation_of
from tests.namespaces import ISOLATED

ROOT = Path(__file__).absolute().parents[3]


def compare(situations, schedules, *, shrink: bool = False, trace: bool = False) -> bool:
    """Play these seeds, and print what became of the flows. Returns whether any failed."""
    assert socket.if_nameindex() == [(1, "lo")], "this needs a network namespace of its own"
    site = Site()
    with virtual_clock():
        return any(
            [
                _play_all("situations", situations, partial(_situation, site, trace=trace)),
                _play_all("schedules", schedules, partial(_schedule, site, shrink=shrink, trace=trace)),
            ]
        )


def _play_all(kind: str, seeds, play) -> bool:
    counts, failed = Counter(), []
    for done, seed in enumerate(seeds, 1):
        if not play(seed, counts):
            failed.append(seed)
        if not done % 50:
            print(f"{done} of {len(seeds)} {kind}", file=sys.stderr, flush=True)
    if seeds:
        print(f"{len(seeds)} {kind}, {len(failed)} failed. Flows:")
        print("\n".join(f"{count:8} {what}" for what, count in sorted(counts.items())))
    if failed:
        print(f"To repeat them: python -m {__package__} --only {kind}", *failed)
    return bool(failed)


def _situation(site: Site, seed: int, counts: Counter, *, trace: bool) -> bool:
    situation, worse = situation_of(seed), Counter()
    baseline = Play(site, situation, relay=False).fates()
    for port, fate in Play(site, situation, relay=True, trace=trace).fates().items():
        without = baseline[port].outcome
        if fate.outcome >= without:
            counts["better" if fate.outcome > without else f"the same ({without.name})"] += 1
            continue
        counts[f"worse ({fate.excuse or 'no stated limit'})"] += 1
        if not fate.excuse:
            worse[Difference(situation, without, fate)] += 1
    for difference, count in worse.items():
        print(f"WORSE: {count} {difference}", flush=True)
    return not worse


def _schedule(site: Site, seed: int, counts: Counter, *, shrink: bool, trace: bool) -> bool:
    schedule = schedule_of(seed)
    results = FaultPlay(site, schedule, trace=trace and not shrink).results()
    counts.update({what: len(connections) for what, connections in results.items()})
    if not (failures := [what for what in FAILURES if what in results]):
        return True
    if shrink:
        schedule = _shrunk(site, schedule, failures[0])
        results = FaultPlay(site, schedule, trace=trace).results()
    print(f"FAILED: {schedule}")
    for what in filter(results.get, FAILURES):
        print(f"  {len(results[what])} {what}, such as:", *results[what][:3], sep="\n    ", flush=True)
    return False


def _shrunk(site: Site, schedule: Schedule, failure: str) -> Schedule:
    """Leave out each fault without which this failure still occurs."""
    for fault in reversed(schedule.faults):
        shorter = schedule._replace(faults=tuple(each for each in schedule.faults if each != fault))
        if shorter.faults and failure in FaultPlay(site, shorter).results():
            schedule = shorter
    return schedule


def in_namespaces(release: str | None) -> int:
    """Run `compare` where nothing outlives it. With a release, only the tests are today's."""
    with tempfile.TemporaryDirectory(prefix="vipring-differential-") as name:
        directory = Path(name) if release else ROOT
        for each in released.sources(release).iterdir() if release else ():
            (directory / each.name).symlink_to(ROOT / each.name if each.name == "tests" else each)
        words = [sys.executable, "-m", __package__, "--inside", *sys.argv[1:]]
        environment = os.environ | {"PATH": os.environ["PATH"] + ":/usr/sbin", "PYTHONPATH": str(directory)}
        environment["PYTHONHASHSEED"] = "0"  # A seed replays only with the same order in all sets.
        return subprocess.call([*ISOLATED, *words], cwd=directory, env=environment)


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
    parser.add_argument("--release", metavar="COMMIT", help="play the rules and planner of this commit")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return in_namespaces(args.release)
    seeds = args.seeds or range(args.seed, args.seed + args.count)
    situations, schedules = (
        seeds if args.only in (None, kind) else () for kind in ("situations", "schedules")
    )
    return compare(situations, schedules, shrink=args.shrink, trace=args.trace)


if __name__ == "__main__":
    sys.exit(main())
