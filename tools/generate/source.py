"""The syntax trees of the resident processes, for the tables that depend on how a name is used."""

import ast
from collections.abc import Iterator
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Final

from tools.generate import docstrings
from tools.generate.chart import SourceError

_ROOT: Final = Path(__file__).parents[2]
_FOLDERS: Final = ("cluster", "controller", "reporter", "speaker", "vipring/daemon")


@cache
def _trees() -> dict[Path, ast.Module]:
    paths = sorted(path for folder in _FOLDERS for path in (_ROOT / folder).rglob("*.py"))
    return {path.relative_to(_ROOT): ast.parse(path.read_bytes()) for path in paths}


def nodes() -> Iterator[tuple[Path, ast.AST]]:
    """Yield every node, with its file."""
    for path, tree in _trees().items():
        for node in ast.walk(tree):
            yield path, node


@cache
def _attributes() -> frozenset[str]:
    """Return every `Name.attribute` that the source reads."""
    return frozenset(
        f"{node.value.id}.{node.attr}"
        for _, node in nodes()
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name)
    )


def explained[T: StrEnum](names: type[T]) -> Iterator[tuple[T, str]]:
    """Yield each member with its docstring. Raises SourceError for one that has none, or that no code uses."""
    for member, meaning in docstrings.of_members(names).items():
        name = f"{names.__name__}.{member.name}"
        if name not in _attributes():
            raise SourceError(f"no process uses {name}")
        yield member, meaning
