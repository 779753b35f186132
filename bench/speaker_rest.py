"""The memory and CPU time of an idle speaker, with its responders and its relay.

`python -m bench.speaker_rest [--seconds 60] [--json FILE]`, about 9 min. Five speakers run with the manifest's flags
and probes, each in a network namespace on one bridge. They announce 10, 200 and 2000 Services, and finally 2000
dual-stack ones. The measurement begins 45 s after all addresses are announced.

Each cluster runs three times at once: with --relay=off, with the relay and its resets, and with the latest release's
code. The comparisons between them need no quiet machine.
"""

import argparse
import sys
import time
from collections.abc import Sequence
from functools import partial
from itertools import chain
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import msgspec

from bench.facts import commit
from bench.limits import Limit, report_limits
from bench.objects import POOLS
from bench.processes import Reading, Usage, usage
from bench.side_by_side import Turns, side_by_side
from bench.yard import PATIENCE_S, Yard, enter, until
from chaos import released
from chaos.family import Family
from chaos.results import to_json

NODES: Final = 5
SERVICES: Final = (10, 200, 2000)
CASES: Final = (*((services, Family.IPV4) for services in SERVICES), (SERVICES[-1], Family.DUAL))
"""Each row's number of Services, and their IP families."""
SETTLE_S: Final = 45.0
PROBES: Final = (("healthz", 10.0), ("readyz", 1.0))
"""The path and the period of each of the kubelet's probes, as in the manifest."""
SPEAKER_MB: Final = dict(zip(CASES, (68.0, 70.0, 83.0, 92.0), strict=True))
RESPONDER_MB: Final = 16.5
"""These stop a growth that adds up over many releases. They are a tenth above the figures of 0.3.0."""
CORE: Final = 0.02
"""The share of a core that a speaker and its responders may use together."""
RELAY_MB: Final = 14.0
RELAY_CPU: Final = 0.3
"""What the relay may add to a node, in its own process and in the speaker's. The bounds above are for --relay=off.

CPU time counts as a part of that without the relay. This limit notices when it doubles."""
BESIDE_RELEASE: Final = {"private_dirty_mb": ("memory", 1.05), "core": ("CPU time", 1.2)}
"""For figures of Usage: their name, and their limit as a multiple of the last release's in the same run."""


class Processes(msgspec.Struct, frozen=True):
    """The processes of a cluster. `relays` is empty with --relay=off, and `ndp` if none was started."""

    speakers: tuple[Usage, ...]
    responders: tuple[Usage, ...]
    ndp: tuple[Usage, ...]
    relays: tuple[Usage, ...] = ()

    def by_node(self, figure: str) -> list[float]:
        """One figure of Usage for each node, summed over its processes."""
        kinds = filter(None, (self.speakers, self.responders, self.ndp, self.relays))
        return [sum(getattr(one, figure) for one in node) for node in zip(*kinds, strict=True)]

    def per_node(self, figure: str) -> float:
        """The mean of `by_node`."""
        return sum(self.by_node(figure)) / len(self.speakers)


class Side(NamedTuple):
    """One of the clusters that run at the same time. Without a `release`, it runs this checkout's code."""

    relay: str
    release: str | None = None
    flags: tuple[str, ...] = ()
    """Further flags of the speakers."""


class Row(msgspec.Struct, frozen=True):
    """Five speakers with so many Services, and --relay=off.

    `ndp`: the responders of IPv6, if a pool has such addresses.
    """

    services: int
    speakers: tuple[Usage, ...]
    responders: tuple[Usage, ...]
    limits: tuple[Limit, ...]
    family: Family = Family.IPV4
    ndp: tuple[Usage, ...] = ()
    with_relay: Processes | None = None
    release: Processes | None = None
    """The last release, with the relay."""

    @property
    def without_relay(self) -> Processes:
        """The cluster with --relay=off."""
        return Processes(self.speakers, self.responders, self.ndp)

    def added(self, figure: str) -> float:
        """What the relay adds to one figure of Usage, on the average node."""
        assert self.with_relay is not None
        return self.with_relay.per_node(figure) - self.without_relay.per_node(figure)

    @property
    def name(self) -> str:
        """What the tables call it."""
        return named(self.services, self.family)


