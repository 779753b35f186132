"""Reads the docstrings of attributes from the source, because Python does not keep them."""

import ast
import inspect
from enum import Enum
from itertools import pairwise
from types import ModuleType

from tools.generate.chart import SourceError


def of_attributes(owner: type | ModuleType) -> dict[str, str]:
    """Return the docstring below each assignment of a class or a module, by the assigned name and in their order."""
    found = {}
    for statement, following in pairwise(_body(owner)):
        match statement, following:
            case (
                ast.AnnAssign(target=ast.Name(name)) | ast.Assign(targets=[ast.Name(name)]),
                ast.Expr(ast.Constant(str(text))),
            ):
                found[name] = inspect.cleandoc(text)
            case _:
                pass
    return found


def of_members[T: Enum](names: type[T]) -> dict[T, str]:
    """Return the docstring of each member of an enum. Raises SourceError if one has none."""
    written = of_attributes(names)
    if missing := [member.name for member in names if member.name not in written]:
        raise SourceError(
            f"{names.__module__}.{names.__name__}: write a docstring below {', '.join(missing)}"
        )
    return {member: written[member.name] for member in names}


def _body(owner: type | ModuleType) -> list[ast.stmt]:
    module = ast.parse(inspect.getsource(inspect.getmodule(owner) or owner))
    classes = (each for each in module.body if isinstance(each, ast.ClassDef) and each.name == owner.__name__)
    return module.body if isinstance(owner, ModuleType) else next(classes).body
