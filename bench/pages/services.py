"""docs/figures/relay.md and README's table: failed requests and broken connections, beside those with `--relay=off`."""

import statistics
from collections.abc import Iterable, Mapping
from typing import Final

from bench import series
from bench.facts import ROOT
from bench.pages.marks import filled, short, table
from bench.series import MAIN, OFF, PAIRWISE, Facts
from chaos.relay.cases import CASES
from chaos.relay.site import CLOSED, Variant

PAGE: Final = ROOT / "docs" / "figures" / "relay.md"
README: Final = ROOT / "README.md"
_DEATHS: Final = {"owner-dies": "the announcing node loses power", "other-dies": "another node loses power"}
_MOVES: Final = {
    "restart": "a speaker is restarted",
    "rolling-update": "a rolling update",
    "maintenance": "a node enters maintenance",
    "node-returns": "a node returns",
}
_ANNOUNCED: Final = {"layer2": "layer 2", "bgp": "BGP with BFD", "next-hops": "BGP with floating next hops"}

Found = Mapping[str, Facts]


def _label(variant: Variant) -> str:
    return f"{_ANNOUNCED[variant.announce]}, {variant.family.replace('ip', 'IP')}, {variant.proxy_mode}"


def _seconds(times: list[float]) -> str:
    if not times:
        return "-"
    median = f"{statistics.median(times):.2g} s" if max(times) > 10 else f"{statistics.median(times):.2f} s"
    return median if len(times) == 1 else f"{median}, {max(times):.2f} s"


def _total(found: Found, variants: Iterable[Variant], case: str) -> str:
    """Failed requests and UDP flows, then broken connections and transfers, of all runs and both policies."""
    cells = []
    for modes in (("requests", "flows"), ("connections", "download", "upload")):
        seen = [one for mode in modes for one in series.figures(found, variants, case, mode)]
        seen = [one for one in seen if one.service != CLOSED]
        cells.append(
            f"{sum(one.failed for one in seen)} of {sum(one.total for one in seen)}" if seen else "-"
        )
    return "; ".join(cells) if set(cells) != {"-"} else "-"


def _cases(found: Found, *, power_lost: bool) -> list[str]:
    played = {one.case for facts in found.values() for one in facts.results if one.power_lost == power_lost}
    return [case for case in CASES if case in played and not CASES[case].shuts_out]


def deaths(found: Found) -> list[str]:
    """When the last request failed after a node lost power, and how many connections broke that did not depend on it."""
    variants = (MAIN, OFF, *PAIRWISE)
    rows = []
    for case in _cases(found, power_lost=True):
        mode = CASES[case].clients[-1][0]
        times = [
            series.last_failures(found, each, case, mode if mode == "flows" else "requests")
            for each in variants
        ]
        rows.append([CASES[case].summary, *map(_seconds, times)])
    needless = []
    for variant in variants:
        seen = [
            one
            for case in _cases(found, power_lost=True)
            for one in series.figures(found, [variant], case, "connections")
        ]
        needless.append(
            f"{sum(one.needless for one in seen)} of {sum(one.total - one.doomed for one in seen)}"
        )
    rows.append(["broken connections that did not depend on the dead node", *needless])
    head = ["case", f"{_label(MAIN)}: median, maximum", "the same with `--relay=off`", *map(_label, PAIRWISE)]
    return table(head, rows)


def moves(found: Found) -> list[str]:
    """The counts of every case in which no node lost power."""
    head = ["case", _label(MAIN), "the same with `--relay=off`", "the five other variants"]
    rows = [
        [CASES[case].summary, *(_total(found, variants, case) for variants in ([MAIN], [OFF], PAIRWISE))]
        for case in _cases(found, power_lost=False)
    ]
    return table(head, rows)


def origin(found: Found) -> str:
    """What was measured, and how busy the machine was."""
    loads = [result.load for facts in found.values() for result in facts.results] or [0.0]
    commits = ", ".join(
        sorted({short(commit) for facts in found.values() for commit in facts.commit.split()})
    )
    versions = ", ".join(sorted({facts.kubernetes for facts in found.values()}))
    return (
        f"Commit {commits}. Kubernetes {versions}. The load average was {statistics.median(loads):.0f} at the median, "
        f"and {max(loads):.0f} at most."
    )


def measured(found: Found) -> list[str]:
    """Both tables, where they come from, and what was not kept."""
    broken = [f"* {line}" for line in series.SUITE.complaints(found)]
    replaced = [f"* {name}, {line}" for name, facts in found.items() for line in facts.replaced]
    return [
        "**A node loses power.** The time from the fault to the start of the last failed request, with policy Cluster.",
        "",
        *deaths(found),
        "",
        "**No node is lost.** Failed requests; broken connections. Each is the sum over all runs and both traffic policies.",
        "",
        *moves(found),
        "",
        "In every run, `loadBalancerSourceRanges` and a FORWARD drop must refuse all their clients. "
        + origin(found),
        *(
            ["", "These runs were played again, and are not in the tables:", "", *replaced]
            if replaced
            else []
        ),
        *(["", "Limits exceeded:", "", *broken] if broken else []),
    ]


def headline(found: Found) -> list[str]:
    """README's table: the median time of failures, and the most connections of 100 that one run broke."""

    def failing(variant: Variant, case: str) -> str:
        times = series.last_failures(found, variant, case)
        return f"{statistics.median(times):.2g} s" if times else "not measured"

    def broken(variant: Variant, case: str) -> str:
        seen = series.figures(found, [variant], case, "connections")
        return str(max(one.failed for one in seen)) if seen else "not measured"

    rows = [
        [words, "requests fail for", failing(MAIN, case), failing(OFF, case)]
        for case, words in _DEATHS.items()
    ]
    rows += [
        [words, "broken connections, of 100", broken(MAIN, case), broken(OFF, case)]
        for case, words in _MOVES.items()
    ]
    return table(["event", "effect on clients", "vipring", "with `--relay=off`"], rows)


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, {"bench.services": lambda: measured(series.SUITE.measured())})


def introduced(readme: str) -> str:
    """README with its headline figures."""
    return filled(readme, {"bench.services": lambda: headline(series.SUITE.measured())})


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
    README.write_text(introduced(README.read_text()))