class Facts(msgspec.Struct, frozen=True):
    """The whole run."""

    commit: str
    settle_s: float
    seconds: float
    nodes: int
    rows: tuple[Row, ...]


class Kubelet:
    """Asks every speaker for its two pages, as often as the manifest says."""

    def __init__(self, yard: Yard) -> None:
        self._yard = yard
        now = time.monotonic()
        self._due = [(now + every / 2, page, every) for page, every in PROBES]

    def wait(self, seconds: float) -> None:
        """Send the probes for this many seconds."""
        until_then = time.monotonic() + seconds
        while (now := time.monotonic()) < until_then:
            for number, (due, page, every) in enumerate(self._due):
                if now >= due:
                    self._due[number] = due + every, page, every
                    for name in self._yard.nodes:
                        code = self._yard.page(name, page)
                        if code != 200:
                            raise SystemExit(f"bench.speaker_rest: /{page} of {name} answered {code}")
            time.sleep(min(0.1, max(0.0, until_then - time.monotonic())))  # until a page may be due


def named(services: int, family: Family) -> str:
    """What the tables call a row."""
    return f"{services} of each family" if family is Family.DUAL else str(services)


def shares(*processes: Sequence[Usage]) -> list[float]:
    """The share of a core that the processes of each node take together."""
    return [sum(one.core for one in node) for node in zip(*filter(None, processes), strict=True)]


def measure(services: int, family: Family, seconds: float, settle_s: float) -> Row:
    """Five speakers with so many Services, with and without the relay, and those of the last release."""
    sides = [Side("off"), Side("on"), Side("on", released.LATEST)]
    off, on, release = side_by_side(
        [partial(measure_side, services, family, seconds, settle_s, side) for side in sides]
    )
    row = Row(services, off.speakers, off.responders, (), family, off.ndp, on, release)
    kept = limits(services, off.speakers, off.responders, off.ndp, family)
    return msgspec.structs.replace(row, limits=kept + relay_limits(row) + release_limits(row))


def measure_side(
    services: int,
    family: Family,
    seconds: float,
    settle_s: float,
    side: Side,
    turns: Turns,
) -> Processes:
    """Start one cluster, and measure its processes."""
    relay, release, further = side
    dual = family is Family.DUAL
    pools = POOLS if dual else POOLS[:1]
    flags = [*further, "--reset-connections"] if relay == "on" else further
    with Yard(
        nodes=NODES, services=services, dual=dual, pools=pools, relay=relay, flags=flags, release=release
    ) as yard:
        addresses = services * len(family.versions)
        with turns.starting():
            yard.start_speakers()
            until("all addresses announced", lambda: sum(map(yard.announced, yard.nodes)) >= addresses)
        kubelet = Kubelet(yard)
        kubelet.wait(settle_s)
        statuses = [yard.status(name, vips=False) for name in yard.nodes]
        groups = [[yard.speakers[name].pid for name in yard.nodes]]
        # A process that does not run has the pid 0.
        groups += [
            [pid for each in statuses if (pid := each[child]["pid"])] for child in ("responder", "ndp")
        ]
        groups += [[each["relay"]["pid"] for each in statuses if relay == "on"]]
        before = {pid: Reading.of(pid) for pid in chain(*groups)}
        kubelet.wait(seconds)
        found = [tuple(usage(pid, before[pid], Reading.of(pid)) for pid in group) for group in groups]
        if (owned := yard.owned()) != addresses:
            raise SystemExit(f"bench.speaker_rest: {owned} of {addresses} addresses had one owner")
        states = {
            one["state"]
            for name in yard.nodes
            for one in yard.status(name, vips=False)["relay"].get("neighbours", ())
        }
        if relay == "on" and states != {"proven"}:
            raise SystemExit(f"bench.speaker_rest: the relay's neighbours are {sorted(states)}")
    return Processes(*found)


