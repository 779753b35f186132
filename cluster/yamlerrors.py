"""Describes YAML errors without quoting the input, which may contain a password. Pure."""

import re
from typing import Final

import yaml

from cluster.yamlbounds import MAX_DEPTH, BoundError

_NO_TEXT: Final = re.compile(r"[^\t\n\r -~\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Matches the characters that YAML 1.1 forbids in a stream (section 5.1)."""
_DIRECTIVE: Final = re.compile(r"""\s*(?:- +|[^#\s]+: +)*(?:\{[{%]|[\[{][^#$"']{0,200}\$\{)""")
"""Matches a line of a Helm or Jinja template whose value, or whose whole content, is a directive.

It also matches an unquoted variable of Flux or envsubst between brackets or braces, where YAML allows no further brace.
"""
PLAIN_KEY: Final = "a key must be plain text"
NEEDS_QUOTES: Final = {
    "!": "a value that begins with ! is read as a tag: it needs quotes",
    "*": "a value that begins with * is read as an alias, and no such anchor stands before it: it needs quotes",
}


def yaml_problem(error: yaml.YAMLError | UnicodeError, text: str) -> tuple[int | None, str]:
    """Return a YAML error's 1-based line number, if known, and a description that does not quote the input."""
    if isinstance(error, yaml.reader.ReaderError):
        line = _NO_TEXT.split(text, maxsplit=1)[0].count("\n") + 1
        return line, "is not YAML: holds a control character, or one that is no character at all"
    mark = (error.problem_mark or error.context_mark) if isinstance(error, yaml.MarkedYAMLError) else None
    if not isinstance(error, yaml.MarkedYAMLError) or mark is None:
        return None, "is not YAML"
    line = mark.line + 1
    problem = error.problem or ""
    if isinstance(error, BoundError):
        return line, problem
    if "nesting depth" in problem:
        # Newer versions of PyYAML's C parser have their own nesting limit. It is above MAX_DEPTH, but can trigger first
        # because the parser reads ahead. Name MAX_DEPTH anyway, since that is the limit that users must meet.
        problem = f"nested deeper than {MAX_DEPTH} levels"
    elif "unhashable" in problem:
        problem = f"{PLAIN_KEY} (a template that was not filled in?)"
    elif (directive := _directive_near(text, error)) is not None:
        problem = f"line {directive} belongs to a template, so render the file first, as with `helm template`"
    elif isinstance(error, yaml.constructor.ConstructorError) or "tag" in problem:
        problem = NEEDS_QUOTES["!"]
    elif "alias" in problem:
        problem = NEEDS_QUOTES["*"]
    elif "\t" in _indentation(text, line):
        problem = "the line begins with a tab: indentation has to be blanks"
    elif problem.startswith("block sequence entries") and ": - " in _line(text, line):
        problem = "a list has to begin on a line of its own (is the text joined by > where | belongs?)"
    elif problem == "found unexpected ':'":
        problem = "between braces or brackets, a blank has to follow a key's colon, as in {a: , b: c}"
    elif not hasattr(yaml, "CSafeLoader"):
        # Use a generic text, because the pure-Python parser's messages quote the input and could leak a secret.
        problem = "wrong punctuation or indentation"
    elif error.context and error.context_mark is not None and error.context_mark.line != mark.line:
        problem += f" {error.context} that begins in line {error.context_mark.line + 1}"
    return line, f"is not YAML: {problem}{_unseen_near(text, line)}"


def _directive_near(text: str, error: yaml.MarkedYAMLError) -> int | None:
    """Return the number of a template's line at which the parser has failed, or just before."""
    lines = (mark.line + 1 for mark in (error.problem_mark, error.context_mark) if mark is not None)
    near = (number for line in lines for number in (line, line - 1))
    return min((number for number in near if _DIRECTIVE.match(_line(text, number))), default=None)


def _indentation(text: str, line: int) -> str:
    whole = _line(text, line)
    return whole[: len(whole) - len(whole.lstrip())]


def _unseen_near(text: str, line: int) -> str:
    """Return a note if this line or the previous one has an invisible character, as pasted from a web page."""
    for number in (line, line - 1):
        if any(char != "\t" and not char.isprintable() for char in _line(text, number).rstrip("\r")):
            return f"; line {number} holds an invisible character that is no blank"
    return ""


def _line(text: str, number: int) -> str:
    lines = text.split("\n", max(number, 0))
    return lines[number - 1] if 0 < number <= len(lines) else ""
