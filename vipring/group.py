"""Adds kubectl's conventions: -h, -o for commands with --json, flags before the command, and help in sections.

A command's module is imported only when the command is typed.
"""

import copy
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Annotated, Any, Final, NamedTuple, override

import typer
from typer.core import TyperCommand, TyperGroup

from cluster.text import quoted
from vipring.terminal import FORMATS, fail, output_format

_GLOBAL_FLAGS: Final = ("--kubeconfig", "--context", "--namespace", "-n", "--output", "-o")
"""Flags that may precede the command's name. Each takes a value."""
_WITHOUT_CLUSTER: Final = ("completion", "help", "version")
"""Commands that accept and ignore the flags that select a cluster.

This lets them work through a shell alias such as `vipring --context edge`.
"""

Completer = Callable[[Mapping[str, Any]], Iterable[str]]
"""A function that takes the options typed so far, and returns the completions for a parameter."""


def command_first(words: Sequence[str]) -> list[str]:
    """The words of a command line, with global flags moved behind the command's name."""
    at = 0
    while at < len(words):
        if words[at] in _GLOBAL_FLAGS:
            at += 2
        elif words[at].partition("=")[0] in _GLOBAL_FLAGS or words[at][:2] in _GLOBAL_FLAGS:
            at += 1
        elif words[at].startswith("-"):
            break
        else:
            return [words[at], *words[:at], *words[at + 1 :]]
    return list(words)


def _choose_format(context: typer.Context, value: str | None) -> None:
    if value is None or context.resilient_parsing:
        return
    if value not in FORMATS:
        fail(f"--output: {quoted(value)} is not a format; allowed: {', '.join(FORMATS)}", 2)
    context.default_map = {"as_json": True}
    token = output_format.set(value)
    context.call_on_close(partial(output_format.reset, token))


def _output_option() -> Any:
    """Build the -o option from a dummy command, because typer derives options only from signatures."""
    holder = typer.Typer(add_completion=False)

    @holder.command()
    def _(
        output: Annotated[
            str | None,
            typer.Option(
                "--output",
                "-o",
                metavar="|".join(FORMATS),
                help="Print machine-readable output.",
                callback=_choose_format,
                is_eager=True,
                expose_value=False,
            ),
        ] = None,
    ) -> None: ...

    return typer.main.get_command(holder).params[0]


def _ignored(option: Any) -> Any:
    option = copy.copy(option)
    option.hidden = True
    option.expose_value = False
    return option


class _Candidate(NamedTuple):
    """A shell completion candidate, with the attributes that typer reads."""

    value: str
    help: None = None


def _candidates(completer: Completer, context: typer.Context, typed: str) -> list[_Candidate]:
    return [
        _Candidate(candidate)
        for candidate in sorted({*completer(context.params)})
        if candidate.startswith(typed)
    ]


class Definition(NamedTuple):
    """A command's function, and the end of its help page."""

    function: Callable[..., None]
    epilog: str | None


class Deferred(TyperCommand):
    """Stands for a command in the list of commands. Its callback imports the command, and returns its `Definition`."""

    def load(self) -> Any:
        """Import and build the command."""
        assert self.callback is not None
        definition: Definition = self.callback()
        holder = typer.Typer(add_completion=False, rich_markup_mode=None)
        holder.command(
            self.name,
            short_help=self.short_help,
            rich_help_panel=self.rich_help_panel,
            hidden=self.hidden,
            epilog=definition.epilog,
        )(definition.function)
        return typer.main.get_command(holder)

    @override
    def make_context(self, info_name: str | None, args: list[str], parent: Any = None, **extra: Any) -> Any:
        return parent.command.loaded(self.name).make_context(info_name, args, parent, **extra)


class Group(TyperGroup):
    """The root of a command line. Every command with the parameter `as_json` gets -o.

    Some types are Any, because typer has moved their classes between its versions.
    """

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self.context_settings = {"help_option_names": ["-h", "--help"]}
        self._output = _output_option()
        self._ignored = [_ignored(each) for each in self.params if each.opts[0] in _GLOBAL_FLAGS]
        self.params.insert(0, self._output)
        for command in (self, *self.commands.values()):
            self._add_conventions(command)

    def loaded(self, name: str) -> Any:
        """Return a command with its parameters, which a `Deferred` one lacks."""
        command = self.commands[name]
        return self._add_conventions(command.load()) if isinstance(command, Deferred) else command

    def _add_conventions(self, command: Any) -> Any:
        if command.name in _WITHOUT_CLUSTER:
            command.params += self._ignored
        names = [parameter.name for parameter in command.params]
        if "as_json" in names:
            command.params.insert(names.index("as_json"), self._output)
        completers = {"output": lambda _: FORMATS, **self.completers()}
        for parameter in command.params:
            # Completers are keyed by an option's flag without dashes, or by an argument's name.
            if completer := completers.get(parameter.opts[0].lstrip("-")):
                # typer has already built the parameters, so install the completer by patching each instance.
                parameter.shell_complete = partial(_candidates, completer)
        return command

    def completers(self) -> Mapping[str, Completer]:
        """Return the shell completers, keyed by long flag without dashes or by argument name."""
        return {}

    @override
    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        return super().parse_args(ctx, command_first(args))

    @override
    def format_commands(self, ctx: Any, formatter: Any) -> None:
        listed = {name: subcommand for name, subcommand in self.commands.items() if not subcommand.hidden}
        width = max(map(len, listed))
        sections: dict[str, list[tuple[str, str]]] = {}
        for name, command in listed.items():
            title = getattr(command, "rich_help_panel", None) or "Commands"
            sections.setdefault(title, []).append((name.ljust(width), command.get_short_help_str(200)))
        for title, rows in sections.items():
            with formatter.section(title):
                formatter.write_dl(rows)
