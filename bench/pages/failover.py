"""docs/figures/failover.md: what was promised and measured of every scenario. Its picture too."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from bench.facts import RESULTS as FACTS
from bench.facts import ROOT
from bench.pages.marks import Make, filled, short
from bench.pages.marks import table as markdown
from bench.plan import CASES, FEWER_NODES, IN_IPV6, NODES, ON_THREE, ROUTED, plan_of, results
from chaos.demo import DemoFacts
from chaos.report import cell, label
from chaos.results import Result
from chaos.scenarios import SCENARIOS
from chaos.scenarios.model import ALWAYS
from vipring.simulate.svg import Panel, picture, shares

PAGE: Final = ROOT / "docs" / "figures" / "failover.md"
PICTURE: Final = ROOT / "docs" / "figures" / "failover.svg"
COLUMNS: Final = ("outage_s", "no_owner_s", "two_owners_s", "lost", "paused_s", "detected_s", "announced_s")
"""Figures with a column of their own; other promised ones share one."""


def spread(result: Result, name: str) -> str:
    """Median and highest, each with what was promised of it."""
    figure = result.summary.get(name)
    if figure is None or figure.p50 is None or figure.max is None:
        return "-"
    middle, highest = cell(name, figure.p50), cell(name, figure.max)
    if name in result.typical:
        middle += f" (≤ {cell(name, result.typical[name])})"
    if name in result.promise:
        highest += f" (≤ {cell(name, result.promise[name])})"
    return f"{middle} / {highest}"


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
    head = ["scenario", "nodes", "runs", *map(label, COLUMNS), "further promises", "kept", "commit"]
    rows = []
    for one in found:
        failed = sum(run.failure is not None for run in one.runs)
        runs = [str(len(one.runs))]
        runs += [f"{failed} failed"] if failed else []
        runs += [f"{one.again} again"] if one.again else []
        kept = "-" if one.kept is None else "yes" if one.kept else "**no**"
        cells = [spread(one, name) for name in COLUMNS]
        rows.append(
            [named(one), str(one.nodes), ", ".join(runs), *cells, further(one), kept, short(one.commit)]
        )
    return markdown(head, rows)


def demo() -> list[str]:
    """What `make demo` printed."""
    facts = msgspec.json.decode((FACTS / "demo.json").read_bytes(), type=DemoFacts)
    return [
        f"An outage of {facts.outage_s:.2f} s, {facts.seconds_total:.0f} s in all. Commit {short(facts.commit)}."
    ]


def scenarios() -> list[str]:
    """One row a scenario: what is done, what is promised, and how it is measured where that is not as usual."""
    rows = []
    for name, scenario in SCENARIOS.items():
        bounds = [f"median {label(one)} ≤ {cell(one, bound)}" for one, bound in scenario.typical.items()]
        bounds += [
            f"{label(one)} ≤ {cell(one, bound)}" if bound else f"{label(one)}: none"
            for one, bound in scenario.promise.items()
            if bound != ALWAYS.get(one)
        ]
        plan = plan_of(name, quick=False)
        lasts = f", {plan.lasts_s} s long" if plan.lasts_s is not None else ""
        nodes = f", {scenario.nodes} nodes" if scenario.nodes > NODES else ""
        three = ", 5 on three nodes" if f"{name}:{FEWER_NODES}" in CASES else ""
        words = f"{plan.repeat} run{'s' if plan.repeat > 1 else ''}{nodes}{three}{lasts}"
        rows.append([name, scenario.summary, "; ".join(bounds) or "-", words])
    return markdown(["scenario", "fault", "promised", "measured"], rows)


def complaints(found: Iterable[Result]) -> list[str]:
    """What was not kept, a line each."""
    broken = [f"* {named(one)}, {what}" for one in found for what in one.broken]
    return ["", "Limits exceeded:", "", *broken] if broken else []


def drawing(found: Sequence[Result]) -> str:
    """Share of the runs by outage, by time with two owners, and by time until all was right, where there are enough."""

    def lines(name: str, least: float) -> dict[str, list[tuple[float, float]]]:
        """Of the scenarios that promise something of it: others would stretch the axis."""
        curves = {}
        for one in found:
            values = [run.value(name) for run in one.runs if run.failure is None]
            known = [value for value in values if value is not None]
            if name in one.promise and len(known) > 1 and max(known) > least:
                nodes = "" if one.nodes >= NODES else f", {one.nodes} nodes"
                curves[one.scenario + nodes] = list(shares(known))
        return curves

    return picture(
        [
            Panel("Runs with an outage of at most", "seconds", lines("outage_s", 0.1)),
            Panel("Runs with two owners for at most", "seconds", lines("two_owners_s", 0.0)),
            Panel(
                "Runs in which every address had its right owner after", "seconds", lines("settled_s", 0.0)
            ),
        ]
    )


def measured() -> list[str]:
    """Every case, and what was not kept."""
    found = [*results(), *results(IN_IPV6), *results(name for name in ON_THREE if name not in CASES)]
    return [*figures(found), *complaints(found)]


def measured_behind_routers() -> list[str]:
    """The same of those behind a BGP router."""
    found = results(ROUTED)
    return [*figures(found), *complaints(found)]


TABLES: Final[Mapping[str, Make]] = {
    "chaos list": scenarios,
    "bench.failover": measured,
    "bench.failover --bgp": measured_behind_routers,
    "chaos.demo": demo,
}


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, TABLES)


def write() -> None:
    """Put tables and picture into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
    PICTURE.write_text(drawing(results()))
