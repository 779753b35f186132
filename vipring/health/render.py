"""Prints the health summary and findings, in the same format for all commands."""

from collections.abc import Callable, Container, Sequence
from typing import Final

from rich.console import Console

from vipring import tables
from vipring.health.catalog import Finding
from vipring.health.overview import Verdict
from vipring.terminal import Document, console, report

_STYLES: Final = {"error": "red", "warning": "yellow", "note": ""}
_VERDICTS: Final = {
    "well": "bold green",
    "atRisk": "bold yellow",
    "affected": "bold red",
    "unknown": "bold red",
}


def show_verdict(console: Console, verdict: Verdict, summary: str) -> None:
    """Print the one-line health summary, coloured by `verdict`."""
    tables.say(console, summary, _VERDICTS[verdict])


def report_with(
    found: Sequence[Finding],
    document: Document,
    show: Callable[[], None],
    advice: Callable[[str], str],
    *,
    as_json: bool,
    shown: Container[str] = (),
) -> None:
    """Print a command's result, by calling `show` or as JSON, with the health findings in `found`.

    In JSON, the findings are appended to `document.remarks`. `advice` adds the user's cluster flags to suggested
    commands. `shown` has the errors that `show` already prints. Exits with status 1 if `document` has errors.
    """
    if as_json:
        document.remarks += (advice(f"{each.object}: {each.cause}; {each.remedy}") for each in found)

    def with_findings() -> None:
        show()
        for each in found:
            show_finding(console, each, advice)

    report(document, with_findings, as_json=as_json, shown=shown)


def show_finding(console: Console, found: Finding, advice: Callable[[str], str]) -> None:
    """Print a finding as two lines: its cause, and its remedy with the matching `vipring help` command.

    `advice` adds the user's cluster flags, such as --context, to suggested commands.
    """
    tables.say(
        console,
        advice(f"{found.severity} {found.id}: {found.object}: {found.cause}"),
        _STYLES[found.severity],
    )
    tables.say(console, f"  {advice(found.remedy)} (`vipring help {found.id}`)")
