"""Replaces the code of a loaded function, with a mutant or with a version that records triggers. No file changes."""

import __future__

import ast
import builtins
import importlib
import inspect
import operator
from collections import defaultdict
from types import CodeType

from tests.mutation.mutants import changed

COMPARISONS = {"Lt": operator.lt, "LtE": operator.le, "Gt": operator.gt, "GtE": operator.ge}


def apply(mutant):
    _install(mutant.function, lambda old, new: mutant.new if old is mutant.old else new)


def record(mutants):
    """Return a set. From now on, a mutant's id is added to it whenever its trigger occurs."""
    hits = set()

    def compare(ids, name, left, right):
        if left == right:
            hits.update(ids)
        return COMPARISONS[name](left, right)

    vars(builtins).update(mutation_hit=hits.update, mutation_compare=compare)
    triggered = defaultdict(tuple)
    for mutant in mutants:
        triggered[mutant.trigger] += (mutant.id,)

    def probed(old, new):
        if ids := triggered.get(("equal", old)):
            new = _expression(
                f"mutation_compare({ids}, {type(new.ops[0]).__name__!r})", new.left, *new.comparators
            )
        if ids := triggered.get(("false", old)):
            new = ast.BoolOp(ast.Or(), [new, _expression(f"mutation_hit({ids}) is not None")])
        if ids := triggered.get(("true", old)):
            new = ast.BoolOp(ast.And(), [new, _expression(f"mutation_hit({ids}) is None")])
        if ids := triggered.get(("reached", old)):
            new = ast.If(_expression(f"mutation_hit({ids}) is None"), [new], [])
        return new

    for function in {mutant.function for mutant in mutants}:
        _install(function, probed)
    return hits


def caches(mutants):
    """The cached functions in the mutants' files. A result from an earlier test would hide a trigger, or a mutant."""
    modules = map(_module, {mutant.function.path for mutant in mutants})
    return [each for module in modules for each in vars(module).values() if hasattr(each, "cache_clear")]


def _module(path):
    return importlib.import_module(path.removesuffix(".py").replace("/", "."))


def _expression(text, *arguments):
    node = ast.parse(text, mode="eval").body
    return changed(node, args=[*node.args, *arguments]) if arguments else node


def _rewritten(node, rewrite):
    """Copy a tree from the leaves up. `rewrite` gets each node and its copy, and returns what stands in its place."""
    if isinstance(node, list):
        return [_rewritten(each, rewrite) for each in node]
    if not isinstance(node, ast.AST):
        return node
    return rewrite(
        node, changed(node, **{name: _rewritten(value, rewrite) for name, value in ast.iter_fields(node)})
    )


def _install(function, rewrite):
    loaded = _loaded(function)
    node = _rewritten(function.node, rewrite)
    # Type parameters would nest the function's code in that of a further scope.
    node.type_params = []
    # The new code must have the same closure, even if it no longer calls super().
    node.body += [ast.Expr(_expression(name)) for name in loaded.__code__.co_freevars]
    module = ast.parse(f"class {function.owner}: pass" if function.owner else "")
    (module.body[0] if function.owner else module).body = [node]
    code = compile(
        ast.fix_missing_locations(module), function.path, "exec", __future__.annotations.compiler_flag
    )
    for name in function.name.split("."):
        code = next(each for each in code.co_consts if isinstance(each, CodeType) and each.co_name == name)
    loaded.__code__ = code


def _loaded(function):
    found = _module(function.path)
    for name in function.name.split("."):
        found = vars(found)[name]
    if isinstance(found, property):
        found = found.fset if len(function.node.args.args) > 1 else found.fget
    # A cached_property keeps its function in `func`.
    return inspect.unwrap(getattr(found, "func", found))
