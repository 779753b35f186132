"""Which cases of chaos/relay are played in which labs, what they left, and which promises they broke."""

import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench.facts import RESULTS
from chaos.family import Family
from chaos.relay.cases import CASES
from chaos.relay.play import Figures, Result, broken_promises
from chaos.relay.site import CLUSTER, Variant

MAIN: Final = Variant()
OFF: Final = Variant(relay="off")
PAIRWISE: Final = (
    Variant(family=Family.IPV6, proxy_mode="iptables"),
    Variant(announce="bgp", proxy_mode="iptables"),
    Variant(announce="bgp", family=Family.IPV6),
    Variant(announce="next-hops"),
    Variant(announce="next-hops", family=Family.IPV6, proxy_mode="iptables"),
)
RUNS: Final = 10
DEATHS: Final = ("owner-dies", "other-dies", "owner-dies-no-api", "other-dies-no-api")
RELEASES: Final = ("upgrade", "downgrade")
_BASELINE: Final = (
    "maintenance", "maintenance-ends", "restart", "rolling-update", "other-dies", "owner-dies", "node-returns",
    "new-node", "ping-cut", "ack-flood", "filtered-maintenance", *RELEASES,
)  # fmt: skip

MEDIAN_S: Final = 0.7
SINGLE_RUN_S: Final = 3.0
"""One run on a busy machine: the ring gives a member that has stalled up to 2 s. Kubernetes alone needs 40 s."""
BFD_S: Final = 0.9


class Series(NamedTuple):
    """Cases that are played in one lab."""

    variant: Variant
    cases: Sequence[str]


SERIES: Final[Mapping[str, Series]] = {
    **{f"{MAIN}-{run}": Series(MAIN, tuple(CASES)) for run in range(1, RUNS + 1)},
    **{str(variant): Series(variant, tuple(CASES)) for variant in PAIRWISE},
    str(OFF): Series(OFF, _BASELINE),
}


class Facts(msgspec.Struct, frozen=True):
    """What one series left. It has fewer results than cases if the lab failed."""

    commit: str
    kubernetes: str
    results: tuple[Result, ...]
    replaced: tuple[str, ...] = ()
    """The broken promises of runs that `--again` has replaced."""


@dataclass
class Suite:
    """Series whose facts are kept in one directory, a file each."""

    directory: Path
    series: Mapping[str, Series]
    broken: Callable[[Variant, Result], list[str]]
    broken_across_runs: Callable[[Mapping[str, Facts]], list[str]] = lambda _: []

    def measured(self) -> dict[str, Facts]:
        """The facts of every series that has some."""
        names = (name for name in self.series if self._file_of(name).exists())
        return {name: msgspec.json.decode(self._file_of(name).read_bytes(), type=Facts) for name in names}

    def write(
        self, name: str, before: Facts, fresh: Facts, results: Iterable[Result], replaced: Iterable[str] = ()
    ) -> None:
        """Write the facts of a series, with the commits of both `before` and `fresh`."""
        commits = dict.fromkeys([*before.commit.split(), fresh.commit])
        after = Facts(" ".join(commits), fresh.kubernetes, tuple(results), tuple(replaced))
        self.directory.mkdir(exist_ok=True)
        self._file_of(name).write_bytes(msgspec.json.encode(after) + b"\n")

    def complaints(self, found: Mapping[str, Facts]) -> list[str]:
        """Every promise that was broken or not measured, a line each."""
        lines = []
        for name, (variant, cases) in self.series.items():
            results = found[name].results if name in found else ()
            if missing := [case for case in cases if case not in {result.case for result in results}]:
                lines.append(f"{name}: not played: {', '.join(missing) if results else 'all cases'}")
            lines += [f"{name}, {line}" for result in results for line in self.broken(variant, result)]
        return lines + self.broken_across_runs(found)

    def _file_of(self, name: str) -> Path:
        return self.directory / f"{name}.json"


def figures(found: Mapping[str, Facts], variants: Iterable[Variant], case: str, mode: str) -> list[Figures]:
    """What the clients of one mode saw in every run of a case, for both traffic policies."""
    wanted = set(map(str, variants))
    return [
        one
        for facts in found.values()
        for result in facts.results
        if result.variant in wanted and result.case == case
        for one in result.figures
        if one.mode == mode
    ]


def last_failures(
    found: Mapping[str, Facts], variant: Variant, case: str, mode: str = "requests"
) -> list[float]:
    """The seconds from the fault to the last failed request in each run, with policy Cluster."""
    return [one.last_failure_s for one in figures(found, [variant], case, mode) if one.service == CLUSTER]


def broken(variant: Variant, result: Result) -> list[str]:
    """The promises that one run broke. `--relay=off` makes none."""
    recovery_s = SINGLE_RUN_S + BFD_S * (variant.announce == "bgp")
    found = broken_promises(CASES[result.case], result, recovery_s=recovery_s) if variant != OFF else []
    return [f"{result.case}: {promise}" for promise in found]


def _broken_across_runs(found: Mapping[str, Facts]) -> list[str]:
    lines = [
        f"{case}: the last request failed after {median:.2f} s at the median"
        for case in DEATHS
        if (times := last_failures(found, MAIN, case)) and (median := statistics.median(times)) > MEDIAN_S
    ]
    for case in RELEASES:
        on, off = (
            [one.failed for one in figures(found, [each], case, "connections")] for each in (MAIN, OFF)
        )
        if on and off and max(on) > max(off):
            lines.append(f"{case}: {max(on)} connections broke, and only {max(off)} with --relay=off")
    if any(time < 25 for time in last_failures(found, OFF, "other-dies")):
        lines.append("other-dies: the clients miss the failures that --relay=off must cause")
    if any(not one.failed for one in figures(found, [OFF], "maintenance", "connections")):
        lines.append("maintenance: the clients miss the resets that --relay=off must cause")
    return lines


SUITE: Final = Suite(RESULTS / "services", SERIES, broken, _broken_across_runs)
