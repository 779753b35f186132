"""The options of `vipring timeline`. The rest is imported only when the command runs."""

from typing import Annotated, Final

import typer

from cluster.text import quoted
from vipring.history.select import Window
from vipring.kube.client import Where
from vipring.terminal import Context, EitherNamespace, From, Json, Kubeconfig, examples, fail
from vipring.times import DURATIONS_ALLOWED, LOCAL_MOMENTS_ALLOWED, duration, local_moment
lazy from vipring.timeline.run import run

EXAMPLES: Final = examples(
    "vipring timeline",
    "vipring timeline shop/web --since 2d",
    "vipring timeline --since-time 2026-11-22T03:00 --until 2026-11-22T03:30",
    "vipring timeline 192.168.1.240 --json",
    "vipring timeline node-3 --from bundle.json.gz",
)
MAX_SINCE_S: Final = 365 * 24 * 3600


def timeline(
    name: Annotated[
        str | None,
        typer.Argument(
            metavar="[SERVICE|ADDRESS|NODE]", help="A Service is NAME, svc/NAME or NAMESPACE/NAME."
        ),
    ] = None,
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="DURATION",
            help="How far to look back, such as 90s, 10m or 2d (default: one hour before --until).",
        ),
    ] = None,
    bundle: From = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: EitherNamespace = None,
    as_json: Json = False,
    since_time: Annotated[
        str | None,
        typer.Option(
            "--since-time",
            metavar="TIME",
            help="Start at this date or time. The default time zone is the local one.",
        ),
    ] = None,
    until: Annotated[
        str | None,
        typer.Option(
            "--until", metavar="TIME|DURATION", help="End at this time, or this long ago (default: now)."
        ),
    ] = None,
    everything: Annotated[
        bool,
        typer.Option(
            "--all",
            help="Show every event (default: with over 64 speakers, combine routine events such as restarts).",
        ),
    ] = False,
) -> None:
    """Show when addresses moved, why, and how long they had no owner.

    Changes of ring membership and BGP sessions are included.

    Speakers keep their journals in memory, and record each other's announcements. The output lists any periods without
    data.

    Exit 1 when no speaker has a journal or the name is unknown, and 2 for an invalid argument.
    """
    if since is not None and since_time is not None:
        fail("--since and --since-time exclude each other", 2)
    window = Window()
    if since is not None:
        if not (seconds := duration(since)) or seconds > MAX_SINCE_S:
            fail(
                f"--since: {quoted(since)} is not a duration; "
                f"allowed: {DURATIONS_ALLOWED}, up to 8760h; --since-time takes a time",
                2,
            )
        window = window._replace(start_ago_s=seconds)
    if since_time is not None:
        if (start := local_moment(since_time)) is None:
            fail(f"--since-time: {quoted(since_time)} is not a time; allowed: {LOCAL_MOMENTS_ALLOWED}", 2)
        window = window._replace(start=start)
    if until is not None:
        end = local_moment(until)
        ago_s = duration(until)
        if end is None and (ago_s is None or ago_s > MAX_SINCE_S):
            fail(
                f"--until: {quoted(until)} is not a time; allowed: {LOCAL_MOMENTS_ALLOWED}, or a duration up to 365d",
                2,
            )
        window = window._replace(end=end, end_ago_s=ago_s or 0.0)
    run(
        name,
        window,
        bundle or Where(kubeconfig=kubeconfig, context=context),
        namespace,
        as_json=as_json,
        everything=everything,
    )
