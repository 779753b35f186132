"""What quicker failure detection costs: an idle speaker's CPU time, and the interruptions that the ring tolerates.

`python -m bench.detection [--json FILE]`, about 4 minutes. A cluster for each setting runs at the same time, as in
`bench.speaker_rest`. The interruptions are simulated.
"""

import argparse
import bisect
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from bench import ring_faults, speaker_rest
from bench.facts import commit
from bench.side_by_side import side_by_side
from bench.yard import PATIENCE_S, enter
from chaos.family import Family
from chaos.results import to_json
from gossip.fastconfig import FastLaneConfig
from vipring.daemon.flags import parse_speaker

SETTINGS: Final = ((), ("--fast-lane-pace=20ms",), ("--failure-detection=quick",))
"""The speakers' flags for each row."""
RINGS: Final = 40
"""An interruption is tolerated if none of this many rings declares a death."""
_LENGTHS_S: Final = tuple(step / 100 for step in range(1, 128))
_SERVICES: Final = 10
_SETTLE_S: Final = 30.0
_IDLE_S: Final = 60.0


class Row(msgspec.Struct, frozen=True):
    """One setting. `cores` has each speaker's share of a core, and the times are the longest tolerated ones."""

    flags: tuple[str, ...]
    cores: list[float]
    cut_s: float
    stall_s: float


class Facts(msgspec.Struct, frozen=True):
    """All rows."""

    commit: str
    rows: list[Row]


def setting_of(flags: Sequence[str]) -> FastLaneConfig:
    """What a speaker makes of these flags."""
    ring = ["--ml-bindaddr=198.18.0.1", "--ml-labels=component=speaker", "--ml-namespace=metallb-system"]
    setting = parse_speaker(
        ["--node-name=n1", *ring, *flags], {"METALLB_ML_SECRET_KEY": "x" * 32}
    ).ring.fast_lane
    assert setting is not None
    return setting


def tolerated_s(fault: Callable[..., None], setting: FastLaneConfig, rings: int = RINGS) -> float:
    """The longest `ring_faults.cut` or `ring_faults.stall` after which no ring declares a death, in steps of 10 ms."""

    def kills(seconds: float) -> bool:
        lasting = partial(fault, seconds)
        return any(ring_faults.declares_a_death(lasting, seed, setting) for seed in range(rings))

    first_fatal = bisect.bisect_left(_LENGTHS_S, True, key=kills)
    if first_fatal == len(_LENGTHS_S):
        raise SystemExit(f"bench.detection: even {_LENGTHS_S[-1]} s are tolerated, so try longer ones")
    return max(_LENGTHS_S[:first_fatal], default=0.0)


def measure() -> list[Row]:
    """A row for each of SETTINGS."""
    idle = partial(speaker_rest.measure_side, _SERVICES, Family.IPV4, _IDLE_S, _SETTLE_S)
    clusters = side_by_side([partial(idle, speaker_rest.Side("on", flags=flags)) for flags in SETTINGS])
    return [
        Row(
            flags,
            cluster.by_node("core"),
            tolerated_s(ring_faults.cut, setting_of(flags)),
            tolerated_s(ring_faults.stall, setting_of(flags)),
        )
        for flags, cluster in zip(SETTINGS, clusters, strict=True)
    ]


def main() -> int:
    """Measure in namespaces of its own."""
    parser = argparse.ArgumentParser(prog="python -m bench.detection", description=__doc__.splitlines()[0])
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.inside:
        return enter("bench.detection", [*sys.argv[1:], "--inside"], timeout_s=20 * PATIENCE_S)
    facts = Facts(commit(), measure())
    print(*facts.rows, sep="\n")
    if args.json:
        args.json.write_text(to_json(facts, digits=6))
    return 0


if __name__ == "__main__":
    sys.exit(main())
