"""The options of `vipring status`. The rest is imported only when the command runs."""

from typing import Annotated, Final

import typer

from vipring.kube.client import Where
from vipring.terminal import (
    Context,
    From,
    Json,
    Kubeconfig,
    Namespace,
    duration_option,
    examples,
    fail,
)
lazy from vipring.status import follow, goals

EXAMPLES: Final = examples(
    "vipring status",
    "vipring status --wait --timeout 2m",
    "vipring status --wait-drained n1 --timeout 10m",
    "vipring status --watch",
    "vipring status -o json | jq -r '.findings[].id'",
    "vipring status --url http://10.0.0.11:7472",
    "vipring status --from report.json.gz",
)


def status(
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait until everything has started and is healthy.")
    ] = False,
    wait_drained: Annotated[
        str | None,
        typer.Option(
            "--wait-drained",
            metavar="NODE",
            help="Wait until this node in maintenance announces no address, and carries no connection.",
        ),
    ] = None,
    wait_rotated: Annotated[
        bool,
        typer.Option(
            "--wait-rotated",
            help="Wait until every speaker has read the secret that is now in the memberlist Secret.",
        ),
    ] = False,
    timeout: Annotated[float, duration_option("--timeout", "How long to wait at most, such as 2m.")] = 300,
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
    saved: From = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    as_json: Json = False,
) -> None:
    """Show whether the load balancer is healthy, with the cause and remedy of each problem.

    Then list speakers, pools, peers and addresses.

    Exit 0 if it is healthy, 1 if clients are affected or at risk, and 2 if its health is unknown. A wait exits with 0
    once it is over, and with at least 1 if it times out. If clients fail although all is well here, run
    `vipring doctor`.
    """
    of_cluster = {
        "--wait-drained": wait_drained is not None,
        "--wait-rotated": wait_rotated,
        "--from": saved is not None,
    }
    modes = [name for name, given in {"--wait": wait, "--watch": watch, **of_cluster}.items() if given]
    if len(modes) > 1:
        fail(f"{modes[0]} and {modes[1]} exclude each other", 2)
    if url is not None and any(of_cluster.values()):
        fail(f"{modes[0]} and --url exclude each other", 2)
    where = Where(url=url, kubeconfig=kubeconfig, context=context)
    if watch:
        follow.watch(where, namespace, as_json=as_json, everything=everything)
        return
    if saved is not None:
        raise typer.Exit(follow.from_bundle(saved, where, as_json=as_json, everything=everything))
    if wait_drained is not None:
        goal = goals.drained(wait_drained.removeprefix("node/"))
    elif wait_rotated:
        goal = follow.rotation(where, namespace)
    elif wait:
        goal = goals.healthy()
    else:
        raise typer.Exit(follow.once(where, namespace, as_json=as_json, everything=everything))
    raise typer.Exit(follow.until(goal, where, namespace, timeout, as_json=as_json, everything=everything))
