"""The options of `vipring forecast`. The rest is imported only when the command runs."""

from typing import Annotated, Final

import typer

from vipring.kube.client import Where
from vipring.terminal import Context, From, Json, Kubeconfig, Namespace, duration_option, examples
lazy from vipring.forecast import run

EXAMPLES: Final = examples(
    "vipring forecast",
    "vipring forecast --node n2",
    "vipring forecast --max-outage 10s",
    "vipring forecast --from report.json.gz --json",
)


def forecast(
    node: Annotated[
        str | None,
        typer.Option("--node", metavar="NODE", help="The node that dies (default: each in turn)."),
    ] = None,
    max_outage: Annotated[
        float | None, duration_option("--max-outage", "Exit 1 if an outage can last longer.")
    ] = None,
    everything: Annotated[
        bool, typer.Option("--all", help="Also list each site and Service, and all steps.")
    ] = False,
    saved: From = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    as_json: Json = False,
) -> None:
    """Show how many sites and LoadBalancers each node's death would take down, why, and what helps.

    It changes nothing. In a cluster that runs MetalLB, it also shows what vipring would gain.

    Exit 2 if no forecast can be made. With --max-outage, exit 1 if an outage can last longer, or else 2 if one is
    unknown, as after a missing permission. A route that cannot be followed only gets a warning.
    """
    if saved is not None:
        found = run.from_bundle(saved, node)
    else:
        found = run.from_cluster(Where(kubeconfig=kubeconfig, context=context), namespace, node)
    run.conclude(found, max_outage, everything=everything, as_json=as_json)
