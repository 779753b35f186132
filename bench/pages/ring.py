"""docs/figures/ring.md: how soon a ring notices a death, how often in error, and what it costs at rest."""

import json
from collections.abc import Mapping
from statistics import median
from typing import Any, Final

from bench import facts, interop, wholerings
from bench.pages import marks

PAGE: Final = facts.ROOT / "docs" / "figures" / "ring.md"

DEAD: Final = {"1": "one", "2": "two", "50%": "half"}
"""Who dies, in words; a list of names is a member with two of its watchers."""
LANES: Final = {
    "off": "off",
    "100 ms, 4 misses": "every 100 ms, four misses",
    "200 ms, 2 misses": "every 200 ms, two misses",
}

Row = dict[str, Any]


def read(name: str) -> Row:
    """The facts of a bench."""
    found: Row = json.loads((facts.RESULTS / f"{name}.json").read_text())
    return found


def known_after(row: Row) -> str:
    """Median and 99th percentile of the time until everybody knew."""
    return f"{row['all_know_s']['p50']:.2f} / {row['all_know_s']['p99']:.2f}"


def fastlane() -> list[str]:
    """How soon everybody knows: simulated rings, then processes."""
    simulated, processes = read("fastlane"), read("kills")
    cells: dict[tuple[str, str], dict[int, str]] = {}
    for row in simulated["rows"]:
        if row["pace_s"] == 0.1:
            ring = str(row["members"]), DEAD.get(str(row["dead"]), "one with two of its watchers")
            cells.setdefault(ring, {})[row["misses"] if row["wire"] else 0] = known_after(row)
    for row in processes["rows"]:
        ring = f"{row['members']} processes", "one"
        cells.setdefault(ring, {})[4 if row["wire"] else 0] = known_after(row)
    head = [
        "members",
        "who dies",
        "wire, four misses",
        "wire, three misses",
        "no wire, ten misses",
    ]
    rows = [[*ring, *(known.get(misses, "") for misses in (4, 3, 0))] for ring, known in cells.items()]
    later: dict[str, list[int]] = {}
    for row in simulated["rows"]:
        if commit := row.get("commit"):
            later.setdefault(marks.short(commit), []).append(row["members"])
    commits = [
        f"Commit {marks.short(simulated['commit'])}",
        *(f"simulated rings of {min(sizes)} to {max(sizes)} {commit}" for commit, sizes in later.items()),
        f"processes {marks.short(processes['commit'])}",
    ]
    return [*marks.table(head, rows), "", f"{', '.join(commits)}."]


def detection() -> list[str]:
    """How soon rings without a fast lane know, and how far that is from a model of memberlist's rules."""
    found = read("detection")
    rows = []
    for row in found["rows"]:
        cells = [str(row["members"])]
        for what in ("first_dead", "all_know"):
            seconds, away = row[f"{what}_s"], row[f"{what}_deviation"]
            cells.append(f"{seconds['mean']:.1f} / {seconds['p50']:.1f} / {seconds['p99']:.1f}")
            cells.append(" / ".join(f"{100 * away[figure]:+.1f} %" for figure in ("mean", "p50", "p99")))
        rows.append(cells)
    head = ["members", "first dead", "deviation", "all know", "deviation"]
    return [*marks.table(head, rows), "", f"Commit {marks.short(found['commit'])}."]


def rest() -> list[str]:
    """What a member costs at rest, and what a slower pace would save and cost."""
    found, seconds = read("rest"), read("fastlane")
    rows = []
    for row in found["rows"]:
        used, simulated = row["cost"], row["simulated"]
        if simulated and row["members"] < 100:
            continue
        core = f"({100 * used['core']:.2g} %)" if simulated else f"{100 * used['core']:.2f} %"
        kind = "simulated" if simulated else "processes"
        sent = f"{used['packets']:.1f}", f"{used['octets']:,.0f}"
        rows.append([f"{row['members']} {kind}", LANES[row["lane"]], *sent, core])
    head = ["members", "fast lane", "datagrams", "bytes", "share of a core"]
    later = {
        (row["members"], row["misses"]): known_after(row)
        for row in seconds["rows"]
        if row["wire"] and row["dead"] == 1
    }
    slower = [
        f"With {members} members, detection takes {later[members, 2]} s instead of {later[members, 4]} s."
        for members in (3, 10)
    ]
    commits = {
        marks.short(row.get("commit") or seconds["commit"])
        for row in seconds["rows"]
        if row["members"] in (3, 10) and row["misses"] == 2
    }
    return [
        *marks.table(head, rows),
        "",
        "Two misses at an interval of 200 ms cost less CPU, but detect a death later.",
        *slower,
        f"Commit {marks.short(found['commit'])}, these times {' and '.join(sorted(commits))}.",
    ]


def falsedeaths() -> list[str]:
    """How often the living are declared dead."""
    grid, _ = wholerings.rendered(facts.RESULTS)
    windows, rings = (read(name)["commit"] for name in ("falsedeaths", "wholerings"))
    return [*grid, "", f"Commit {marks.short(windows)}, whole rings {marks.short(rings)}."]


def whole_rings() -> list[str]:
    """Windows beside whole rings."""
    _, beside = wholerings.rendered(facts.RESULTS)
    found = read("wholerings")
    commits = found["commit"], found.get("windows_commit", found["commit"])
    return [*beside, "", "Commit {}, windows {}.".format(*map(marks.short, commits))]


def whole_speakers() -> list[str]:
    """Each case of bench.heartbeat, with a column for each subject."""
    found = read("heartbeat")

    def cell(row: Row) -> str:
        values, unit = row["values"], row["unit"]
        if unit == "moves":
            return f"{sum(values):g}" + (f" of {len(values)}" if len(values) > 1 else "")
        return f"{median(values):.3g} ({min(values):.3g} to {max(values):.3g}), n={len(values)}"

    cases: dict[str, dict[str, Row]] = {}
    for row in found["rows"]:
        cases.setdefault(f"{row['case']}: {row['unit']}", {})[row["subject"]] = row
    subjects = list(dict.fromkeys(row["subject"] for row in found["rows"]))
    rows = [
        [
            case,
            *(cell(own[each]) if each in own else "-" for each in subjects),
            f"{max(row['load'] for row in own.values()):.0f}",
        ]
        for case, own in cases.items()
    ]
    return [
        *marks.table(["case", *subjects, "load average"], rows),
        "",
        f"Commit {', '.join(sorted({marks.short(row['commit']) for row in found['rows']}))}.",
    ]


TABLES: Final[Mapping[str, marks.Make]] = {
    "bench.heartbeat": whole_speakers,
    "bench.fastlane": fastlane,
    "bench.detection": detection,
    "bench.rest": rest,
    "bench.falsedeaths": falsedeaths,
    "bench.wholerings": whole_rings,
    "bench.interop": lambda: interop.table((facts.RESULTS / "interop.json").read_bytes()),
}


def rendered(page: str) -> str:
    """The page with what was measured."""
    return marks.filled(page, TABLES)


def write() -> None:
    """Put the tables into the page."""
    PAGE.write_text(rendered(PAGE.read_text()))
