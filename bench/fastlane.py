"""How long it takes until all members know of a death, by the size of the ring, in virtual time.

`python -m bench.fastlane [--runs N] [--json FILE]`, about a minute. The simulated network has 0.1 % loss and 1 ms of
latency, and a datagram costs 150 us of CPU time. Exits with 1 if a median or a single run exceeds its limit, or a
live member is declared dead.
"""

import argparse
import sys
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import msgspec

from bench.facts import commit
from bench.limits import Limit, report_limits
from chaos.results import to_json
from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.simulator.faults import Crash, Plan
from gossip.simulator.network import Latency, Network
from gossip.simulator.trial import Setting, run


class Detector(NamedTuple):
    """How members watch each other, and the limit of the median in seconds."""

    fast_lane: FastLaneConfig | None
    wire: bool
    limit_s: float


DETECTORS: Final = {
    "default": Detector(FastLaneConfig(), wire=True, limit_s=0.6),
    "quick": Detector(FastLaneConfig(quick=True), wire=True, limit_s=0.25),
    "no ARP or NDP probes": Detector(FastLaneConfig(), wire=False, limit_s=1.2),
    "memberlist's rules alone": Detector(None, wire=False, limit_s=16.0),
}
_SINGLE_RUN: Final = 1.5
"""One run may take so many times the limit of the median."""
MEMBERS: Final = (2, 3, 10, 50, 200)
_PLAN: Final = Plan(
    network=Network(latency=Latency(least_s=0.0008, spread_s=0.0004), loss=0.001), faults=(Crash(),)
)


class Row(msgspec.Struct, frozen=True):
    """The seconds until all members knew, in each run."""

    members: int
    detector: str
    seconds: tuple[float, ...]
    faults: int
    """False deaths, broken invariants, and runs in which a member never learned of the death."""


class Facts(msgspec.Struct, frozen=True):
    """All rows."""

    commit: str
    seed: int
    rows: tuple[Row, ...]


def measure(members: int, name: str, runs: int, seed: int) -> Row:
    """Crash one member in each of so many rings."""
    detector = DETECTORS[name]
    setting = Setting(
        members=members, plan=_PLAN, wire=detector.wire, config=SwimConfig(fast_lane=detector.fast_lane)
    )
    outcomes = [run(setting, seed + number) for number in range(runs)]
    seconds = tuple(round(value, 3) for outcome in outcomes for value in outcome.all_know_s)
    faults = sum(outcome.false_deaths + len(outcome.violations) for outcome in outcomes)
    return Row(members, name, seconds, faults + runs - len(seconds))


def main(argv: list[str] | None = None) -> int:
    """Measure every size with every detector."""
    parser = argparse.ArgumentParser(prog="python -m bench.fastlane", description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=10, help="of each ring (default 10)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    args = parser.parse_args(argv)
    measured = commit()
    rows = []
    code = 0
    for members in MEMBERS:
        for name, detector in DETECTORS.items():
            row = measure(members, name, args.runs, args.seed)
            rows.append(row)
            what = f"{members} members, {name}"
            code |= report_limits(
                [
                    Limit(what, median(row.seconds), detector.limit_s, "simulated s"),
                    Limit(
                        f"{what}, slowest", max(row.seconds), _SINGLE_RUN * detector.limit_s, "simulated s"
                    ),
                    Limit(what, row.faults, 0, "faults"),
                ]
            )
    if args.json:
        args.json.write_text(to_json(Facts(measured, args.seed, tuple(rows))))
    return code


if __name__ == "__main__":
    sys.exit(main())
