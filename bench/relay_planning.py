"""The CPU time of the relay's planning after a death, beside that of the latest release.

`python -m bench.relay_planning [--quick] [--json FILE]`, about 40 s. It needs no kernel and no quiet machine. Both
versions run this file, each in a process of its own, and take turns. So it uses only names that the release has.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from ipaddress import IPv4Interface
from pathlib import Path
from statistics import median
from typing import Final

from announcer.relay.probes import Probe
from announcer.relay.segments import LocalSegment
from bench import decide, facts
from bench import limits as bench_limits
from bench.limits import Limit
from bench.relay_verdict import CLUSTERS, FIRST_NODE, decider_of, member
from chaos import released
from gossip.member import MemberState
from speaker.relay.core import RelayCore
from vipring.daemon.imports import tune_garbage_collector

RELEASE_NAME: Final = released.VERSIONS[released.LATEST]
MAX_RATIO: Final = 1.1
"""Planning must not get slower. The tenth allows for the noise of the measurement."""


class Planning:
    """The first node's core under a virtual clock."""

    def __init__(self, addresses: int, nodes: int, replicas: int) -> None:
        self._names = decide.names(nodes)
        self._now = 10.0
        decider = decider_of(addresses, self._names, replicas)
        decisions = decider.take(self._now)
        decide.settle(decider)
        core = RelayCore(decider)
        self._core = core
        core.set_segments([LocalSegment(2, "eth0", IPv4Interface((FIRST_NODE, 16)))], self._now)
        core.set_speakers(self._names, self._now)
        core.set_members([member(name, MemberState.ALIVE) for name in self._names], self._now)
        for version in (4, 6):
            core.set_available(version, True, self._now)
        core.apply_decisions(decisions, self._now)
        self._run(2)

    def time_death(self, run: int) -> float:
        """One of the other nodes dies and returns. The CPU time of the first second."""
        number = 1 + run % (len(self._names) - 1)
        name = self._names[number]
        address = (FIRST_NODE + number).packed
        self._core.member_changed(member(name, MemberState.DEAD), self._now)
        began = time.process_time()
        self._run(1, address)
        took = time.process_time() - began
        if not self._core.avoided_count:
            raise SystemExit(f"bench.relay_planning: no endpoint on {name} is avoided")
        self._run(10, address)
        self._core.member_changed(member(name, MemberState.ALIVE), self._now)
        self._run(10)
        return took * 1000

    def _run(self, seconds: float, silent: bytes = b"") -> None:
        end = self._now + seconds
        while self._now < end:
            self._core.handle_timer(self._now)
            while outputs := self._core.take_outputs():
                for each in outputs:
                    if type(each) is Probe and each.address != silent:
                        self._core.receive_reply(each, self._now)
            self._now = min(end, max(self._now + 0.001, self._core.next_deadline() or end))


def ratio(addresses: int, nodes: int, replicas: int, runs: int) -> float:
    """Today's CPU time as a multiple of the release's: the median of pairs of deaths."""
    with ExitStack() as stack:
        workers = [
            stack.enter_context(
                subprocess.Popen(
                    [sys.executable, "-P", __file__, "--worker", *map(str, (addresses, nodes, replicas))],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    text=True,
                    env=os.environ | {"PYTHONPATH": str(root), "PYTHONDONTWRITEBYTECODE": "1"},
                )
            )
            for root in (Path(__file__).parents[1], released.sources(released.LATEST))
        ]

        def time_death(worker: subprocess.Popen, run: int) -> float:
            print(run, file=worker.stdin, flush=True)
            if not (answer := worker.stdout.readline()):
                raise SystemExit("bench.relay_planning: a worker has failed")
            return float(answer)

        today, then = zip(*([time_death(each, run) for each in workers] for run in range(runs)), strict=True)
    print(f"{nodes} nodes: {median(today):.0f} ms, and {median(then):.0f} ms in {RELEASE_NAME}", flush=True)
    return median(one / other for one, other in zip(today, then, strict=True))


def limits(addresses: int, runs: int) -> Iterator[Limit]:
    """Measure each of the CLUSTERS."""
    for nodes, replicas in CLUSTERS:
        found = ratio(addresses, nodes, replicas, runs)
        yield Limit(
            f"planning after a death, {nodes} nodes", found, MAX_RATIO, f"times that of {RELEASE_NAME}"
        )


def main(argv: list[str] | None = None) -> int:
    """Measure. Returns 1 if a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.relay_planning", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--quick", action="store_true", help="only show that it works, and judge no figure")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures to this file")
    parser.add_argument("--worker", type=int, nargs=3, help=argparse.SUPPRESS)
    args = parser.parse_args(argv)
    if args.worker:
        tune_garbage_collector()
        planning = Planning(*args.worker)
        for line in sys.stdin:
            print(planning.time_death(int(line)), flush=True)
        return 0
    measured = facts.commit()
    found = list(limits(200, 1) if args.quick else limits(5000, 11))
    if args.json:
        facts.write(args.json, measured, {"ratios": {each.what: each.found for each in found}})
    code = bench_limits.report_limits(found)
    return 0 if args.quick else code


if __name__ == "__main__":
    sys.exit(main())
