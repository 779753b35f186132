"""`python -m chaos.soak`: play random rounds for a while, and report broken invariants and growth."""

import argparse
import itertools
import math
import random
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import anyio
import msgspec

from chaos import revision
from chaos.errors import ChaosError
from chaos.lab.errors import LabError
from chaos.lab.pods.images import source_root
from chaos.report import columns
from chaos.soak import growth, schedule
from chaos.soak.objects import SPARED
from chaos.soak.rounds import Outcome, Player
from chaos.soak.site import Site, running_site
from chaos.soak.steps import Round
from cluster.errors import ClusterError

_LAYER2_SHARE: Final = 0.25
"""BGP and the reporter are added after this part of the run, well before growth is measured."""
_SHOWN: Final = 10
_EPILOG: Final = """\
examples:
  python -m chaos.soak --minutes 90 --seed 1
  python -m chaos.soak --replay build/soak/schedule.jsonl --out build/again

It exits with 0 if all is well, with 1 if an invariant broke or a program grew, and with 2 if the lab failed.
"""


class _Run:
    """One run, and its files."""

    def __init__(self, args: argparse.Namespace) -> None:
        self._args = args
        self._out: Path = args.out
        self._replayed = schedule.read(args.replay) if args.replay else None
        self._outcomes: list[Outcome] = []
        self._samples: list[growth.Sample] = []
        self._lowest = growth.LowestMemory()

    def _rounds(self, elapsed: Callable[[], float]) -> Iterator[Round]:
        seconds = self._args.minutes * 60
        for number in itertools.takewhile(lambda _: elapsed() < seconds, itertools.count(1)):
            yield schedule.draw(self._args.seed, number, routed=elapsed() > seconds * _LAYER2_SHARE)

    def _append(self, name: str, value: object) -> None:
        with (self._out / name).open("ab") as file:
            file.write(msgspec.json.encode(value) + b"\n")

    async def play(self) -> bool:
        """Play all rounds, and return whether the run has passed.

        Raises ChaosError, LabError, ClusterError or OSError.
        """
        self._out.mkdir(parents=True, exist_ok=True)
        for name in ("schedule.jsonl", "rounds.jsonl", "samples.jsonl", "result.json"):
            (self._out / name).write_bytes(b"")
        what = self._args.replay or f"seed {self._args.seed} for {self._args.minutes:g} minutes"
        print(f"{what} on {revision.commit(source_root())}; starting the lab", flush=True)
        async with running_site() as site:
            complete = False
            try:
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(self._lowest.follow)
                    await self._play(site)
                    tasks.cancel_scope.cancel()
                complete = True
            finally:
                shutil.rmtree(self._out / "logs", ignore_errors=True)
                shutil.copytree(site.lab.run_dir / "logs", self._out / "logs")
                passed = self._report(complete=complete)
        return passed

    async def _play(self, site: Site) -> None:
        player = Player(site)
        began = time.monotonic()
        for planned in self._replayed or self._rounds(lambda: time.monotonic() - began):
            self._append("schedule.jsonl", planned)
            if violations := await player.prepare(routed=planned.routed):
                raise ChaosError(f"the cluster is not well before round {planned.number}: {violations[0]}")
            if not self._samples:
                self._samples.append(await growth.sample(site, 0, self._lowest))
            outcome = await player.play(planned)
            try:
                at = round(time.monotonic() - began, 1)
                self._samples.append(await growth.sample(site, at, self._lowest))
            except (LabError, ClusterError, OSError) as error:
                outcome.violations.append(f"growth: {SPARED} cannot be measured: {error}")
            else:
                self._append("samples.jsonl", self._samples[-1])
                outcome.violations.extend(growth.restarted(*self._samples[-2:]))
            self._outcomes.append(outcome)
            self._append("rounds.jsonl", outcome)
            self._show(planned, outcome, time.monotonic() - began)

    def _show(self, planned: Round, outcome: Outcome, elapsed: float) -> None:
        print(
            f"{elapsed / 60:5.1f} min  round {planned.number} {'FAILED' if outcome.violations else 'passed'}:"
            f" {len(planned.steps)} steps in {outcome.steps_s:.0f} s, checked after {outcome.settled_s:.0f} s,"
            f" {outcome.kept} connections in the {planned.move}, load {outcome.load}",
            f"; {len(outcome.skipped)} skipped" * bool(outcome.skipped),
            f"; {outcome.lasting} reported violations last" * bool(outcome.lasting),
            *(f"\n    {each}" for each in outcome.violations[:_SHOWN]),
            sep="",
            flush=True,
        )
        if outcome.violations:
            print(f"    its schedule: {msgspec.json.encode(planned).decode()}", flush=True)

    def _report(self, *, complete: bool) -> bool:
        """Print the result, and write it as JSON. Returns whether the run has passed."""
        failed = [each.number for each in self._outcomes if each.violations]
        sizes = list(growth.in_second_half(self._samples))
        passed = complete and not failed and not any(each.excessive for each in sizes)
        if sizes:
            rows = [
                (f"{e.program}: {e.quantity}", str(e.before), str(e.after), "GREW" * e.excessive)
                for e in sizes
            ]
            print("", *columns([(f"On {SPARED}, in the second half", "from", "to", ""), *rows]), sep="\n")
        else:
            print("\nThe run was too short to judge growth.")
        print(f"{len(failed)} of {len(self._outcomes)} rounds failed{f': {failed}' if failed else ''}.")
        if not passed:
            print(
                f'Repeat the run with: make soak ARGS="--replay {self._out}/schedule.jsonl --out {self._out}-again"'
            )
            print(
                f"A file with fewer of its lines plays only those rounds. The logs are in {self._out}/logs."
            )
        result = {
            "passed": passed,
            "seed": None if self._replayed else self._args.seed,
            "rounds": len(self._outcomes),
            "failed_rounds": failed,
            "growth": [each._asdict() for each in sizes],
        }
        (self._out / "result.json").write_bytes(msgspec.json.encode(result) + b"\n")
        return passed


def parse(argv: list[str] | None = None) -> argparse.Namespace:
    """The arguments. Exits with 2 if they are invalid."""
    parser = argparse.ArgumentParser(
        prog="python -m chaos.soak",
        description="Play rounds of random, overlapping faults and changes on four nodes, as root.\n"
        "Check the cluster after each round, and the growth of a speaker and a controller at the end.",
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--minutes", type=float, default=90, help="no round begins later (default: 90)")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="default: a random one")
    parser.add_argument(
        "--replay", type=Path, metavar="FILE", help="play the rounds of this schedule instead"
    )
    parser.add_argument(
        "--out",
        type=Path,
        default=Path("build/soak"),
        metavar="DIR",
        help="for the schedule, the results as JSON, and the logs (default: build/soak)",
    )
    args = parser.parse_args(argv)
    if not 0 < args.minutes < math.inf:
        parser.error("--minutes must be above 0")
    if args.replay and args.out.resolve() in args.replay.resolve().parents:
        parser.error(f"the results would replace those beside {args.replay}; give --out another directory")
    return args


def main() -> int:
    """Exit as the help says."""
    status = 0
    try:
        status = int(not anyio.run(_Run(parse()).play))
    except* (ChaosError, LabError, ClusterError, OSError) as errors:
        print(f"failed: {errors.exceptions[0]}", file=sys.stderr)
        status = 2
    return status


if __name__ == "__main__":
    sys.exit(main())
