"""The command `vipring ui`."""

import contextlib
from typing import Annotated, Final

import typer
lazy import anyio

from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate
from vipring.terminal import Context, From, Kubeconfig, Namespace, examples, fail
lazy from cluster.api.client import system_reason
lazy from vipring.kube.bundlefile import BundleError, evaluating
lazy from vipring.ui import run, server

EXAMPLES: Final = examples(
    "vipring ui --open",
    "vipring ui --context staging --port 8080",
    "vipring ui --from bundle.json.gz",
    "ssh -tL 7480:127.0.0.1:7480 bastion vipring ui",
)


def ui(
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    port: Annotated[
        int | None,
        typer.Option(
            "--port",
            min=0,
            max=65535,
            metavar="N",
            help="The port to listen on (default: 7480, or any free port if that is busy).",
        ),
    ] = None,
    bundle: From = None,
    browse: Annotated[bool, typer.Option("--open", help="Open the page in a browser.")] = False,
) -> None:
    """Serve a live, read-only web page, and print its URL.

    The page shows findings, addresses, the timeline, the ring and BGP sessions.

    The server listens on 127.0.0.1 until Ctrl-C. It queries the cluster only while a browser tab shows the page.
    """
    try:
        listener = server.listen(port)
    except OSError as error:
        why = system_reason(error)
        fail(f"--port {port or server.PORT}: {why}; choose another port, or 0 for any free one", 2)
    with listener, contextlib.suppress(KeyboardInterrupt):
        try:
            if bundle is not None:
                with evaluating(bundle):
                    anyio.run(run.recorded, bundle, listener, browse)
            else:
                where = locate(Where(kubeconfig=kubeconfig, context=context), namespace)
                anyio.run(run.live, where, listener, browse)
        except (SourceError, BundleError) as error:
            fail(str(error), 2)
