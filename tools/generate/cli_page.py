"""Builds docs/reference/cli.md, which lists the commands and flags as the code defines them."""

import argparse
import inspect
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, cast

import typer
from typer.core import TyperCommand, TyperOption

from tools.generate.commands import COMMANDS, PARSERS

SHARED_BY: Final = 3
"""A flag that so many commands describe alike is explained only once."""


def _prose(text: str) -> str:
    """One line of Markdown, with flags and variables as code."""
    parts = " ".join(text.split()).split("`")
    for place in range(0, len(parts), 2):
        plain = re.sub(
            r"(?<![\w-])(?:-o json|--?[a-z][\w=-]*)|\b[A-Z]+_[A-Z_]+\b\*?", r"`\g<0>`", parts[place]
        )
        parts[place] = plain.replace("<", "&lt;")
    return "`".join(parts)


def _row(names: list[str], value: str, text: str) -> str:
    # GitHub and the site escape a bar in a table's code differently, so each choice stands alone.
    values = " or ".join(f"`{each}`" for each in value.split("|") if each)
    return f"| {', '.join(f'`{name}`' for name in names)} | {values} | {_prose(text)} |"


def _typer_rows(command: TyperCommand) -> Iterator[str]:
    context = typer.Context(command)
    for each in command.params:
        if isinstance(each, TyperOption) and (record := each.get_help_record(context)):
            usage, text = record
            value = "" if each.is_flag else usage.split()[-1].strip("<>")
            yield _row([*each.opts, *each.secondary_opts], value, text)


def _argparse_rows(parser: argparse.ArgumentParser) -> Iterator[str]:
    by_text: dict[tuple[str, str], list[str]] = {}
    # argparse has no public list of a parser's arguments.
    for each in parser._actions:  # noqa: SLF001
        if each.option_strings and each.dest != "help":
            by_text.setdefault((str(each.metavar or ""), each.help or ""), []).extend(each.option_strings)
    return (_row(names, value, text) for (value, text), names in by_text.items())


def _rows_of(name: str, command: TyperCommand) -> list[str]:
    return list(_argparse_rows(PARSERS[name]()) if name in PARSERS else _typer_rows(command))


def _first_flag(line: str) -> str:
    return line.split()[1].rstrip(",")


def _shared_rows(commands: Mapping[str, TyperCommand]) -> list[str]:
    """The rows that many commands have. Of a flag with several meanings, only the most frequent one counts."""
    counts = Counter(line for name, command in commands.items() for line in _rows_of(name, command))
    by_flag: dict[str, str] = {}
    for line, count in counts.most_common():
        if count >= SHARED_BY:
            by_flag.setdefault(_first_flag(line), line)
    return list(by_flag.values())


def _table(rows: Iterable[str]) -> str:
    return "\n".join(["| Flag | Value | Meaning |", "|---|---|---|", *rows])


def _section(name: str, command: TyperCommand, shared: list[str]) -> Iterator[str]:
    yield f"### vipring {name}"
    arguments = [
        each.metavar or str(each.name).upper()
        for each in command.params
        if each.param_type_name == "argument"
    ]
    if arguments:
        yield f"Usage: `vipring {name} {' '.join(arguments)}`"
    yield from map(_prose, inspect.cleandoc(command.help or "").replace("\b", "").split("\n\n"))
    rows = _rows_of(name, command)
    if own := [line for line in rows if line not in shared]:
        yield _table(own)
    if flags := [_first_flag(line) for line in rows if line in shared]:
        yield f"[Shared flags](#shared-flags): {', '.join(flags)}"
    if examples := re.findall(r"^  (.+)", command.epilog or "", re.MULTILINE):
        yield "\n".join(["```", *examples, "```"])


def text() -> str:
    """Return the page."""
    parts = [
        "<!-- Written by `make generate`. -->\n# Commands and flags",
        "[The command line](commands.md) explains what the commands have in common.",
    ]
    groups: dict[str, list[str]] = {}
    commands = {name: cast("TyperCommand", each) for name, each in COMMANDS.items() if not each.hidden}
    shared = _shared_rows(commands)
    for name, command in commands.items():
        groups.setdefault(command.rich_help_panel or "commands", []).extend(_section(name, command, shared))
    groups["shared flags"] = ["Each command above names those that it takes.", _table(shared)]
    for title, sections in groups.items():
        parts += [f"## {title.capitalize()}", *sections]
    return "\n\n".join(parts) + "\n"
