"""The options of `vipring status`. The rest is imported only when the command runs."""

from __future__ import annotations

from typing import Annotated, Final

import typer

from vipring.group import Group
from vipring.kube.client import Where
from vipring.terminal import (
    Context,
    Json,
    Kubeconfig,
    Namespace,
    duration_option,
    escape_output,
    examples,
    fail,
)

EXAMPLES: Final = examples(
    "vipring status",
    "vipring status --wait --timeout 2m",
    "vipring status --watch",
    "vipring status -o json | jq -r '.findings[].id'",
    "vipring status --url http://10.0.0.11:7472",
)


app = typer.Typer(cls=Group, add_completion=False, rich_markup_mode=None, pretty_exceptions_enable=False)
"""A typer app with only `status`, which starts faster because it does not import the other commands."""
app.callback()(escape_output)


@app.command(epilog=EXAMPLES)
def status(
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait until everything has started and is healthy.")
    ] = False,
    timeout: Annotated[float, duration_option("--timeout", "How long --wait waits, such as 2m.")] = 300,
    watch: Annotated[
        bool,
        typer.Option(
            "--watch", "-w", help="Show each change until Ctrl-C. With --json, print one line per change."
        ),
    ] = False,
    everything: Annotated[
        bool,
        typer.Option(
            "--all",
            help="Show all rows (default: ten per table; with over 64 speakers, most healthy rows are only counted).",
        ),
    ] = False,
    url: Annotated[
        str | None,
        typer.Option(
            "--url", metavar="URL", help="Query only this speaker, for example when the API server is down."
        ),
    ] = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    as_json: Json = False,
) -> None:
    """Show whether the load balancer is healthy, with the cause and remedy of each problem.

    Then list speakers, pools, peers and addresses.

    Exit 0 if it is healthy, 1 if clients are affected or at risk, and 2 if its health is unknown. If --wait times out,
    the exit status is at least 1. `vipring doctor` adds slower checks.
    """
    from vipring.status import follow

    if wait and watch:
        fail("--wait and --watch exclude each other", 2)
    where = Where(url=url, kubeconfig=kubeconfig, context=context)
    if watch:
        follow.watch(where, namespace, as_json=as_json, everything=everything)
    else:
        raise typer.Exit(
            follow.once(where, namespace, timeout if wait else None, as_json=as_json, everything=everything)
        )
