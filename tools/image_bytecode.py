"""Compiles the image's modules without the docstrings and annotations that nothing reads.

They would take about 8 MB in each process, because each annotated function has a second function that computes its
annotations. Assertions and line numbers stay everywhere. It needs only the standard library.
"""

import ast
import marshal
import re
from importlib.util import MAGIC_NUMBER, source_hash
from typing import Final

_INSPECTED: Final = re.compile(r"/venv/.*/site-packages/(vipring/(?!daemon/)|typer/|pydantic)")
"""The modules that stay whole. The commands' options and help are read from them."""
_PLAIN_DECORATORS: Final = frozenset({
    "abstractmethod", "asynccontextmanager", "cached_property", "classmethod", "contextmanager", "overload", "override",
    "property", "setter", "staticmethod",
})  # many short words  # fmt: skip
"""These read no annotations."""
_UNCHECKED_HASH: Final = (1).to_bytes(4, "little")
"""The flags of a .pyc file that has a hash in place of its source's time (PEP 552), so that builds are alike."""


def compiled(name: str, source: bytes) -> bytes:
    """The content of a module's .pyc file. `name` is the module's path in the image."""
    tree = ast.parse(source, name)
    if not _INSPECTED.match(name):
        for node in ast.walk(tree):
            _drop_docstring(node)
            _drop_annotations(node)
    code = compile(tree, name, "exec", dont_inherit=True, optimize=0)
    return MAGIC_NUMBER + _UNCHECKED_HASH + source_hash(source) + marshal.dumps(code)


def _drop_docstring(node: ast.AST) -> None:
    if not isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return
    if ast.get_docstring(node) is None:
        return
    if isinstance(node, ast.Module):
        # No statement may precede an import from __future__.
        del node.body[0]
    else:
        node.body[0] = ast.copy_location(ast.Pass(), node.body[0])


def _drop_annotations(node: ast.AST) -> None:
    """Dataclasses need the annotations of a class, and an unknown decorator may read a function's. So these stay."""
    if isinstance(node, ast.Module):
        node.body = list(map(_without_annotation, node.body))
    elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and all(
        map(_is_plain, node.decorator_list)
    ):
        node.returns = None
        for argument in ast.walk(node.args):
            if isinstance(argument, ast.arg):
                argument.annotation = None


def _is_plain(decorator: ast.expr) -> bool:
    return ast.unparse(decorator).rpartition(".")[2] in _PLAIN_DECORATORS


def _without_annotation(statement: ast.stmt) -> ast.stmt:
    if isinstance(statement, ast.AnnAssign) and statement.value is not None:
        return ast.copy_location(ast.Assign([statement.target], statement.value), statement)
    return statement
