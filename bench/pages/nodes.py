"""docs/figures/nodes.md: what clients notice under real kubelets."""

from typing import Final

from bench import node_series
from bench.facts import ROOT
from bench.pages.marks import filled, table
from bench.pages.services import Found, fates, origin
from chaos.relay.nodes import CASES
from chaos.relay.site import CLOSED
from chaos.released import VERSIONS

PAGE: Final = ROOT / "docs" / "figures" / "nodes.md"


def _effect(found: Found, case: str) -> str:
    results = node_series.results(found, case)
    if waits := [one for result in results for one in result.surveys]:
        return f"{waits[0].what} took {', '.join(f'{one.seconds:.1f}' for one in waits)} s"
    seen = [one for result in results for one in result.figures if one.service != CLOSED]
    requests, connections = (
        [one for one in seen if one.mode in modes] for modes in (("requests",), ("connections", "arrivals"))
    )
    if case in node_series.DEATHS:
        failed = (
            f"requests failed for {', '.join(f'{s:.2f}' for s in node_series.last_failures(found, case))} s"
        )
        failed += f"; {fates(connections)} connections ended"
    else:
        failed = (
            f"{sum(one.failed for one in requests)} of {sum(one.total for one in requests)} requests failed"
        )
    for name in CASES[case].never:
        if counts := [result.forbidden[name] for result in results if name in result.forbidden]:
            failed += f"; {sum(counts)} {name}"
    spared = sum(one.total - one.doomed for one in connections)
    return failed + f"; {sum(one.needless for one in connections)} of {spared} connections broke" * bool(
        spared
    )


def measured(found: Found) -> list[str]:
    """The table, where it comes from, and what was not kept."""
    if not found:
        return ["No series is recorded. `make test-nodes` writes its table here."]
    runs = {name: len(node_series.results(found, name)) for name in CASES}
    rows = [[CASES[name].summary, str(count), _effect(found, name)] for name, count in runs.items() if count]
    broken = [f"* {line}" for line in node_series.SUITE.complaints(found)]
    releases = sorted({VERSIONS[each] for facts in found.values() for each in facts.releases})
    return [
        *table(["case", "runs", "effect on clients"], rows),
        "",
        f"{origin(found)} The previous release was {' or '.join(releases)}.",
        *(["", "Promises that were not kept:", "", *broken] if broken else []),
    ]


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, {"bench.nodes": lambda: measured(node_series.SUITE.measured())})


def write() -> None:
    """Put the table into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
