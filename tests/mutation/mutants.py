"""Lists the mutants of a source file: one small change each, inside a function."""

import ast
import copy
import hashlib
from collections import Counter
from pathlib import Path
from typing import NamedTuple

BOUNDARIES = {ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt}
NEGATIONS = {ast.Eq: ast.NotEq, ast.In: ast.NotIn, ast.Is: ast.IsNot, ast.Lt: ast.GtE, ast.Gt: ast.LtE}
NEGATIONS |= {second: first for first, second in NEGATIONS.items()}
OPERATORS = {ast.Add: ast.Sub, ast.Mult: ast.Div, ast.BitOr: ast.BitAnd}
OPERATORS |= {second: first for first, second in OPERATORS.items()}
NAMES = {"min": "max", "max": "min", "any": "all", "all": "any"}
DELETED = (ast.Expr, ast.AugAssign, ast.Delete, ast.Raise, ast.Break, ast.Continue)


class Trigger(NamedTuple):
    """What a test must cause for a mutant to matter.

    A node is `reached`, is `true`, is `false`, or compares `equal` values.
    """

    event: str
    node: ast.AST


class Function(NamedTuple):
    """A function or method at the top of a file. `owner` is a method's class."""

    path: str
    owner: str
    node: ast.FunctionDef | ast.AsyncFunctionDef

    @property
    def name(self):
        return f"{self.owner}.{self.node.name}".lstrip(".")


class Mutant(NamedTuple):
    """`id` does not depend on line numbers, so it stays when other code changes."""

    id: str
    function: Function
    change: str
    old: ast.AST
    new: ast.AST
    trigger: Trigger


def mutants_of(path):
    repeats = Counter()
    for function in _functions(path):
        for change, old, new, trigger in _changes(function.node):
            key = f"{path} {function.name} {change}"
            repeats[key] += 1
            digest = hashlib.sha256(f"{key} {repeats[key]}".encode()).hexdigest()[:8]
            yield Mutant(digest, function, change, old, new, trigger)


def _functions(path):
    for top in ast.parse(Path(path).read_text()).body:
        owner, body = (top.name, top.body) if isinstance(top, ast.ClassDef) else ("", [top])
        for node in body:
            # An Enum's __new__ runs only during the import.
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name != "__new__":
                yield Function(path, owner, node)


def _changes(function):
    for top in function.body:
        for node, statement, tested in _walk(top, top, tested=False):
            reached = Trigger("reached", statement)
            if _deletable(node, function):
                yield f"delete `{_text(node)}`", node, ast.Pass(), reached
            if isinstance(node, ast.For):
                once = changed(node, body=[*node.body, ast.Break()])
                yield f"only the first of `{_text(node)}`", node, once, Trigger("reached", node.body[-1])
            yield from _conditions(node, reached, tested)
            for new, trigger in _replacements(node, reached):
                within = f" in `{_text(statement)}`" if isinstance(node, ast.Constant | ast.Name) else ""
                yield f"`{_text(node)}` -> `{_text(new)}`{within}", node, new, trigger


def _walk(node, statement, *, tested):
    """Yield each node with its statement, and whether only its truth is used."""
    if isinstance(node, ast.Assert | ast.pattern) or _text(node).startswith("assert_never("):
        return
    statement = node if isinstance(node, ast.stmt) else statement
    yield node, statement, tested
    for field, value in ast.iter_fields(node):
        inner = (
            field in ("test", "ifs", "guard") or _is_not(node) or (tested and isinstance(node, ast.BoolOp))
        )
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST) and field not in ("annotation", "returns"):
                yield from _walk(child, statement, tested=inner)


def _deletable(node, function):
    """A first assignment is left alone: without it the code crashes, which every test notices."""
    if isinstance(node, ast.Assign):
        target = node.targets[0]
        if isinstance(target, ast.Tuple):
            target = target.elts[0]
        if not isinstance(target, ast.Name):
            return function.name != "__init__"
        names = (each for each in ast.walk(function) if isinstance(each, ast.Name | ast.arg))
        return any(each.lineno < node.lineno and _text(each).split(":")[0] == target.id for each in names)
    if isinstance(node, ast.Return):
        return node is not function.body[-1]
    docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
    return isinstance(node, DELETED) and not docstring


def _conditions(node, reached, tested):
    """Make a condition constant, or drop one of its parts."""
    branches = isinstance(node, ast.If | ast.IfExp)
    for test in [node.test] if branches else getattr(node, "ifs", []):
        yield f"always true: `{_text(test)}`", test, _constant(test, value=True), Trigger("false", test)
        if branches and node.orelse:
            yield f"always false: `{_text(test)}`", test, _constant(test, value=False), Trigger("true", test)
    if isinstance(node, ast.BoolOp):
        for part in node.values:
            neutral = _constant(part, value=isinstance(node.op, ast.And))
            rest = [
                neutral if each is part else each
                for each in node.values
                if each is not part or _assigns(part)
            ]
            decisive = Trigger("false" if isinstance(node.op, ast.And) else "true", part)
            boolean = tested or isinstance(part, ast.Compare) or _is_not(part)
            new = changed(node, values=rest) if len(rest) > 1 else rest[0]
            trigger = decisive if boolean else reached
            yield f"drop `{_text(part)}` from `{_text(node)}`", node, new, trigger


def _constant(condition, *, value):
    """A condition with a fixed result. Its assignments stay, because the code would crash without them."""
    constant = ast.Constant(value)
    return (
        ast.BoolOp(ast.Or() if value else ast.And(), [condition, constant])
        if _assigns(condition)
        else constant
    )


def _assigns(node):
    return any(isinstance(each, ast.NamedExpr) for each in ast.walk(node))


def _replacements(node, reached):
    match node:
        case ast.Compare(ops=ops):
            equal = Trigger("equal", node) if len(ops) == 1 else reached
            for index, op in enumerate(ops):
                for table, trigger in (BOUNDARIES, equal), (NEGATIONS, reached):
                    if type(op) in table:
                        yield changed(node, ops=[*ops[:index], table[type(op)](), *ops[index + 1 :]]), trigger
        case ast.BinOp(op=op) | ast.AugAssign(op=op) if type(op) in OPERATORS:
            yield changed(node, op=OPERATORS[type(op)]()), reached
        case ast.UnaryOp(op=ast.Not()):
            yield node.operand, reached
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value), reached
        case ast.Constant(value=int(value)):
            yield ast.Constant(value + 1), reached
        case ast.Name(id=name) if name in NAMES:
            yield changed(node, id=NAMES[name]), reached
        case ast.Continue():
            yield ast.Break(), reached


def changed(node, **fields):
    """A shallow copy of a node, with other values in some fields."""
    new = copy.copy(node)
    vars(new).update(fields)
    return new


def _is_not(node):
    return isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)


def _text(node):
    line = ast.unparse(node).partition("\n")[0]
    return line if len(line) <= 90 else f"{line[:87]}..."
