"""Parses ConfigMap annotations whose value is a list of pool names."""

from collections.abc import Collection
from typing import Final

from cluster.text import few, quoted

EVERY: Final = "*"
_QUOTES: Final = "\"'"


def named_pools(names: Collection[str], text: str, where: str) -> tuple[set[str], bool, list[str]]:
    """Resolve the comma-separated pool names in `text` against the existing `names`. `*` selects every pool.

    Returns the selected names, whether `*` was used, and a warning about any unknown names. Letter case is ignored if
    the match is unambiguous.
    """
    alike: dict[str, list[str]] = {}
    for name in names:
        alike.setdefault(name.casefold(), []).append(name)
    every = False
    wanted: set[str] = set()
    unknown: list[str] = []
    for part in text.split(","):
        given = part.strip().strip(_QUOTES).strip()
        close = alike.get(given.casefold(), [])
        if given == EVERY:
            every = True
        elif given in close or len(close) == 1:
            wanted.add(given if given in close else close[0])
        elif given:
            unknown.append(quoted(given))
    remarks = []
    if unknown:
        remarks.append(
            f"{where}: no pool is called {few(unknown)}: "
            "must be names of pools with commas between them, or * for every pool"
        )
    return set(names) if every else wanted, every, remarks
