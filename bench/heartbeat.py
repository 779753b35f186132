"""The failure detector of whole speakers: failover times and false deaths, beside the latest release and keepalived.

`python -m bench.heartbeat [--runs N] [--minutes M] [--json FILE] [CASE ...]`, about 90 minutes. Five nodes in network namespaces
have the relay and 30 Services. A failover ends with another node's first gratuitous ARP, as the kernel stamps it.

Each node suffers a fault once, and then the ring starts anew: watchers are patient with a node that they know to stall.
"""

import argparse
import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import msgspec

from bench import groups, services
from bench.facts import commit
from bench.groups import Group, Keepalived, Speakers
from bench.limits import Limit, failures
from bench.side_by_side import Turns, side_by_side
from bench.yard import enter
from chaos import released
from chaos.relay.site import CLUSTER, Variant
from chaos.results import to_json

NODES: Final = 5
BASELINE, DEFAULT, QUICK, KEEPALIVED = released.LATEST, "default", "quick", "keepalived"
SUBJECTS: Final[dict[str, Callable[[int], Group]]] = {
    BASELINE: partial(Speakers, release=released.LATEST),
    DEFAULT: Speakers,
    QUICK: partial(Speakers, flags=["--failure-detection=quick"]),
    KEEPALIVED: Keepalived,
}
VIPRING: Final = (BASELINE, DEFAULT, QUICK)
_COMMIT: Final = commit()
_WATCHED_S: Final = 1.5
"""How long after a short fault a move is still waited for."""


class Row(msgspec.Struct, frozen=True):
    """One figure of one subject, with a value for each run or node."""

    case: str
    subject: str
    unit: str
    values: tuple[float, ...]
    load: float
    commit: str


class Facts(msgspec.Struct, frozen=True):
    """All rows, and the commit of the latest."""

    commit: str
    rows: tuple[Row, ...]


class Options(NamedTuple):
    """How long to measure."""

    runs: int
    minutes: float
    seed: int


def row(case: str, subject: str, unit: str, values: Sequence[float]) -> Row:
    """A row, which is printed at once."""
    rounded = tuple(round(each, 4) for each in values)
    found = Row(case, subject, unit, rounded, round(os.getloadavg()[0], 1), _COMMIT)
    spread = f"{median(values):.3g} {unit} ({min(values):.3g} to {max(values):.3g})"
    figure = f"{sum(values):g} {unit}" if unit == "moves" else spread
    print(f"{case:22} {subject:11} {figure}, n={len(values)}, load {found.load}", flush=True)
    return found


# Faults. Each returns the seconds until an address moved, or None.


def power_off(group: Group, node: str) -> float | None:
    """The node is cut off without a loss of carrier, and returns as a new one."""
    with group.cut(node):
        took = group.wait_for_move(node, groups.PATIENCE_S)
        group.stop(node)
    group.start(node)
    return took


def signalled(number: int, group: Group, node: str, *, children: bool) -> float | None:
    """Its processes get a signal, and are replaced after the failover."""
    group.signal(node, number, children=children)
    took = group.wait_for_move(node, groups.PATIENCE_S)
    group.stop(node)
    group.start(node)
    return took


def stall(group: Group, node: str) -> float | None:
    """All its processes stop for 0.6 s."""
    group.signal(node, signal.SIGSTOP, children=True)
    time.sleep(0.6)  # the fault
    group.signal(node, signal.SIGCONT, children=True)
    return group.wait_for_move(node, _WATCHED_S)


def short_cut(group: Group, node: str) -> float | None:
    """Its link carries nothing for 0.2 s."""
    with group.cut(node):
        time.sleep(0.2)  # the fault
    return group.wait_for_move(node, _WATCHED_S)


Fault = Callable[[Group, str], float | None]


def suffer(subject: str, fault: Fault, runs: int, rng: random.Random) -> list[float | None]:
    """The results of so many faults."""
    results: list[float | None] = []
    while len(results) < runs:
        with SUBJECTS[subject](NODES) as group:
            for number in range(min(NODES, runs - len(results))):
                node = group.victim(number)
                time.sleep(1 + rng.random())  # any phase of the heartbeats
                group.forget_moves()
                results.append(fault(group, node))
    return results


