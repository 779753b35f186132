"""Writes the tables of remedies into docs/reference/trouble.md, between the page's markers."""

import re
from typing import Final

from cluster.remedies.advice import Advice, Remedy
from cluster.remedies.allocation import Allocation
from cluster.remedies.announcement import Announcement, Owner, Placement
from cluster.remedies.pods import Start
from cluster.remedies.sessions import Session

PAGE: Final = "docs/reference/trouble.md"
TABLES: Final[dict[str, type[Remedy]]] = {
    kind.__name__: kind for kind in (Allocation, Announcement, Owner, Placement, Session, Start)
}
_MARKED: Final = re.compile(r"(<!-- make generate writes: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)


def filled(page: str) -> str:
    """Return the page with today's remedies in each marked table."""
    return _MARKED.sub(lambda found: f"{found[1]}\n{_table(TABLES[found[2]])}\n\n{found[3]}", page)


def _table(remedies: type[Remedy]) -> str:
    rows = (f"| `{remedy.symptom}` | {Advice(remedy).text} |" for remedy in remedies)
    return "\n".join(("| The message contains | What to do |", "|---|---|", *rows))
