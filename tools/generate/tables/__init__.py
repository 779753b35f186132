"""The manual's generated tables. A page asks for one with two markers, between which `make generate` writes it:

    <!-- make generate writes: MODULE ARGUMENT -->
    <!-- end -->

MODULE is a module of this package, whose function `text` gets the argument, if there is one, and returns Markdown.
If the module has `TABLES`, each of these arguments needs a marker on some page.

In a docstring that becomes part of a table, `{codes DOTTED.NAME}` stands for the list of that enum's codes.
"""

import importlib
import pkgutil
import re
from collections.abc import Iterable, Sequence
from typing import Final

from tools.generate.chart import SourceError

MARKER: Final = re.compile(r"<!-- (?:make generate|end -->)")
_PAIR: Final = re.compile(
    r"(<!-- make generate writes: (\w+)(?: ([^\n]+))? -->\n)(?:(?!<!--).)*(<!-- end -->)", re.DOTALL
)
"""No comment may stand between the markers, or a mistyped end would extend the pair over the prose that follows."""
_CODES: Final = re.compile(r"\{codes\s+([\w.]+)\}")


def filled(page: str, name: str) -> str:
    """Return the page with the current text between each pair of markers.

    Raises SourceError, with the page's `name`, for a marker without its partner.
    """
    paired = {position for pair in _PAIR.finditer(page) for position in (pair.start(), pair.start(4))}
    for marker in MARKER.finditer(page):
        if marker.start() not in paired:
            line = page.count("\n", 0, marker.start()) + 1
            raise SourceError(f"{name}:{line}: this marker or its partner is mistyped or missing")
    return _PAIR.sub(_written, page)


def refuse_omissions(pages: Iterable[str]) -> None:
    """Raise SourceError if none of the pages has the marker for an entry of a module's `TABLES`."""
    asked = {(pair[2], pair[3] or "") for page in pages for pair in _PAIR.finditer(page)}
    for module in pkgutil.iter_modules(__path__):
        for argument in getattr(importlib.import_module(f"{__name__}.{module.name}"), "TABLES", ()):
            if (module.name, argument) not in asked:
                wanted = f"{module.name} {argument}".strip()
                raise SourceError(f"docs/reference: no page has <!-- make generate writes: {wanted} -->")


def _written(found: re.Match[str]) -> str:
    start, module, argument, end = found.groups()
    source = importlib.import_module(f"{__name__}.{module}")
    text = source.text(argument) if argument else source.text()
    return f"{start}\n{_CODES.sub(_listed, text)}\n\n{end}"


def _listed(found: re.Match[str]) -> str:
    """Return an enum's codes as "`a`, `b` or `c`". A member with the attribute `code` is published under that."""
    *others, last = (
        f"`{getattr(member, 'code', member.value)}`" for member in pkgutil.resolve_name(found[1])
    )
    return f"{', '.join(others)} or {last}" if others else last


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table. A cell's line breaks become spaces."""
    return "\n".join((_row(header), "|---" * len(header) + "|", *map(_row, rows)))


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"
