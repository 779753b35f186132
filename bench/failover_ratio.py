"""Failover times beside the last release's, and in rings that mix both versions.

`python -m bench.failover_ratio [--runs N] [--json FILE]`, about 15 minutes. The rings of a case run at the same time,
and suffer their faults in turn. Each has three nodes, so a verdict needs both watchers.
"""

import argparse
import contextlib
import random
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

from bench import heartbeat
from bench.failovers import PATIENCE_S, Speakers
from bench.limits import Limit, failures
from bench.side_by_side import Turns, side_by_side
from bench.yard import enter
from chaos.released import LATEST

NODES: Final = 3
MOST: Final = 1.1
"""The limit of a median, as a multiple of the release's."""
_SETTLE_S: Final = 4.0
"""After a restart, the watchers need a few seconds to tick together and take turns."""
_BOTH: Final = {LATEST: {"release": LATEST}, "today": {}}
_MIXED: Final = {f"{count} of {NODES} upgraded": {"release": LATEST, "upgraded": count} for count in (1, 2)}
CASES: Final = {
    "power-off": (heartbeat.power_off, [], _BOTH | _MIXED, 1),
    "kill-speaker": (partial(heartbeat.signalled, signal.SIGKILL, children=True), [], _BOTH, 1),
    # Its limit allows 20 ms more. With 20 runs, the heartbeats' phase alone puts two medians about 15 ms apart.
    "power-off, quick": (heartbeat.power_off, ["--failure-detection=quick"], _BOTH, 4),
}
"""Each case's fault, the speakers' flags, the arguments of its rings, and the factor for `--runs`."""


def suffer(
    ring: Callable[[], Speakers], fault: heartbeat.Fault, runs: int, seed: int, turns: Turns
) -> list[float]:
    """The seconds of each failover. The nodes fail in turn, and a failover that never ends counts with the whole wait."""
    rng, found = random.Random(seed), []
    with contextlib.ExitStack() as stack:
        with turns.starting():
            group = stack.enter_context(ring())
        for run in range(runs):
            time.sleep(_SETTLE_S)
            with turns.lock:
                node = group.victim(run % NODES)
                time.sleep(0.3 * rng.random())  # any phase of the signed pings
                group.forget_moves()
                found.append(fault(group, node) or PATIENCE_S)
    return found


def main() -> int:
    """Measure in namespaces of its own. Exits with 1 if a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.failover_ratio", description=__doc__.splitlines()[0]
    )
    parser.add_argument(
        "--runs", type=int, default=20, help="of each ring, and four times as many with quick (default 20)"
    )
    parser.add_argument("--seed", type=int, default=1, help="for the moments of the faults (default 1)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return enter("bench.failover_ratio", [*sys.argv[1:], "--inside"], timeout_s=300 + 60 * args.runs)
    limits = []
    for case, (fault, flags, subjects, factor) in CASES.items():
        rings = [partial(Speakers, NODES, flags=flags, **each) for each in subjects.values()]
        runs = args.runs * factor
        measured = side_by_side([partial(suffer, each, fault, runs, args.seed) for each in rings])
        for subject, seconds in zip(subjects, measured, strict=True):
            row = heartbeat.row(case, subject, "s", seconds)
            if args.json:
                heartbeat.record(args.json, row)
            if subject != LATEST:
                limits.append(
                    Limit(
                        f"{case}, {subject}", median(seconds) / median(measured[0]), MOST, "of the release's"
                    )
                )
    return failures(limits)


if __name__ == "__main__":
    sys.exit(main())
