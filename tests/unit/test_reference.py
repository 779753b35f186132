"""docs/cli.md lists the commands and flags as the code defines them.

`python -m tests.unit.test_reference` writes the page.
"""

import argparse
import inspect
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

import typer

from tests.unit.commands import PARSERS, ROOT_COMMAND

PAGE = Path(__file__).parents[2] / "docs" / "cli.md"
COMMAND = "python -m tests.unit.test_reference"
SHARED_BY = 3
"""A flag that so many commands describe alike is explained only once."""


def prose(text: str) -> str:
    """One line of Markdown, with flags and variables as code."""
    parts = " ".join(text.split()).split("`")
    for place in range(0, len(parts), 2):
        plain = re.sub(
            r"(?<![\w-])(?:-o json|--?[a-z][\w=-]*)|\b[A-Z]+_[A-Z_]+\b\*?", r"`\g<0>`", parts[place]
        )
        parts[place] = plain.replace("<", "&lt;")
    return "`".join(parts)


def row(names: list[str], value: str, text: str) -> str:
    # GitHub and the site escape a bar in a table's code differently, so each choice stands alone.
    values = " or ".join(f"`{each}`" for each in value.split("|") if each)
    return f"| {', '.join(f'`{name}`' for name in names)} | {values} | {prose(text)} |"


def typer_rows(command) -> Iterator[str]:
    context = typer.Context(command)
    for each in command.params:
        if each.param_type_name == "option" and (record := each.get_help_record(context)):
            usage, text = record
            value = "" if each.is_flag else usage.split()[-1].strip("<>")
            yield row([*each.opts, *each.secondary_opts], value, text)


def argparse_rows(parser: argparse.ArgumentParser) -> Iterator[str]:
    by_text: dict[tuple[str, str], list[str]] = {}
    # argparse has no public list of a parser's arguments.
    for each in parser._actions:
        if each.dest != "help":
            by_text.setdefault((each.metavar or "", each.help), []).extend(each.option_strings)
    return (row(names, value, text) for (value, text), names in by_text.items())


def rows_of(name: str, command) -> list[str]:
    return list(argparse_rows(PARSERS[name]()) if name in PARSERS else typer_rows(command))


def first_flag(line: str) -> str:
    return line.split()[1].rstrip(",")


def shared_rows(commands: dict) -> list[str]:
    """The rows that many commands have. Of a flag with several meanings, only the most frequent one counts."""
    counts = Counter(line for name, command in commands.items() for line in rows_of(name, command))
    by_flag: dict[str, str] = {}
    for line, count in counts.most_common():
        if count >= SHARED_BY:
            by_flag.setdefault(first_flag(line), line)
    return list(by_flag.values())


def table(rows: Iterable[str]) -> str:
    return "\n".join(["| Flag | Value | Meaning |", "|---|---|---|", *rows])


def section(name: str, command, shared: list[str]) -> Iterator[str]:
    yield f"### vipring {name}"
    arguments = [
        each.metavar or each.name.upper() for each in command.params if each.param_type_name == "argument"
    ]
    if arguments:
        yield f"Usage: `vipring {name} {' '.join(arguments)}`"
    yield from map(prose, inspect.cleandoc(command.help).replace("\b", "").split("\n\n"))
    rows = rows_of(name, command)
    if own := [line for line in rows if line not in shared]:
        yield table(own)
    if flags := [first_flag(line) for line in rows if line in shared]:
        yield f"[Shared flags](#shared-flags): {', '.join(flags)}"
    if examples := re.findall(r"^  (.+)", command.epilog or "", re.MULTILINE):
        yield "\n".join(["```", *examples, "```"])


def rendered() -> str:
    parts = [
        f"<!-- Written by `{COMMAND}`. -->\n# Commands and flags",
        "[The command line](commands.md) explains what the commands have in common.",
    ]
    groups: dict[str, list[str]] = {}
    commands = {name: command for name, command in ROOT_COMMAND.commands.items() if not command.hidden}
    shared = shared_rows(commands)
    for name, command in commands.items():
        groups.setdefault(command.rich_help_panel, []).extend(section(name, command, shared))
    groups["shared flags"] = ["Each command above names those that it takes.", table(shared)]
    for title, sections in groups.items():
        parts += [f"## {title.capitalize()}", *sections]
    return "\n\n".join(parts) + "\n"


def test_the_page_is_current() -> None:
    assert PAGE.read_text() == rendered(), f"run {COMMAND}"


if __name__ == "__main__":
    PAGE.write_text(rendered())
