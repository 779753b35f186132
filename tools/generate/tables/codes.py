"""The table of an enum's codes, from its members' docstrings. The argument is the dotted name of the enum."""

import pkgutil

from tools.generate import docstrings
from tools.generate.tables import table


def text(name: str) -> str:
    """Return the table of one enum. Raises SourceError if a member has no docstring."""
    meanings = docstrings.of_members(pkgutil.resolve_name(name))
    return table(
        ("Code", "Meaning"), ((f"`{member.value}`", meaning) for member, meaning in meanings.items())
    )
