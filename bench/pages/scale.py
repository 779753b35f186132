"""docs/figures/scale.md: large clusters."""

from collections.abc import Sequence
from typing import Final

from bench.facts import ROOT
from bench.pages.marks import busy, filled, short, table
from bench.scale.results import TODAY, Found, Run, limits, recorded

PAGE: Final = ROOT / "docs" / "figures" / "scale.md"
_ROWS: Final = (
    ("start", "**Start:** CPU time, s", "{cpu_s:.1f}"),
    ("start", "neighbour entries", "{neighbours:,.0f}"),
    ("rest", "**At rest:** CPU, % of a core", "{cpu_percent:.2f}"),
    ("rest", "neighbour entries", "{neighbours:,.0f}"),
    ("rest", "the kernel's ARP broadcasts a second", "{kernel_per_s:.2f}"),
    ("rest", "the same with hellos, projected for all nodes", "{projected_per_s:,.0f}"),
    ("rest", "measured for, s", "{seconds:.0f}"),
    (
        "death",
        "**One death:** until its Pods are avoided, median (longest), s",
        "{median_s:.2f} ({longest_s:.2f})",
    ),
    ("death", "neighbour entries", "{neighbours:,.0f}"),
    (
        "death",
        "the kernel's ARP broadcasts (projected for all nodes)",
        "{broadcasts:,.0f} ({projected:,.0f})",
    ),
    ("watcher", "neighbour entries of the watcher that gives the verdict", "{neighbours:,.0f}"),
    ("rack", "**Twenty deaths:** until all their Pods are avoided, longest, s", "{longest_s:.2f}"),
    ("rack", "neighbour entries", "{neighbours:,.0f}"),
    ("rack", "the kernel's ARP broadcasts (projected for all nodes)", "{broadcasts:,.0f} ({projected:,.0f})"),
    ("join", "**A new node:** announcement frames for each address", "{an_address:.1f}"),
    ("outage", "**After an API outage:** MB received", "{megabytes:.2f}"),
    ("outage", "lists of Nodes and Pods begin after, s", "{first_s:.0f} to {last_s:.0f}"),
    ("outage", "the last list of EndpointSlices begins after, s", "{slices_s:.0f}"),
    *(
        (name, f"**`{name}`:** seconds (lines, exit status)", "{seconds:.1f} ({lines:,.0f}, {code:.0f})")
        for name in ("status", "doctor", "timeline")
    ),
)
_UPDATE: Final = {
    "at once": "{at_once:.0f}",
    "duration, s": "{seconds:.0f}",
    "moves of addresses": "{moves:.0f}",
    "open connections that broke": "{held_broken:.0f} of {held:.0f}",
    "new connections that broke": "{new_broken:,.0f} of {new:,.0f}",
    "longest answered request, s": "{longest_wait_s:.1f}",
    "`memberDead` lines": "{deaths_logged:.0f}",
}


def _title(cluster: str) -> str:
    part, version, size = cluster.split("-")
    return (
        f"{int(size):,}"
        + f" with {version}" * (version != TODAY)
        + " without the relay" * (part == "control")
    )


def _cell(runs: Sequence[Run], step: str, form: str) -> str:
    cells = ["failed" if run.failure else form.format(**run.figures) for run in runs if run.step == step]
    return "; ".join(cells) or "not run"


def _commits(runs: Sequence[Run]) -> str:
    return ", ".join(dict.fromkeys(short(run.commit) for run in runs))


def measured(found: Found) -> list[str]:
    """The tables, where they come from, and what has failed."""
    if not found:
        return ["No run is recorded. `make bench ARGS=scale` writes its tables here."]
    clusters = sorted(found, key=lambda name: (TODAY not in name, int(name.rpartition("-")[2])))
    crowds = [name for name in clusters if name.startswith("stubs")]
    runs = [(name, run) for name in clusters for run in found[name]]
    rows = [[what, *(_cell(found[name], step, form) for name in crowds)] for step, what, form in _ROWS]
    rows.append(["commit", *(_commits(found[name]) for name in crowds)])
    updates = [
        [_title(name), run.step, *(_cell([run], run.step, form) for form in _UPDATE.values())]
        for name, run in runs
        if name not in crowds
    ]
    judged = [
        [
            each.what,
            f"{round(each.found, 2):g} {each.unit}".strip(),
            f"{each.bound:g}",
            "yes" if each.kept else "**no**",
        ]
        for each in limits(found)
    ]
    failed = [f"* {_title(name)}, step `{run.step}`: {run.failure}" for name, run in runs if run.failure]
    return [
        *table(["one real speaker, by the number of members", *map(_title, crowds)], rows),
        "",
        *table(["real speakers in a rolling update", "`maxUnavailable`", *_UPDATE], updates),
        "",
        *table(["target, with 1,000 members unless stated", "last run", "at most", "met"], judged),
        "",
        f"Commit {_commits([run for _, run in runs])}. {busy([run.load for _, run in runs])}",
        *(["", "Steps that failed:", "", *failed] if failed else []),
    ]


def rendered(page: str) -> str:
    """The page with what was measured."""
    return filled(page, {"bench.scale": lambda: measured(recorded())})


def write() -> None:
    """Put the tables into the documentation."""
    PAGE.write_text(rendered(PAGE.read_text()))
