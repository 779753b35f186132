"""docs/figures/ring.md: how soon a death is noticed, which faults are mistaken for one, and what that costs."""

import json
from collections.abc import Mapping
from functools import partial
from statistics import median
from typing import Any, Final

import msgspec

from bench import facts
from bench.fastlane import Facts
from bench.pages import marks
from chaos.released import VERSIONS

PAGE: Final = facts.ROOT / "docs" / "figures" / "ring.md"

Row = dict[str, Any]


def fastlane() -> list[str]:
    """How soon all members know, with a column for each detector."""
    result = (facts.RESULTS / "fastlane.json").read_bytes()
    found = msgspec.json.decode(result, type=Facts).rows
    cells: dict[int, list[str]] = {}
    for row in found:
        cells.setdefault(row.members, []).append(f"{median(row.seconds):.2f} / {max(row.seconds):.2f}")
    head = ["members", *dict.fromkeys(row.detector for row in found)]
    return [
        *marks.table(head, ([str(members), *own] for members, own in cells.items())),
        "",
        f"{marks.origin(result)}, {len(found[0].seconds)} runs each.",
    ]


def whole_speakers(name: str = "heartbeat") -> list[str]:
    """Each case of bench.heartbeat or bench.failover_ratio, with a column for each subject."""
    found = json.loads((facts.RESULTS / f"{name}.json").read_bytes())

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
    head = ["case", *(VERSIONS.get(each, each) for each in subjects), "load average"]
    return [
        *marks.table(head, rows),
        "",
        f"Commit {', '.join(sorted({marks.short(row['commit']) for row in found['rows']}))}.",
    ]


def false_deaths() -> list[str]:
    """The rings with a false death, for each fault and version."""
    result = (facts.RESULTS / "false_deaths.json").read_bytes()
    found = json.loads(result)
    rows = ([case, *map(str, counts)] for case, counts in found["rows"].items())
    return [
        *marks.table(["fault", VERSIONS[found["release"]], "today"], rows),
        "",
        f"{marks.origin(result)}, {found['runs']} rings each.",
    ]


TABLES: Final[Mapping[str, marks.Make]] = {
    "bench.heartbeat": whole_speakers,
    "bench.failover_ratio": partial(whole_speakers, "failover_ratio"),
    "bench.false_deaths": false_deaths,
    "bench.fastlane": fastlane,
}


def rendered(page: str) -> str:
    """The page with what was measured."""
    return marks.filled(page, TABLES)


def write() -> None:
    """Put the tables into the page."""
    PAGE.write_text(rendered(PAGE.read_text()))
