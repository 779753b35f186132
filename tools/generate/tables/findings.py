"""The entries of the findings in docs/reference/trouble.md. The argument is the name of a `Section`."""

import re
from typing import Final

from tools.generate import docstrings
from tools.generate.chart import SourceError
from tools.generate.tables import filled
from vipring.health.catalog import CATALOG, MODULES
from vipring.health.catalog.kinds import Section

TABLES: Final = tuple(Section.__members__)
_LIST_OR_TABLE: Final = re.compile(r"\||\* |1\. ")


def text(section: str) -> str:
    """Return the entries of one section, in the catalog's order. Raises SourceError if a finding has no docstring."""
    written = entries()
    if missing := [name for name in CATALOG if name not in written]:
        raise SourceError(f"vipring.health.catalog: write a docstring below {', '.join(missing)}")
    return "\n\n".join(
        f"### {name}\n\nUsual severity: {kind.severity}.\n\n{_markdown(written[name])}"
        for name, kind in CATALOG.items()
        if kind.section is Section[section]
    )


def entries() -> dict[str, str]:
    """Return each finding's docstring, which can have markers of its own."""
    return {name: entry for module in MODULES for name, entry in docstrings.of_attributes(module).items()}


def _markdown(docstring: str) -> str:
    return "\n\n".join(map(_block, docstring.split("\n\n")))


def _block(block: str) -> str:
    """Join the lines that the source's width has broken, because a row needs one line, and a terminal wraps itself."""
    if block.startswith("```"):
        return block
    if block.startswith("<!--"):
        # The page's markers cannot nest, so only the table between these is kept.
        return "\n".join(filled(block, "a finding's docstring").splitlines()[1:-1]).strip()
    return re.sub(r"\n +" if _LIST_OR_TABLE.match(block) else r"\n", " ", block)
