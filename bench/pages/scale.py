"""docs/figures/scale.md: large clusters."""

from collections.abc import Sequence
from typing import Final

from bench.facts import ROOT
from bench.limits import exceeded
from bench.pages import marks
from bench.pages.marks import UNKNOWN, table
from bench.scale.results import TODAY, Found, Run, limits, recorded

PAGE: Final = ROOT / "docs" / "figures" / "scale.md"
_ROWS: Final = (
    ("start", "CPU time of the start, s", "{cpu_s:.1f}"),
    ("rest", "CPU at rest, % of a core", "{cpu_percent:.1f}"),
    ("rest", "Neighbour entries at rest", "{neighbours:,.0f}"),
    ("rest", "ARP broadcasts a second at rest, projected", "{projected_per_s:,.0f}"),
    ("death", "Five single deaths: until the Pods are avoided, s", "{median_s:.2f} ({longest_s:.2f})"),
    ("rack", "Twenty deaths at once: the same, s", "{median_s:.2f} ({longest_s:.2f})"),
    ("rack", "ARP broadcasts after those twenty, projected", "{projected:,.0f}"),
    ("outage", "Data received after an API outage, MB", "{megabytes:.1f}"),
    *((name, f"`vipring {name}`, s", "{seconds:.1f}") for name in ("status", "doctor", "timeline")),
)
_UPDATE: Final = {
    "Moves of addresses": "{moves:.0f}",
    "Broken open connections": "{held_broken:.0f} of {held:.0f}",
    "Broken new connections": "{new_broken:,.0f} of {new:,.0f}",
    "Longest wait, s": "{longest_wait_s:.1f}",
}


def _cell(runs: Sequence[Run], step: str, form: str) -> str:
    cells = ["failed" if run.failure else form.format(**run.figures) for run in runs if run.step == step]
    return "; ".join(cells) or UNKNOWN


def _by_size(found: Found, part: str) -> dict[int, Sequence[Run]]:
    prefix = f"{part}-{TODAY}-"
    sizes = sorted(int(name.removeprefix(prefix)) for name in found if name.startswith(prefix))
    return {size: found[f"{prefix}{size}"] for size in sizes}


def measured(found: Found) -> list[str]:
    """The table of the clusters with stubs, and that of the rolling update."""
    crowds = _by_size(found, "stubs")
    updates = _by_size(found, "update")
    rows = [[what, *(_cell(runs, step, form) for runs in crowds.values())] for step, what, form in _ROWS]
    rolled = [
        [str(size), run.step, *(_cell([run], run.step, form) for form in _UPDATE.values())]
        for size, runs in updates.items()
        for run in runs
    ]
    shown = [run for runs in (*crowds.values(), *updates.values()) for run in runs]
    failed = [f"step {run.step}: {run.failure}" for run in shown if run.failure]
    return [
        *table(["A real speaker among stubs", *(f"{size:,} members" for size in crowds)], rows),
        "",
        *table(["Real speakers in an update", "`maxUnavailable`", *_UPDATE], rolled),
        *marks.origin("scale", [(run.version, run.commit) for run in shown], [run.load for run in shown]),
        *marks.failures([*failed, *exceeded(limits(found))]),
    ]


TABLES: Final = {"scale": lambda: measured(recorded())}
