"""What the commands of people share: options, and the ways to tell and to fail."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Container
from io import TextIOWrapper
from pathlib import Path
from typing import Annotated, NoReturn, Protocol

import msgspec
import typer
from rich.console import Console

from vipring.tables import conclude

console = Console(markup=False, emoji=False)

Kubeconfig = Annotated[
    str | None,
    typer.Option("--kubeconfig", metavar="FILE", help="Default: $KUBECONFIG, else ~/.kube/config."),
]
Context = Annotated[
    str | None,
    typer.Option("--context", metavar="NAME", help="The kubeconfig's context (default: the current one)."),
]
Namespace = Annotated[
    str | None,
    typer.Option(
        "--namespace",
        "-n",
        metavar="NAME",
        help="Default: metallb-system if speakers run there, else wherever they run.",
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON for scripts.")]
From = Annotated[
    Path | None,
    typer.Option("--from", metavar="FILE", help="Read a file of `doctor --bundle` instead of a cluster."),
]
Url = Annotated[
    str | None, typer.Option("--url", metavar="URL", help="Ask this speaker, e.g. http://10.0.0.11:7472.")
]
NodeName = Annotated[str | None, typer.Option("--node", help="Ask the speaker of this node (default: any).")]


class Document(Protocol):
    """What a command prints with --json."""

    errors: list[str]
    remarks: list[str]


def escape_output() -> None:
    """Let a terminal without UTF-8 show a name's escapes rather than a traceback."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def examples(*commands: str) -> str:
    """The end of a help page, each example on a line of its own."""
    return "\b\nExamples:\n" + "\n".join(f"  {command}" for command in commands)


def print_json(document: object) -> None:
    """A document for scripts."""
    sys.stdout.write(msgspec.json.format(msgspec.json.encode(document), indent=2).decode() + "\n")


def report(
    document: Document, show: Callable[[], None], *, as_json: bool, shown: Container[str] = ()
) -> None:
    """Print the document, or what `show` makes of it with its remarks and errors. The exit status is 1 if it has errors.

    `shown` are errors that `show` makes plain by itself.
    """
    if as_json:
        print_json(document)
    else:
        show()
        conclude(console, document.remarks, [each for each in document.errors if each not in shown])
    if document.errors:
        raise typer.Exit(1)


def tell(text: str) -> None:
    """A line beside the output."""
    typer.echo(f"vipring: {text}", err=True)


def fail(text: str, status: int = 1) -> NoReturn:
    """End the command with a line that says why."""
    tell(text)
    raise typer.Exit(status)


def service_key(text: str) -> str:
    """NAMESPACE/NAME from what the user wrote; ends the command where it is no Service."""
    key = text if "/" in text else f"default/{text}"
    if key.count("/") != 1 or not all(key.split("/")):
        fail(f"{text!r} is not a Service; allowed: NAME or NAMESPACE/NAME", 2)
    return key


def end_as_interrupted() -> None:
    """Clean up however the command is ended, also when its terminal goes away (but for `nohup`).

    A shell starts what a script runs in the background with SIGINT ignored. All ends go by that signal here, so it counts again.
    """
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, _interrupt)


def _interrupt(number: int, _frame: object) -> None:
    """End as Ctrl-C does. A terminal that goes away says so more than once, and a second interrupt would end the tidying."""
    signal.signal(number, signal.SIG_IGN)
    os.kill(os.getpid(), signal.SIGINT)
