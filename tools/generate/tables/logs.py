"""The tables of log events and operations in docs/reference/logs.md."""

import ast
import re
from enum import StrEnum
from functools import cache
from typing import Final

import cluster.lognames
import controller.lognames
import reporter.lognames
import speaker.lognames
from tools.generate import source
from tools.generate.chart import SourceError
from tools.generate.tables import table

TABLES: Final[dict[str, type[StrEnum]]] = {
    name: names
    for module in (cluster.lognames, controller.lognames, speaker.lognames, reporter.lognames)
    for name, names in vars(module).items()
    if isinstance(names, type) and issubclass(names, StrEnum) and names is not StrEnum
}
"""Every enum of a lognames.py. tests/released freezes their values."""
_TYPED: Final = frozenset({"line.event", "fact.name", "fact.op"})
"""The fields of a `Line` and a `LogFact`, whose types admit only those enums."""
_WRITER: Final = re.compile(r"log\.(debug|info|warning|error|exception|log)|level|LogFact")
"""The calls that take a line's name with no type to check it. `level` stands for a method of the logger."""


def text(name: str) -> str:
    """Return the table of one class of names."""
    _refuse_other_names()
    names = TABLES[name]
    rows = ((f"`{member}`", meaning) for member, meaning in source.explained(names))
    return table(("Operation" if names is cluster.lognames.Operation else "Event", "Meaning"), rows)


@cache
def _refuse_other_names() -> None:
    """Raise SourceError if a line's name is neither a member of `TABLES`, nor a field of a `Line` or `LogFact`."""
    for path, node in source.nodes():
        if isinstance(node, ast.Call) and _WRITER.fullmatch(called := ast.unparse(node.func)):
            operations = (keyword.value for keyword in node.keywords if keyword.arg == "op")
            name = ast.unparse(next(operations, None) or node.args[1 if called == "log.log" else 0])
            if name not in _TYPED and name.partition(".")[0] not in TABLES:
                raise SourceError(f"{path}:{node.lineno}: define {name} in a lognames.py")