def timed(case: str, fault: Fault, subjects: Sequence[str], share: int, options: Options) -> Iterator[Row]:
    """Failover times, with `--runs` divided by `share`. A failover that never ends counts as PATIENCE_S."""
    for subject in subjects:
        found = suffer(subject, fault, max(1, options.runs // share), random.Random(options.seed))
        yield row(case, subject, "s", [groups.PATIENCE_S if each is None else each for each in found])


def counted(case: str, fault: Fault, options: Options) -> Iterator[Row]:
    """Whether each of some harmless faults moved an address."""
    for subject in SUBJECTS:
        found = suffer(subject, fault, options.runs, random.Random(options.seed))
        yield row(case, subject, "moves", [each is not None for each in found])


def last_request(options: Options) -> Iterator[Row]:
    """From the owner's power-off to the start of the last failed request, through real kube-proxy."""
    for subject, speakers in zip(VIPRING, ("latest", "default", "quick"), strict=True):
        results = services.play(subject, Variant(speakers=speakers), ["owner-dies"] * options.runs)
        if len(results) < options.runs:
            raise SystemExit(f"bench: the lab of {subject} failed after {len(results)} runs")
        seen = [
            one
            for each in results
            for one in each.figures
            if (one.mode, one.service) == ("requests", CLUSTER)
        ]
        if not any(one.failed for one in seen):
            raise SystemExit(f"bench: no request to {subject} failed, so the power-off had no effect")
        yield row("last-request", subject, "s", [one.last_failure_s for one in seen])


@contextlib.contextmanager
def cpu_hogs() -> Iterator[None]:
    """Two busy processes for each core. Each has a scheduling group of its own, as a Pod has."""
    command = ["setsid", "sh", "-c", "while :; do :; done"]
    hogs = [subprocess.Popen(command) for _ in range(2 * len(os.sched_getaffinity(0)))]
    try:
        yield
    finally:
        for each in hogs:
            each.kill()
            each.wait()


@contextlib.contextmanager
def _started(subject: str, nodes: int, turns: Turns) -> Iterator[Group]:
    with contextlib.ExitStack() as stack:
        with turns.starting():
            group = stack.enter_context(SUBJECTS[subject](nodes))
        yield group


def _left_alone(seconds: float, loss: int, subject: str, turns: Turns) -> int:
    with _started(subject, NODES, turns) as group:
        group.forget_moves()
        group.lose(loss)
        return group.count_moves(seconds)


def left_alone(case: str, loss: int, options: Options) -> Iterator[Row]:
    """The moves and deaths while no node fails. `loss` is the percentage of all frames that are lost."""
    found = side_by_side([partial(_left_alone, 60 * options.minutes, loss, subject) for subject in VIPRING])
    for subject, count in zip(VIPRING, found, strict=True):
        yield row(case, subject, "moves", [count])


def under_load(case: Callable[[Options], Iterator[Row]], options: Options) -> Iterator[Row]:
    """A case beside the CPU hogs."""
    with cpu_hogs():
        yield from case(options)


_KILL: Final = partial(signalled, signal.SIGKILL, children=True)
CASES: Final[dict[str, Callable[[Options], Iterator[Row]]]] = {
    "power-off": partial(timed, "power-off", power_off, [*SUBJECTS], 1),
    "last-request": last_request,
    "kill": partial(timed, "kill", _KILL, VIPRING, 3),
    "hang": partial(timed, "hang", partial(signalled, signal.SIGSTOP, children=True), VIPRING, 3),
    "hang-alone": partial(
        timed, "hang-alone", partial(signalled, signal.SIGSTOP, children=False), VIPRING, 3
    ),
    "stall": partial(counted, "stall", stall),
    "short-cut": partial(counted, "short-cut", short_cut),
    "loss": partial(left_alone, "loss", 5),
    "loaded-power-off": partial(under_load, partial(timed, "loaded-power-off", power_off, VIPRING, 3)),
    "loaded": partial(under_load, partial(left_alone, "loaded", 0)),
}
_MOST_S: Final = {
    ("power-off", QUICK): 0.2,
    ("last-request", QUICK): 0.25,
    ("loaded-power-off", DEFAULT): 0.8,
}
_MOST_S.update(
    {(case, each): most for case, most in (("kill", 0.8), ("hang", 1.0)) for each in (DEFAULT, QUICK)}
)
_OF_BASELINE: Final = dict.fromkeys(("power-off", "last-request", "hang-alone"), 1.1)


def limits(rows: Sequence[Row]) -> Iterator[Limit]:
    """What is promised of the rows that are there."""
    medians = {(each.case, each.subject): median(each.values) for each in rows}
    for each in rows:
        name, found = f"{each.case}, {each.subject}", medians[each.case, each.subject]
        if (most := _MOST_S.get((each.case, each.subject))) is not None:
            yield Limit(name, found, most, each.unit)
        if each.subject == DEFAULT and each.case in _OF_BASELINE:
            yield Limit(
                name, found / medians[each.case, BASELINE], _OF_BASELINE[each.case], "of the baseline"
            )
        promised = each.subject == DEFAULT or (each.subject == QUICK and each.case in {"stall", "loss"})
        if each.unit == "moves" and promised:
            yield Limit(name, sum(each.values), 0, each.unit)


def record(file: Path, new: Row) -> None:
    """Put a row into the file, in place of an earlier one of its case and subject."""
    earlier = msgspec.json.decode(file.read_bytes(), type=Facts).rows if file.exists() else ()
    rows = {(each.case, each.subject): each for each in (*earlier, new)}
    file.write_text(to_json(Facts(new.commit, tuple(rows.values()))))


def main() -> int:
    """Measure in namespaces of its own. Exits with 1 if a limit is broken."""
    parser = argparse.ArgumentParser(prog="python -m bench.heartbeat", description=__doc__.splitlines()[0])
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    parser.add_argument("--runs", type=int, default=30, help="of a fault; some get a third (default 30)")
    parser.add_argument("--minutes", type=float, default=10, help="of loss, and of load (default 10)")
    parser.add_argument("--seed", type=int, default=1, help="for the moments of the faults (default 1)")
    parser.add_argument(
        "--json", type=Path, metavar="FILE", help="record each row in FILE, beside its other rows"
    )
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if unknown := [name for name in args.cases if name not in CASES]:
        parser.error(f"{unknown[0]}: allowed are {', '.join(CASES)}")
    if not args.inside:
        return enter("bench.heartbeat", [*sys.argv[1:], "--inside"], timeout_s=4 * 3600)
    options, rows = Options(args.runs, args.minutes, args.seed), []
    for name in args.cases or CASES:
        for each in CASES[name](options):
            rows.append(each)
            if args.json:
                record(args.json, each)
    return failures(limits(rows))


if __name__ == "__main__":
    sys.exit(main())
