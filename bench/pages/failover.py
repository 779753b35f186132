"""docs/figures/failover.md: the outage of an address, and the time to detect a death."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from bench import detection, fastlane
from bench.facts import ROOT
from bench.pages import marks
from bench.pages.marks import UNKNOWN, table, typical
from bench.plan import PUBLISHED, ROUTED
from chaos.results import Result

PAGE: Final = ROOT / "docs" / "figures" / "failover.md"


def _figure(result: Result, name: str) -> str:
    values = (run.value(name) for run in result.runs if run.failure is None)
    return typical((each for each in values if each is not None), ".2f")


def outages(found: Mapping[str, Any]) -> list[str]:
    """A row for each published scenario."""
    results = msgspec.convert(found["results"], dict[str, Result])
    rows = []
    broken = []
    for name, (_, title) in PUBLISHED.items():
        if (result := results.get(name)) is None:
            broken.append(f"{name}: {UNKNOWN}")
            continue
        runs = str(len(result.runs)) + f", {result.again} repeated" * bool(result.again)
        unanswered = "-" if name in ROUTED else _figure(result, "silent_s")
        rows.append([f"{title} (`{name}`)", runs, _figure(result, "outage_s"), unanswered])
        broken += [f"{name}, {what}" for what in result.broken]
    return [
        *table(["Failure", "Runs", "Outage, s", "No owner, s"], rows),
        *marks.origin_of("outages", found),
        *marks.failures(broken),
    ]


def detection_times(found: Mapping[str, Any]) -> list[str]:
    """A row for each size of ring, and a column for each detector."""
    measured = msgspec.convert(found, fastlane.Facts).rows
    rows: dict[int, list[str]] = {}
    for row in measured:
        rows.setdefault(row.members, [str(row.members), str(len(row.seconds))]).append(
            typical(row.seconds, ".2f")
        )
    detectors = dict.fromkeys(row.detector for row in measured)
    return [
        *table(["members", "runs", *detectors], rows.values()),
        *marks.origin_of("fastlane", found),
        *marks.failures(
            f"{row.members} members, {row.detector}: {row.faults} faults" for row in measured if row.faults
        ),
    ]


def detection_costs(found: Mapping[str, Any]) -> list[str]:
    """A row for each setting of the failure detection."""
    rows = [
        [
            " ".join(f"`{flag}`" for flag in row.flags) or "The default",
            typical((100 * core for core in row.cores), ".1f"),
            f"{row.cut_s:.2f}",
            f"{row.stall_s:.2f}",
        ]
        for row in msgspec.convert(found, detection.Facts).rows
    ]
    head = ["Setting", "An idle speaker's CPU, % of a core", "Tolerated cut, s", "Tolerated stall, s"]
    return [*table(head, rows), *marks.origin_of("detection", found)]


TABLES: Final = {
    "outages": lambda: outages(marks.recorded("outages")),
    "fastlane": lambda: detection_times(marks.recorded("fastlane")),
    "detection": lambda: detection_costs(marks.recorded("detection")),
}
