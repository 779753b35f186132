"""The names of log events, read from the source without running it."""

import ast
import importlib
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple, get_args

import vipring
from speaker.logevents import MemberEvent

ROOT = Path(vipring.__file__).resolve().parent.parent
RESIDENT = ("gossip", "election", "announcer", "speaker", "controller", "reporter", "cluster", "vipring")


class Module(NamedTuple):
    name: str
    tree: ast.Module


@cache
def modules() -> tuple[Module, ...]:
    """The source of the processes and the command line."""
    found = []
    for path in sorted(path for package in RESIDENT for path in (ROOT / package).rglob("*.py")):
        name = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        found.append(Module(name, ast.parse(path.read_text(encoding="utf-8"))))
    return tuple(found)


def text_of(node: ast.AST, module: Module) -> str | None:
    """A text that stands there, or the constant that is named there."""
    if isinstance(node, ast.Constant):
        return node.value if isinstance(node.value, str) else None
    if isinstance(node, ast.Name):
        found = getattr(importlib.import_module(module.name), node.id, None)
        return found if isinstance(found, str) else None
    return None


def called(call: ast.Call) -> str:
    return call.func.attr if isinstance(call.func, ast.Attribute) else getattr(call.func, "id", "")


# Log lines: calls of the logger, and the values of which a line is made later.

LEVELS = {"debug", "info", "warning", "error", "exception", "level"}
MAKERS = {"Line": 1, "LogFact": 0}
"""Classes of lines, with the place of the event among their arguments."""


class Lines(NamedTuple):
    events: set[str]
    operations: set[str]


def is_logger(call: ast.Call) -> bool:
    """Whether a call writes a line: `log.info(…)`, or `level(…)` where that is a method of the logger."""
    match call.func:
        case ast.Attribute(value=ast.Name(id="log"), attr=attribute):
            return attribute in LEVELS
        case ast.Name(id=name):
            return name in LEVELS
    return False


def log_lines() -> Lines:
    """All events and operations that are logged. Fails at one whose name cannot be found out."""
    found = Lines(
        {"linesLost", "library"}, set()
    )  # Both by vipring/daemon/logs.py, which makes lines by itself.
    for module in modules():
        functions = [
            node for node in ast.walk(module.tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        ]
        for function in functions:
            for call in (node for node in ast.walk(function) if isinstance(node, ast.Call)):
                if is_logger(call) or called(call) in MAKERS:
                    note(found, call, function, module)
    return found


def note(
    found: Lines, call: ast.Call, function: ast.FunctionDef | ast.AsyncFunctionDef, module: Module
) -> None:
    operation = next((text_of(each.value, module) for each in call.keywords if each.arg == "op"), None)
    if operation is not None:
        found.operations.add(operation)
        return
    event = call.args[MAKERS.get(called(call), 0)]
    if isinstance(event, ast.Attribute):
        return  # `line.event` and `fact.name`: of a Line or LogFact that was made elsewhere.
    text = text_of(event, module)
    if text is not None:
        found.events.add(text)
    elif isinstance(event, ast.Call) and called(event) == "event_name":
        found.events.update(each.__name__[0].lower() + each.__name__[1:] for each in get_args(MemberEvent))
    else:
        names = list(handed_over(event, function, module))
        assert names, f"{module.name}:{call.lineno}: which event is that?"
        found.events.update(names)


def handed_over(
    event: ast.AST, function: ast.FunctionDef | ast.AsyncFunctionDef, module: Module
) -> Iterator[str]:
    """The texts that a function of the same module is called with in place of the parameter `event`."""
    parameters = [each.arg for each in function.args.args if each.arg != "self"]
    if not isinstance(event, ast.Name) or event.id not in parameters:
        return
    place = parameters.index(event.id)
    for call in (node for node in ast.walk(module.tree) if isinstance(node, ast.Call)):
        if called(call) == function.name and len(call.args) > place:
            text = text_of(call.args[place], module)
            if text is not None:
                yield text
