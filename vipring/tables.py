"""Tables, lines and short forms that the commands print."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Final

from rich.cells import cell_len
from rich.console import Console
from rich.segment import Segment, Segments
from rich.text import Text

from cluster.text import few, shown

FEW: Final = 3
"""How many names an abbreviated list shows before "and N more"."""
LISTED: Final = 8
"""Up to this many nodes, each node's traffic share is printed. Above it, nodes with equal shares are grouped."""
_CELL: Final = 1000
"""The maximum characters in a table cell. Without a limit, one long cell would widen every row."""
_SENTENCE: Final = 4000
"""The number of characters after which `say` truncates a line."""
_GAP: Final = 2


@dataclass(slots=True)
class Table:
    """A plain text table whose first row has the headers.

    It replaces rich's tables, whose half a millisecond per row is too slow for a large cluster.
    """

    rows: list[Sequence[str | Text]] = field(default_factory=list)

    def add_row(self, *cells: str | Text) -> None:
        """Append a row. Strings are escaped and truncated, so that user-supplied text cannot break the line."""
        self.rows.append([shown(cell, _CELL) if isinstance(cell, str) else cell for cell in cells])


def table(*headers: str) -> Table:
    """A borderless table, like kubectl's."""
    return Table([[Text(header, style="bold") for header in headers]])


def print_table(console: Console, rows: Table) -> None:
    """Print a table at its full width. Like kubectl's, it overflows a narrow terminal instead of being cropped."""
    widths = [max(map(_width, column)) + _GAP for column in zip(*rows.rows, strict=True)]
    segments: list[Segment] = []
    for row in rows.rows:
        for cell, width in zip(row, widths, strict=True):
            style = None if isinstance(cell, str) or not cell.style else console.get_style(cell.style)
            segments += [Segment(str(cell), style), Segment(" " * (width - _width(cell)))]
        segments[-1] = Segment.line()
    console.print(Segments(segments), crop=False)


def _width(cell: str | Text) -> int:
    text = str(cell)
    return len(text) if text.isascii() else cell_len(text)


def say(console: Console, text: str, style: str = "") -> None:
    """Print one line without wrapping it or interpreting rich's markup."""
    console.print(shown(text, _SENTENCE), style=style, highlight=False, markup=False, soft_wrap=True)


def footnote(console: Console, text: str) -> None:
    """A dim line below a table."""
    say(console, text, "dim")


def conclude(console: Console, notes: Sequence[str], errors: Sequence[str]) -> None:
    """Print a command's closing notes in yellow, and then its errors in red."""
    for note in notes:
        say(console, f"note: {note}", "yellow")
    for error in errors:
        say(console, f"error: {error}", "red")


def age(since: str, now: datetime) -> str:
    """How long ago an RFC 3339 moment was, in kubectl's short form (12s, 5m, 3h, 2d)."""
    try:
        moment = datetime.fromisoformat(since[:19]).replace(tzinfo=UTC)
    except ValueError:
        return since
    seconds = max(0, int((now - moment) / timedelta(seconds=1)))
    for limit, unit, size in ((120, "s", 1), (7200, "m", 60), (172800, "h", 3600)):
        if seconds < limit:
            return f"{seconds // size}{unit}"
    return f"{seconds // 86400}d"


def more(count: int) -> str:
    """Return " and N more" for `count` omitted list entries, or "" if there are none."""
    return f" and {count} more" if count > 0 else ""


def some(texts: Sequence[str], between: str) -> str:
    """Join the first FEW texts with `between`, and append "and N more" for the rest."""
    return between.join(texts[:FEW]) + more(len(texts) - FEW)


def share_texts(shares: Mapping[str, float]) -> list[str]:
    """Format each node's share of new connections, such as `n1 12.5%`."""
    return [f"{node} {_percent(share)}" for node, share in sorted(shares.items())]


def shares_line(shares: Mapping[str, float]) -> str:
    """Format the nodes' shares of new connections as one line. With many nodes, equal shares are grouped."""
    if len(shares) <= LISTED:
        return ", ".join(share_texts(shares)) or "no node"
    equal: dict[float, list[str]] = {}
    for node, share in sorted(shares.items(), key=lambda each: (-each[1], each[0])):
        equal.setdefault(share, []).append(node)
    return "; ".join(f"{_percent(share)} for {few(nodes)}" for share, nodes in equal.items())


def _percent(share: float) -> str:
    return f"{100 * share:.3g}%"
