"""The command `vipring ui`."""

from __future__ import annotations

import contextlib
import os
import socket
from typing import Annotated, Final

import typer

from vipring.query.client import SourceError, Where
from vipring.query.installation import locate
from vipring.terminal import Context, Kubeconfig, Namespace, examples, fail, tell

EXAMPLES: Final = examples(
    "vipring ui --open",
    "vipring ui --context staging --port 8080",
    "ssh -tL 7480:127.0.0.1:7480 bastion vipring ui",
)


def ui(
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    namespace: Namespace = None,
    port: Annotated[
        int | None,
        typer.Option(
            "--port", min=0, max=65535, metavar="N", help="Default: 7480, or any free port if that is busy."
        ),
    ] = None,
    browse: Annotated[bool, typer.Option("--open", help="Open the page in a browser.")] = False,
) -> None:
    """Serve a live, read-only page of findings, addresses, timeline, ring and BGP sessions, and print its address.

    It listens on 127.0.0.1 until Ctrl-C, and asks the cluster only while a tab shows the page.
    """
    import anyio

    from vipring.ui import server

    try:
        listener = server.listen(port)
    except OSError as error:
        why = os.strerror(error.errno or 0)
        fail(f"--port {port or server.PORT}: {why}; choose another port, or 0 for any free one", 2)
    with listener, contextlib.suppress(KeyboardInterrupt):
        try:
            where = locate(Where(kubeconfig=kubeconfig, context=context), namespace)
            anyio.run(_live, where, listener, browse)
        except SourceError as error:
            fail(str(error), 2)


async def _live(where: Where, listener: socket.socket, browse: bool) -> None:
    import anyio

    from cluster.errors import ClusterError
    from vipring.ui import pollers, server
    from vipring.ui.board import About, Board

    try:
        async with where.client() as client:
            board = Board(About(source=where.context or client.shown, namespace=where.namespace))
    except ClusterError as error:
        raise SourceError(str(error)) from None
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(pollers.Pollers(board, where).run)
        _announce(listener, browse)
        await server.server(board).serve([listener])
        tasks.cancel_scope.cancel()


def _announce(listener: socket.socket, browse: bool) -> None:
    """Print the page's address, alone on standard output."""
    import threading
    import webbrowser

    url = "http://{}:{}/".format(*listener.getsockname())
    typer.echo(url)
    tell("the page is served until Ctrl-C")

    def show() -> None:
        if not webbrowser.open(url):
            tell("no browser was found: open the address yourself")

    if browse:
        # Some browsers return only when they end.
        threading.Thread(target=show, daemon=True).start()
