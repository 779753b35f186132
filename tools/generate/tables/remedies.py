"""The tables of remedies in docs/reference/trouble.md."""

from typing import Final

from cluster.remedies.advice import Advice, Remedy
from cluster.remedies.allocation import Allocation
from cluster.remedies.announcement import Announcement, Owner, Placement
from cluster.remedies.pods import Start
from cluster.remedies.sessions import Session
from tools.generate.tables import table

TABLES: Final[dict[str, type[Remedy]]] = {
    kind.__name__: kind for kind in (Allocation, Announcement, Owner, Placement, Session, Start)
}


def text(name: str) -> str:
    """Return the table of one class of remedies."""
    rows = ((f"`{remedy.symptom}`", Advice(remedy).text) for remedy in TABLES[name])
    return table(("The message contains", "What to do"), rows)
