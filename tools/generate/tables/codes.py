"""The table of an enum's codes, from its members' docstrings. The argument is the dotted name of the enum."""

import pkgutil

from tools.generate import docstrings
from tools.generate.chart import SourceError
from tools.generate.tables import table


def text(name: str) -> str:
    """Return the table of one enum. Raises SourceError if a member has no docstring."""
    codes = pkgutil.resolve_name(name)
    written = docstrings.of_attributes(codes)
    if missing := [member.name for member in codes if member.name not in written]:
        raise SourceError(f"{name}: write a docstring below {', '.join(missing)}")
    return table(("Code", "Meaning"), ((f"`{member.value}`", written[member.name]) for member in codes))