def relay_limits(row: Row) -> tuple[Limit, ...]:
    """The limits of the relay's share. It counts PSS, since RSS would count Python's code again for the new process."""
    cpu = row.added("core") / row.without_relay.per_node("core")
    return (
        Limit(f"relay, added PSS, {row.name} services", row.added("pss_mb"), RELAY_MB, "MB"),
        Limit(f"relay, added CPU, {row.name} services", cpu, RELAY_CPU, "of that without it"),
    )


def release_limits(row: Row) -> tuple[Limit, ...]:
    """The limits of all processes of a node, beside the last release's."""
    assert row.with_relay is not None
    assert row.release is not None
    unit = f"times that of {released.VERSIONS[released.LATEST]}"
    return tuple(
        Limit(
            f"{what}, {row.name} services",
            row.with_relay.per_node(figure) / row.release.per_node(figure),
            most,
            unit,
        )
        for figure, (what, most) in BESIDE_RELEASE.items()
    )


def limits(
    services: int,
    speakers: Sequence[Usage],
    responders: Sequence[Usage],
    ndp: Sequence[Usage] = (),
    family: Family = Family.IPV4,
) -> tuple[Limit, ...]:
    """The limits of memory, which hold for the largest process, and of CPU use, which holds for the median node."""
    name = named(services, family)
    memory = [("speaker", speakers, SPEAKER_MB[services, family]), ("responder", responders, RESPONDER_MB)]
    if ndp:
        memory.append(("NDP responder", ndp, RESPONDER_MB))
    return (
        *(
            Limit(f"{what} RSS, {name} services", max(one.rss_mb for one in found), most, "MB")
            for what, found, most in memory
        ),
        Limit(
            f"CPU use, Services: {name}",
            median(shares(speakers, responders, ndp)),
            CORE,
            "of a core",
        ),
    )


def print_row(row: Row) -> None:
    """One line a process."""
    lines = [("speaker", row.speakers), ("responder", row.responders), ("NDP", row.ndp)]
    if row.with_relay is not None:
        lines += [("speaker, on", row.with_relay.speakers), ("relay", row.with_relay.relays)]
    for what, found in lines:
        if not found:
            continue
        core = [one.core * 100 for one in found]
        print(
            f"{row.name:>20}  {what:<12}"
            f"{median(one.rss_mb for one in found):>8.1f}{max(one.rss_mb for one in found):>8.1f}"
            f"{median(one.pss_mb for one in found):>8.1f}{median(one.private_dirty_mb for one in found):>8.1f}"
            f"{median(core):>9.2f}{min(core):>7.2f}{max(core):>7.2f}"
            f"{median(one.wakeups_s for one in found):>9.0f}",
            flush=True,
        )


def main() -> int:
    """Measure in namespaces of its own. Returns 1 if a limit is broken."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.speaker_rest", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--seconds", type=float, default=60.0, help="the window (default 60)")
    parser.add_argument("--settle", type=float, default=SETTLE_S, help=f"before it (default {SETTLE_S:g})")
    parser.add_argument("--services", type=int, nargs="+", choices=SERVICES, default=list(SERVICES))
    parser.add_argument("--family", type=Family, choices=[Family.IPV4, Family.DUAL], help="only this one")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts to FILE as well")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    cases = [case for case in CASES if case[0] in args.services and args.family in (None, case[1])]
    if not args.inside:
        each = args.seconds + args.settle + 2 * PATIENCE_S
        return enter("bench.speaker_rest", [*sys.argv[1:], "--inside"], timeout_s=each * len(cases))
    print(
        f"{'services':>20}  {'process':<12}{'RSS':>8}{'max':>8}{'PSS':>8}{'dirty':>8}"
        f"{'core %':>9}{'min':>7}{'max':>7}{'waits/s':>9}"
    )
    measured = commit()
    rows = []
    for services, family in cases:
        rows.append(measure(services, family, args.seconds, args.settle))
        print_row(rows[-1])
    if args.json:
        args.json.write_text(
            to_json(Facts(measured, args.settle, args.seconds, NODES, tuple(rows)), digits=6)
        )
    return report_limits([limit for row in rows for limit in row.limits])


if __name__ == "__main__":
    sys.exit(main())
