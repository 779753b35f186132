"""docs/figures/visitors.md: what visitors with Chromium get."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from bench.compare.results import Product
from bench.facts import ROOT
from bench.pages.marks import busy, filled, short, table
from bench.visitors import results
from bench.visitors.results import Run, experience, kinds
from chaos.website.objects import CLUSTER, LOCAL, TRAEFIK, TUNED
from chaos.website.visitors import KINDS, Kind, Visit

PAGE: Final = ROOT / "docs" / "figures" / "visitors.md"
_SETTINGS: Final = {TRAEFIK: "defaults", TUNED: "recommended"}


def _counted(errors: Counter[str]) -> str:
    return ", ".join(f"{count} \N{MULTIPLICATION SIGN} {kind}" for kind, count in errors.most_common())


def lines(run: Run) -> list[str]:
    """One run, for the terminal."""
    if run.visit is None:
        return [f"failed: {run.error}"]
    found = {kind.name: experience(run.visit, [kind]) for kind in KINDS}
    return [
        f"{f'a pause of {run.pause_s:g} s' if run.pause_s else 'a power cut'}, at load {run.load}",
        *(
            f"{name}: {one.longest_wait_s:.1f} s, {_counted(one.errors) or 'no error'}"
            for name, one in found.items()
        ),
    ]


def _cells(visits: Sequence[Visit], of: Iterable[Kind]) -> list[str]:
    """The errors of each run, their kinds in all, and the longest wait of each run."""
    chosen = list(of)
    found = [experience(one, chosen) for one in visits]
    return [
        ", ".join(str(one.errors.total()) for one in found),
        _counted(sum((one.errors for one in found), Counter())) or "none",
        ", ".join(f"{one.longest_wait_s:.1f}" for one in found),
    ]


def _section(title: str, visits: Sequence[Visit], *, by_protocol: bool) -> list[str]:
    protocols = {"HTTP/1.1": {"tls": False}, "HTTP/2": {"tls": True}} if by_protocol else {"both": {}}
    rows = [
        [
            settings,
            policy.capitalize(),
            "new" if new else "open page",
            protocol,
            *_cells(visits, kinds(traefik=traefik, policy=policy, new=new, **fields)),
        ]
        for traefik, settings in _SETTINGS.items()
        for policy in (CLUSTER, LOCAL)
        for new in (False, True)
        for protocol, fields in protocols.items()
    ]
    head = ["Traefik", "policy", "visitors", "protocol", "errors", "their kinds", "longest wait in s"]
    return [f"### {title}", "", *table(head, rows), ""] * bool(visits)


def _remarks(runs: Sequence[Run]) -> Iterable[str]:
    for number, run in enumerate(runs, 1):
        if run.visit is None:
            yield f"* Run {number} ({run.product}) could not be measured: `{run.error.splitlines()[0]}`"
        elif not run.visit.recovered:
            yield f"* Run {number} ({run.product}) ended before the recovery, so its figures are lower bounds."
    yield from (f"* {limit.line()}" for limit in results.limits(runs) if not limit.kept)


def measured(runs: Sequence[Run]) -> list[str]:
    """Every run."""
    if not runs:
        return ["No run is recorded."]
    found = []
    for product in reversed(Product):
        visits = results.visits(runs, product)
        found += _section(f"Power cuts: {product}", visits, by_protocol=product is Product.REPORTER)
    lengths = ", ".join(f"{run.pause_s:g}" for run in runs if run.pause_s and run.visit)
    pauses = results.visits(runs, Product.REPORTER, paused=True)
    found += _section(f"Pauses of {lengths} s: {Product.REPORTER}", pauses, by_protocol=False)
    theirs = [run for run in runs if run.product is Product.METALLB]
    versions = {
        "Commit": (short(run.version) for run in runs if run not in theirs),
        "MetalLB": (run.version for run in theirs),
        "Kubernetes": (run.kubernetes for run in runs),
        "Traefik": (run.traefik for run in runs),
    }
    named = {name: ", ".join(dict.fromkeys(values)) for name, values in versions.items()}
    origin = "".join(f"{name} {values}. " for name, values in named.items() if values)
    remarks = list(_remarks(runs))
    return [*found, origin + busy([run.load for run in runs]), *[""] * bool(remarks), *remarks]


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, {"bench.visitors": lambda: measured(results.recorded())})


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
