"""The options of `vipring doctor`. The rest is imported only when the command runs."""

from pathlib import Path
from typing import Annotated, Final

import typer

from vipring.kube.client import Where
from vipring.terminal import Context, From, Json, Kubeconfig, Namespace, examples, fail
lazy from cluster.address import parsed
lazy from vipring.doctor import run

EXAMPLES: Final = examples(
    "vipring doctor",
    "vipring doctor --connect",
    "vipring doctor --pre --context staging",
    "vipring doctor --api-address 192.168.1.10",
    "vipring doctor --bundle report.json.gz",
    "vipring doctor --from report.json.gz --json",
)


def doctor(
    pre: Annotated[bool, typer.Option("--pre", help="Check a cluster before vipring is installed.")] = False,
    connect: Annotated[
        bool,
        typer.Option(
            "--connect",
            help=(
                "Open a connection from here to the first TCP port of each Service, "
                "and to its NodePort if that fails."
            ),
        ),
    ] = False,
    bundle: Annotated[
        Path | None,
        typer.Option("--bundle", metavar="FILE", help="Also save state, journals and logs, without secrets."),
    ] = None,
    saved: From = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    as_json: Json = False,
    api_address: Annotated[
        str | None,
        typer.Option(
            "--api-address",
            metavar="IP",
            help="Also check whether the API servers can safely get this address, before you set apiServer.address.",
        ),
    ] = None,
) -> None:
    """Show the cause, the node and a remedy for each problem.

    This runs the checks of `status` and some slower ones. It changes nothing.

    Exit 0 if the load balancer is healthy, 1 if clients are affected or at risk, and 2 if its health is unknown. It is
    unknown if you lack a permission for a check that can find a fault. The finding NotChecked names that permission.
    """
    if saved is not None and (pre or connect or bundle):
        fail("--from reads no cluster, so it excludes --pre, --connect and --bundle", 2)
    if api_address is not None and saved is not None:
        fail("--from reads no cluster, so it excludes --api-address", 2)
    if api_address is not None and parsed(api_address) is None:
        fail("--api-address takes one IPv4 or IPv6 address, without a port", 2)
    if pre and connect:
        fail("--pre and --connect exclude each other", 2)
    where = Where(kubeconfig=kubeconfig, context=context)
    if saved is not None:
        raise typer.Exit(run.from_bundle(saved, where, as_json=as_json))
    wanted = run.Wanted(pre=pre, connect=connect, bundle=bundle, api_address=api_address or "")
    raise typer.Exit(run.from_cluster(where, namespace, wanted, as_json=as_json))
