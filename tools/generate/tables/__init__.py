"""The manual's generated tables. A page asks for one with two markers, between which `make generate` writes it:

    <!-- make generate writes: MODULE ARGUMENT -->
    <!-- end -->

MODULE is a module of this package, whose function `text` gets the argument, if there is one, and returns Markdown.
"""

import importlib
import re
from collections.abc import Iterable, Sequence
from typing import Final

MARKED: Final = re.compile(
    r"(<!-- make generate writes: (\w+)(?: ([^\n]+))? -->\n).*?(<!-- end -->)", re.DOTALL
)


def filled(page: str) -> str:
    """Return the page with the current text between each pair of markers."""
    return MARKED.sub(_written, page)


def _written(found: re.Match[str]) -> str:
    start, module, argument, end = found.groups()
    source = importlib.import_module(f"{__name__}.{module}")
    text = source.text(argument) if argument else source.text()
    return f"{start}\n{text}\n\n{end}"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table. A cell's line breaks become spaces."""
    return "\n".join((_row(header), "|---" * len(header) + "|", *map(_row, rows)))


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"
