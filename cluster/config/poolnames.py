"""The pools that an annotation of the ConfigMap names."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from cluster.text import few, quoted

EVERY: Final = "*"
_QUOTES: Final = "\"'"


def named_pools(names: Collection[str], text: str, where: str) -> tuple[set[str], bool, list[str]]:
    """The pools that an annotation names, whether it says `*`, and a remark if it has unknown names.

    Names stand between commas, and `*` stands for every pool. A name in another letter case counts where it can mean one pool only.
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
            f"{where}: no pool is called {few(unknown)}: must be names of pools with commas between them, or * for every pool"
        )
    return set(names) if every else wanted, every, remarks
