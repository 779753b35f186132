"""Prints a forecast for people."""

import textwrap
from collections.abc import Iterator, Sequence
from typing import Final

from rich.console import Console

from cluster.text import few, shown
from vipring.forecast.counts import Count
from vipring.forecast.document import Forecast, Row
from vipring.forecast.outages import DOWN_S, NOT_FOLLOWED, RANK, Outage
from vipring.tables import print_table, say, table

_COLUMNS: Final = 80
_LINES: Final = 29
"""The most lines of the output without --all. One more line of the terminal is left for the prompt."""
_SIZES: Final = ((6, 3, 5, 5), (6, 2, 5, 5), (6, 2, 4, 3), (4, 1, 4, 3), (3, 1, 2, 1), (1, 1, 1, 0))
"""Limits for the numbers of nodes, steps, causes and notes in the output. The first that fits _LINES is used."""
_TEXT: Final = 1000
_NAME: Final = 23
_Line = tuple[str, str]
"""A line of output, and the name of its style for rich."""
_HAS: Final = {
    "volume": "one Pod with a volume, which vipring cannot help",
    "singleNode": "one Pod, or all Pods on one node",
    "notReplaced": "a Pod that no other node replaces",
    "apiServer": "a Pod on a node that the control plane needs",
    "publishesUnready": "a dead Pod that publishNotReadyAddresses keeps in use",
    "onlyAnnouncer": "an address that only one node can announce",
    "holdTime": "a route that lasts for BGP's hold time",
    "spared": "Pods that the reporter spares",
    "reporterOff": "Pods that stay in use, as the reporter is off",
    "notReported": "Pods on a node that the reporter cannot report",
    "noResets": "connections that hang, because nothing resets them",
    "unknown": "an outage of unknown length",
    NOT_FOLLOWED: "an outage of unknown length",
}
"""For each cause, the words that complete a summary such as "3 have ..."."""
WORDS: Final = {
    Outage.NONE: "none",
    Outage.TWO_S: "up to 2 s",
    Outage.TEN_S: "up to 10 s",
    Outage.THIRTY_S: "up to 30 s",
    Outage.NINETY_S: "up to 90 s",
    Outage.SEVEN_MIN: "up to 7 min",
    Outage.FIFTEEN_MIN: "up to 15 min",
    Outage.UNKNOWN: "unknown",
    Outage.UNTIL_REPAIR: "until repair",
}


def show(console: Console, found: Forecast, *, everything: bool) -> None:
    """Print a summary that fits one screen, or with `everything` (--all) all nodes, steps, rows and notes."""
    sizes = [(None, None, None, None)] if everything else _SIZES
    screens = [
        [*_summary(found, nodes, steps, causes), *_notes(found, notes)]
        for nodes, steps, causes, notes in sizes
    ]
    for text, style in next((screen for screen in screens if len(screen) <= _LINES), screens[-1]):
        say(console, text, style)
    if everything and found.rows:
        console.print()
        _show_rows(console, found)


def _wrapped(text: str, style: str = "", label: str = "") -> list[_Line]:
    wrapper = textwrap.TextWrapper(_COLUMNS, label, " " * len(label), break_on_hyphens=False)
    return [(line, style) for line in wrapper.wrap(shown(text, _TEXT))]


def _summary(found: Forecast, nodes: int | None, steps: int | None, causes: int | None) -> Iterator[_Line]:
    if found.rows and found.deaths:
        yield from _deaths(found, nodes)
    else:
        yield "No LoadBalancer Service has both an address and a ready endpoint.", ""
    warnings = [line for warning in found.warnings for line in _wrapped(warning, "bold yellow")]
    for part in (warnings, [*_causes(found, causes)], [*_steps(found, steps)]):
        if part:
            yield from (("", ""), *part)


