"""The tables of log events and operations in docs/reference/logs.md."""

import ast
import re
from enum import StrEnum
from functools import cache
from typing import Final

from cluster.lognames import CommonLog, Operation
from controller.lognames import ControllerLog
from reporter.lognames import ReporterLog
from speaker.lognames import AddressLog, BgpLog, RelayLog, RingLog
from tools.generate import source
from tools.generate.chart import SourceError
from tools.generate.tables import table

TABLES: Final[dict[str, type[StrEnum]]] = {
    names.__name__: names
    for names in (CommonLog, ControllerLog, AddressLog, RingLog, BgpLog, RelayLog, ReporterLog, Operation)
}
_WRITER: Final = re.compile(r"log\.(debug|info|warning|error|exception|log)|level|LogFact")
"""The calls that take a line's name with no type to check it. `level` stands for a method of the logger."""


def text(name: str) -> str:
    """Return the table of one class of names."""
    _refuse_other_names()
    names = TABLES[name]
    rows = ((f"`{member}`", meaning) for member, meaning in source.explained(names))
    return table(("Operation" if names is Operation else "Event", "Meaning"), rows)


@cache
def _refuse_other_names() -> None:
    """Raise SourceError if a line's name is neither a member, nor a field of a `Line` or `LogFact`."""
    for path, node in source.nodes():
        if isinstance(node, ast.Call) and _WRITER.fullmatch(called := ast.unparse(node.func)):
            operations = (keyword.value for keyword in node.keywords if keyword.arg == "op")
            name = next(operations, None) or node.args[1 if called == "log.log" else 0]
            if not isinstance(name, ast.Attribute):
                raise SourceError(f"{path}:{node.lineno}: define {ast.unparse(name)} in a lognames.py")
