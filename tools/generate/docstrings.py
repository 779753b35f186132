"""Reads the docstrings of attributes from the source, because Python does not keep them."""

import ast
import inspect
from itertools import pairwise
from types import ModuleType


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


def _body(owner: type | ModuleType) -> list[ast.stmt]:
    module = ast.parse(inspect.getsource(inspect.getmodule(owner) or owner))
    classes = (each for each in module.body if isinstance(each, ast.ClassDef) and each.name == owner.__name__)
    return module.body if isinstance(owner, ModuleType) else next(classes).body