def _deaths(found: Forecast, most: int | None) -> Iterator[_Line]:
    beside = found.load_balancer == "metallb"
    first = found.deaths[0]
    headers = ["TODAY", *["WITH VIPRING"] * beside]
    if first.after_step:
        headers.append("AND STEP 1" if beside else "AFTER STEP 1")
    counts = [
        (death.node, [count for count in (death.today, death.with_vipring, death.after_step) if count])
        for death in found.deaths
    ]
    if most is not None and len(counts) > most + 1:
        columns = zip(*(node_counts for _, node_counts in counts[most:]), strict=True)
        worst = [
            Count(max(count.down for count in column), max(count.unknown for count in column))
            for column in columns
        ]
        counts[most:] = [(f"{len(counts) - most} others, at most", worst)]
    rows = [
        ("", headers),
        *((shown(node, _TEXT), [*map(_cell, node_counts)]) for node, node_counts in counts),
    ]
    title = "IF THIS NODE DIES"
    left = max(len(title), *(len(node) for node, _ in rows))
    left = min(left, _NAME) if most is not None else left
    width = max(len(cell) for _, cells in rows for cell in cells)
    total = sum(not row.name.startswith("(all ") for row in found.rows)
    yield f"{title:{left}}  SITES AND SERVICES DOWN FOR OVER {DOWN_S} S, OF {total}", "bold"
    for node, cells in rows:
        # Shorten a long name by dropping its domain, and then its start. Node names usually differ at the end.
        label = node if len(node) <= left else node.partition(".")[0]
        label = label if len(label) <= left else f"...{label[3 - left :]}"
        line = "  ".join([f"{label:{left}}", *(f"{cell:{width}}" for cell in cells)])
        yield line.rstrip(), "" if node else "bold"


def _cell(count: Count) -> str:
    return f"{count.down} (+{count.unknown} unknown)" if count.unknown else str(count.down)


def _steps(found: Forecast, most: int | None) -> Iterator[_Line]:
    """List the steps. With a limit, only those that lower a count are shown. They come first, so the numbers stay."""
    helping = [step for step in found.steps if step.gain > 0]
    listed = found.steps if most is None else helping[:most]
    if not helping and (found.causes or found.steps):
        beside = " with vipring" * (found.load_balancer == "metallb")
        yield f"No single step lowers the counts{beside}.", ""
    for number, step in enumerate(listed, 1):
        # A command is never wrapped, so that it can be pasted.
        fits = most is None or len(shown(step.command, _TEXT)) <= _COLUMNS - 3
        yield from _wrapped(step.text if fits else f"{step.text} --all has the command.", label=f"{number}. ")
        if step.command and fits:
            yield f"   {step.command}", ""
    if most is not None and found.rows:
        hidden = len(found.steps) - len(listed)
        others = f", and {hidden} other {'step' if hidden == 1 else 'steps'}" if hidden else ""
        yield f"--all lists each site and Service{others}.", "dim"


def _causes(found: Forecast, most: int | None) -> Iterator[_Line]:
    """Explain the worst node's count with vipring, with one sentence for each cause."""
    if not found.causes:
        return
    total = sum(len(cause.rows) for cause in found.causes)
    beside = " with vipring" * (found.load_balancer == "metallb")
    yield from _wrapped(f"Why the death of {found.causes[0].node} takes down {total}{beside}:")
    for cause in found.causes[:most]:
        several = len(cause.rows) > 1
        subject = len(cause.rows) if several else cause.rows[0]
        verb = "have" if several else "has"
        if cause.through:
            verb = f"{'depend' if several else 'depends'} on {cause.through}, which has"
        has = _HAS.get("volume" if cause.volume else cause.cause, "a slow failover")
        yield from _wrapped(f"{subject} {verb} {has}.", label="- ")
    if rest := total - sum(len(cause.rows) for cause in found.causes[:most]):
        yield f"- Other causes concern {rest} more.", ""


def _notes(found: Forecast, most: int | None) -> Iterator[_Line]:
    left_out = f"Left out, because they have no ready endpoint or no address of these speakers: {few(found.left_out)}"
    notes: Sequence[str] = [*found.notes, *[left_out] * bool(found.left_out)]
    if notes:
        yield "", ""
    for note in notes[:most]:
        yield from _wrapped(note, "dim")
    if hidden := len(notes) - len(notes[:most]):
        yield f"--all shows {hidden} more {'note' if hidden == 1 else 'notes'}.", "dim"


def _show_rows(console: Console, found: Forecast) -> None:
    outages = ("TODAY", "WITH VIPRING") if found.load_balancer == "metallb" else ("OUTAGE",)
    rows = table("SERVICE OR SITE", "NODE" if found.node else "WORST NODE", *outages, "STEP", "BECAUSE")
    for row in found.rows:
        today = row.today
        name = f"{row.name} (cluster DNS)" if row.kind == "dns" else row.name
        nodes = found.node or ("any" if today.nodes == found.nodes and today.nodes[1:] else few(today.nodes))
        rows.add_row(
            name, nodes or "-", WORDS[today.outage], *_gain(row), str(row.step or "-"), today.because or "-"
        )
    print_table(console, rows)


def _gain(row: Row) -> list[str]:
    if row.with_vipring is None:
        return []
    today = row.today.outage
    later = row.with_vipring.outage
    same = RANK[later] >= RANK[today] and Outage.UNKNOWN not in {today, later}
    return [f"{WORDS[later]} (no gain)" if same else WORDS[later]]
