"""The verdict and a finding, as all commands print them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from rich.console import Console

from vipring import tables
from vipring.health.catalog import Finding
from vipring.health.overview import Verdict

_STYLES: Final = {"error": "red", "warning": "yellow", "note": ""}
_VERDICTS: Final = {
    "well": "bold green",
    "atRisk": "bold yellow",
    "affected": "bold red",
    "unknown": "bold red",
}


def show_verdict(console: Console, verdict: Verdict, summary: str) -> None:
    """The first line."""
    tables.say(console, summary, _VERDICTS[verdict])


def show_finding(console: Console, found: Finding, advice: Callable[[str], str]) -> None:
    """Two lines: the cause, then the remedy and the place in the manual. `advice` aims commands at the cluster."""
    tables.say(
        console,
        advice(f"{found.severity} {found.id}: {found.object}: {found.cause}"),
        _STYLES[found.severity],
    )
    tables.say(console, f"  {advice(found.remedy)} ({found.manual})")
