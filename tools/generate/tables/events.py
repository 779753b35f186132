"""The tables of Kubernetes Events in docs/reference/events.md."""

import ast
from collections import defaultdict
from enum import StrEnum
from functools import cache
from itertools import pairwise
from typing import Final, get_args

from cluster.eventreasons import EventReason
from tools.generate import source
from tools.generate.chart import SourceError
from tools.generate.tables import table

TABLES: Final[dict[str, type[StrEnum]]] = {names.__name__: names for names in get_args(EventReason.__value__)}


def text(name: str) -> str:
    """Return the table of one class of reasons."""
    rows = []
    for reason, meaning in source.explained(TABLES[name]):
        types = _types().get(f"{name}.{reason.name}")
        if not types:
            raise SourceError(f'{name}.{reason.name} follows "Normal" or "Warning" in no call')
        rows.append((f"`{reason}`", " or ".join(sorted(types, reverse=True)), meaning))
    return table(("Reason", "Type", "Meaning"), rows)


@cache
def _types() -> dict[str, set[str]]:
    """Return the types with which each reason is posted. In every call and tuple, the reason follows the type.

    Raises SourceError for a reason that is no member.
    """
    found = defaultdict(set)
    for path, node in source.nodes():
        if isinstance(node, ast.Call | ast.Tuple):
            for kind, reason in pairwise(node.args if isinstance(node, ast.Call) else node.elts):
                if (posted := _type(kind)) and not _type(reason):
                    name = ast.unparse(reason)
                    if name.partition(".")[0] not in TABLES:
                        raise SourceError(f"{path}:{node.lineno}: define {name} in cluster/eventreasons.py")
                    found[name].add(posted)
    return found


def _type(node: ast.expr) -> str | None:
    return str(node.value) if isinstance(node, ast.Constant) and node.value in ("Normal", "Warning") else None
