"""The options of `vipring timeline`. The rest is imported only when the command runs."""

from __future__ import annotations

from typing import Annotated, Final

import typer

from speaker.durations import go_duration
from vipring.kube.client import Where
from vipring.terminal import Context, From, Json, Kubeconfig, Namespace, examples, fail

EXAMPLES: Final = examples(
    "vipring timeline",
    "vipring timeline shop/web --since 24h",
    "vipring timeline 192.168.1.240 --json",
    "vipring timeline node-3 --from bundle.json.gz",
)
MAX_SINCE_S: Final = 365 * 24 * 3600


def timeline(
    name: Annotated[
        str | None,
        typer.Argument(metavar="[SERVICE|ADDRESS|NODE]", help="A Service is NAME or NAMESPACE/NAME."),
    ] = None,
    since: Annotated[
        str, typer.Option("--since", metavar="DURATION", help="How far to look back, e.g. 90s, 10m or 24h.")
    ] = "1h",
    bundle: From = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    as_json: Json = False,
) -> None:
    """Show when addresses moved, why, and how long they had no owner, with the events of members and BGP sessions.

    Speakers keep their journals in memory, and witness each other. The output names the periods that none of them saw.

    Exit 1 when no speaker has a journal or the name is unknown, and 2 for a bad argument.
    """
    seconds = go_duration(since)
    if not seconds or seconds > MAX_SINCE_S:
        fail(
            f"--since: {since!r} is no duration; allowed: a number with s, m or h, such as 1h30m, up to 8760h",
            2,
        )
    from vipring.timeline.run import run

    run(name, seconds, bundle or Where(kubeconfig=kubeconfig, context=context), namespace, as_json=as_json)
