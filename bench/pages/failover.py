"""docs/figures/failover.md: what every scenario promises, and what was measured of the main ones."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from bench.facts import RESULTS, ROOT
from bench.pages.marks import Make, filled, origin
from bench.pages.marks import table as markdown
from chaos.demo import DemoFacts
from chaos.report import cell, label
from chaos.results import Result
from chaos.scenarios import SCENARIOS
from chaos.scenarios.model import ALWAYS

PAGE: Final = ROOT / "docs" / "figures" / "failover.md"
COLUMNS: Final = ("outage_s", "no_owner_s", "two_owners_s", "lost", "announced_s")
"""Figures with a column of their own; other promised ones share one."""


def spread(result: Result, name: str) -> str:
    """Median and highest, each with what was promised of it. A single run has only the latter."""
    figure = result.summary.get(name)
    if figure is None or figure.p50 is None or figure.max is None:
        return "-"
    middle, highest = cell(name, figure.p50), cell(name, figure.max)
    if name in result.typical:
        middle += f" (≤ {cell(name, result.typical[name])})"
    if name in result.promise:
        highest += f" (≤ {cell(name, result.promise[name])})"
    return f"{middle} / {highest}" if figure.n > 1 else highest


def further(result: Result) -> str:
    """Promised figures without a column, but for what every scenario promises never to happen and did not."""
    shown = [
        f"{label(name)} {spread(result, name)}"
        for name in result.promise
        if name not in COLUMNS
        and not (ALWAYS.get(name) == 0 and name in result.summary and result.summary[name].max == 0)
    ]
    return "; ".join(shown) or "-"


def named(result: Result) -> str:
    """The scenario, with the family of its addresses unless that is IPv4."""
    return f"{result.scenario}, {result.family}" if result.family else result.scenario


def figures(found: Iterable[Result]) -> list[str]:
    """One row a scenario: median and highest of each figure, and whether its promises were kept."""
    head = ["scenario", "nodes", "runs", *map(label, COLUMNS), "further promises", "kept"]
    rows = []
    for one in found:
        failed = sum(run.failure is not None for run in one.runs)
        runs = [str(len(one.runs))]
        runs += [f"{failed} failed"] if failed else []
        runs += [f"{one.again} again"] if one.again else []
        kept = "-" if one.kept is None else "yes" if one.kept else "**no**"
        cells = [spread(one, name) for name in COLUMNS]
        rows.append([named(one), str(one.nodes), ", ".join(runs), *cells, further(one), kept])
    return markdown(head, rows)


def demo() -> list[str]:
    """What `make demo` printed."""
    result = (RESULTS / "demo.json").read_bytes()
    facts = msgspec.json.decode(result, type=DemoFacts)
    return [f"An outage of {facts.outage_s:.2f} s, {facts.seconds_total:.0f} s in all. {origin(result)}."]


def scenarios() -> list[str]:
    """One row a scenario: what is done, and what is promised."""
    rows = []
    for name, scenario in SCENARIOS.items():
        bounds = [f"median {label(one)} ≤ {cell(one, bound)}" for one, bound in scenario.typical.items()]
        bounds += [
            f"{label(one)} ≤ {cell(one, bound)}" if bound else f"{label(one)}: none"
            for one, bound in scenario.promise.items()
            if bound != ALWAYS.get(one)
        ]
        rows.append([name, scenario.summary, "; ".join(bounds) or "-"])
    return markdown(["scenario", "fault", "promised"], rows)


def complaints(found: Iterable[Result]) -> list[str]:
    """What was not kept, a line each."""
    broken = [f"* {named(one)}, {what}" for one in found for what in one.broken]
    return ["", "Limits exceeded:", "", *broken] if broken else []


def measured() -> list[str]:
    """The results of bench.outages, and what was not kept."""
    result = (RESULTS / "outages.json").read_bytes()
    found = msgspec.convert(msgspec.json.decode(result)["results"], list[Result])
    return [*figures(found), "", f"{origin(result)}.", *complaints(found)]


TABLES: Final[Mapping[str, Make]] = {
    "chaos list": scenarios,
    "bench.outages": measured,
    "chaos.demo": demo,
}


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, TABLES)


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
