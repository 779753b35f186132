"""docs/figures/visitors.md: what visitors with Chromium get."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from bench.compare.results import Product
from bench.facts import ROOT
from bench.limits import exceeded
from bench.pages import marks
from bench.pages.marks import table, typical
from bench.visitors import results
from bench.visitors.results import Run, experience, kinds
from chaos.website.objects import CLUSTER, LOCAL, TRAEFIK, TUNED
from chaos.website.visitors import KINDS, Visit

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


def _cells(visits: Sequence[Visit], **fields: object) -> list[str]:
    """The runs, and then the errors and the longest wait of open pages and of new visitors."""
    cells = [str(len(visits))]
    for new in (False, True):
        found = [experience(one, kinds(new=new, **fields)) for one in visits]
        cells += [
            typical((one.errors.total() for one in found), "g"),
            typical(one.longest_wait_s for one in found),
        ]
    return cells


def _failures(runs: Sequence[Run]) -> Iterable[str]:
    for number, run in enumerate(runs, 1):
        if run.visit is None:
            yield f"run {number} ({run.product}): {run.error}"
        elif not run.visit.recovered:
            yield f"run {number} ({run.product}): it ended before the recovery, so its figures are lower bounds"
    yield from exceeded(results.limits(runs))


def measured(runs: Sequence[Run]) -> list[str]:
    """The table of power cuts, and that of pauses."""
    head = [
        "Runs",
        "Open pages: errors",
        "Their longest wait, s",
        "New visitors: errors",
        "Their longest wait, s",
    ]
    cuts = [
        [product, settings, policy.capitalize(), *_cells(visits, traefik=traefik, policy=policy)]
        for traefik, settings in _SETTINGS.items()
        for policy in (CLUSTER, LOCAL)
        for product in Product
        if (visits := results.visits(runs, product))
    ]
    paused = [run for run in runs if run.pause_s and run.visit]
    pauses = [
        [
            f"{seconds:g} s",
            settings,
            *_cells([run.visit for run in paused if run.pause_s == seconds], traefik=traefik),
        ]
        for seconds in sorted({run.pause_s for run in paused})
        for traefik, settings in _SETTINGS.items()
    ]
    builds = [(run.release, run.version) for run in runs if run.product is not Product.METALLB]
    others = [f"MetalLB {run.version}" for run in runs if run.product is Product.METALLB]
    others += [f"Kubernetes {run.kubernetes}, Traefik {run.traefik}" for run in runs]
    return [
        *table(["A power cut", "Traefik", "Policy", *head], cuts),
        "",
        *table(["A pause", "Traefik", *head], pauses),
        *marks.origin('"visitors --metallb DIR --traefik FILE"', builds, [run.load for run in runs], *others),
        *marks.failures(_failures(runs)),
    ]


TABLES: Final = {"visitors": lambda: measured(results.recorded())}
