"""Options, output helpers and error handling that the user-facing commands share."""

import math
import os
import signal
import sys
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from io import TextIOWrapper
from pathlib import Path
from typing import Annotated, Any, Final, NoReturn, Protocol

import msgspec
import typer
from rich.console import Console
from rich.text import Text
lazy import yaml

from cluster.text import quoted
from cluster.text import shown as printable
from vipring.tables import conclude
from vipring.times import DURATIONS_ALLOWED, duration
lazy from cluster.yamlfiles import FileDumper

console = Console(markup=False, emoji=False)

FORMATS: Final = ("json", "yaml")
output_format: Final = ContextVar("output_format", default="json")
"""The value of -o while a command runs."""

Kubeconfig = Annotated[
    str | None,
    typer.Option(
        "--kubeconfig",
        metavar="FILE",
        help="The kubeconfig file (default: $KUBECONFIG, else ~/.kube/config).",
    ),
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
        help="The speakers' namespace (default: auto-detected, preferring metallb-system).",
    ),
]
EitherNamespace = Annotated[
    str | None,
    typer.Option(
        "--namespace",
        "-n",
        metavar="NAME",
        help="The Service's namespace. If speakers run in it, it is taken as their namespace.",
    ),
]
Json = Annotated[bool, typer.Option("--json", help="The same as -o json.")]
From = Annotated[
    Path | None,
    typer.Option(
        "--from",
        metavar="FILE",
        help="Read a file saved by `doctor --bundle` instead of a cluster. Use - for standard input,"
        " or example for a recorded power cut.",
    ),
]
Url = Annotated[
    str | None, typer.Option("--url", metavar="URL", help="Query this speaker, e.g. http://10.0.0.11:7472.")
]
NodeName = Annotated[
    str | None, typer.Option("--node", metavar="NODE", help="Query the speaker on this node (default: any).")
]


class Document(Protocol):
    """What a command prints with --json."""

    errors: list[str]
    remarks: list[str]


def escape_output() -> None:
    """Make stdout and stderr escape characters that they cannot encode, instead of raising an exception.

    On Windows, files and pipes get UTF-8 and LF, as from kubectl. Python's default there, CRLF,
    would spoil JSON, manifests and shell scripts.
    """
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            if sys.platform == "win32" and not stream.isatty():
                stream.reconfigure(
                    encoding=None if os.environ.get("PYTHONIOENCODING") else "utf-8", newline="\n"
                )
            stream.reconfigure(errors="backslashreplace")


def examples(*commands: str) -> str:
    """The end of a help page, each example on a line of its own."""
    return "\b\nExamples:\n" + "\n".join(f"  {command}" for command in commands)


def duration_option(flag: str, text: str, *, least: float = 0) -> Any:
    """An option whose value is seconds, written as a duration or as a plain number. `text` is its help."""

    def parse(value: object) -> float:
        try:
            seconds: float | None = float(str(value))
        except ValueError:
            seconds = duration(str(value))
        if seconds is None or math.isnan(seconds):
            fail(
                f"{flag}: {quoted(str(value))} is not a duration; allowed: seconds, or {DURATIONS_ALLOWED}", 2
            )
        if seconds < least:
            fail(f"{flag}: {quoted(str(value))} is too short; allowed: at least {least:g}s", 2)
        return seconds

    return typer.Option(flag, metavar="DURATION", parser=parse, help=f"{text} A plain number is seconds.")


def print_json(document: object, *, in_stream: bool = False) -> None:
    """Print a document as JSON, or as YAML after -o yaml.

    With `in_stream`, JSON is a single line and YAML begins with `---`, so that more documents can follow.
    """
    data = msgspec.json.encode(document)
    if output_format.get() == "yaml":
        tree = msgspec.json.decode(data)
        sys.stdout.write(yaml.dump(tree, Dumper=FileDumper, sort_keys=False, explicit_start=in_stream))
    else:
        sys.stdout.write((data if in_stream else msgspec.json.format(data, indent=2)).decode() + "\n")


def report(
    document: Document, show: Callable[[], None], *, as_json: bool, shown: Container[str] = ()
) -> None:
    """Print a command's result, and exit with status 1 if the document has errors.

    Without `as_json`, this calls `show` and then prints the document's warnings and errors. Errors in `shown` are
    skipped, because the output of `show` already covers them.
    """
    if as_json:
        print_json(document)
    else:
        show()
        conclude(console, document.remarks, [error for error in document.errors if error not in shown])
    if document.errors:
        raise typer.Exit(1)


@contextmanager
def all_or_nothing() -> Iterator[None]:
    """Hold back what the console prints, and drop it if the block raises."""
    with console.capture() as held:
        yield
    sys.stdout.write(held.get())


@contextmanager
def progress_line() -> Iterator[Callable[[str], None]]:
    """Show the current step on standard error, if that is a terminal. The line is erased at the end."""
    errors = Console(stderr=True)
    if not errors.is_terminal:
        yield lambda _: None
        return
    line = errors.status("")

    def show(text: str) -> None:
        line.update(Text(printable(text)))
        # The line appears only with the first step, because it would erase the prompt of a login plugin.
        line.start()

    try:
        yield show
    finally:
        line.stop()


def tell(text: str) -> None:
    """Print a message on standard error, prefixed with the program's name."""
    typer.echo(f"vipring: {text}", err=True)


def fail(text: str, status: int = 1) -> NoReturn:
    """End the command with a line that says why."""
    tell(text)
    raise typer.Exit(status)


def needs_linux(command: str, way_out: str) -> NoReturn:
    """End a command that cannot run on this operating system."""
    fail(f"`vipring {command}` needs Linux; {way_out}")


def service_key(text: str) -> str:
    """Normalise a Service argument to NAMESPACE/NAME. Exit with status 2 if it is malformed."""
    key = text if "/" in text else f"default/{text}"
    if key.count("/") != 1 or not all(key.split("/")):
        fail(f"{text!r} is not a Service; allowed: NAME or NAMESPACE/NAME, or svc/NAME", 2)
    return key


def end_as_interrupted() -> None:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that cleanup code runs. Under `nohup`, SIGHUP stays ignored.

    Both are converted to SIGINT. Its handler is restored too, because a script's background jobs start with SIGINT
    ignored. Windows has no SIGHUP, and Ctrl-Break takes its place.
    """
    if sys.platform == "win32":
        hangup = signal.SIGBREAK
    else:
        hangup = signal.SIGHUP
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGTERM, hangup):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, _interrupt)


def _interrupt(number: int, _frame: object) -> None:
    """Convert a signal to SIGINT, and ignore its repetitions.

    A closing terminal sends SIGHUP more than once, and a second interrupt would abort the cleanup.
    """
    signal.signal(number, signal.SIG_IGN)
    # On Windows, os.kill would end the process without any cleanup.
    signal.raise_signal(signal.SIGINT)
