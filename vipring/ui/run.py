"""Serves the page, of a cluster or of a bundle, until a signal ends the process."""

import math
import os
import socket
import threading
import webbrowser
from pathlib import Path

import anyio
import typer
import yaml

from cluster.api.files import read_bytes
from cluster.api.kubeconfig import kubeconfig_paths
from cluster.errors import ClusterError
from cluster.yamlfiles import first_document
from vipring.health import bundle
from vipring.health.overview import overview
from vipring.history.merge import merge
from vipring.kube.client import SourceError, Where
from vipring.terminal import tell
from vipring.ui.access import Access
from vipring.ui.board import ENTRANCES, OVERVIEW, TIMELINE, About, Board
from vipring.ui.documents import HISTORY_S, entrances, existing, history
from vipring.ui.inspector import Inspector
from vipring.ui.pollers import Pollers
from vipring.ui.server import address, server


async def live(where: Where, listener: socket.socket, browse: bool) -> None:
    """Serve the web page for a live cluster. Raises SourceError for unusable credentials."""
    try:
        async with where.client() as client:
            board = Board(About(source=context_name(where) or client.shown, namespace=where.namespace))
    except ClusterError as error:
        raise SourceError(str(error)) from None
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(Pollers(board, where).run)
        await _serve(board, listener, browse)
        tasks.cancel_scope.cancel()


def context_name(where: Where) -> str:
    """Return the name of the kubeconfig context in use, or "".

    A kubeconfig that is a pipe is skipped, because it can be read only once, and the API client needs it.
    """
    if where.context:
        return where.context
    for path in filter(Path.is_file, kubeconfig_paths(where.kubeconfig, os.environ)):
        try:
            document = first_document(read_bytes(path))
        except OSError, yaml.YAMLError, RecursionError:
            continue
        if isinstance(document, dict) and (name := document.get("current-context")):
            return str(name)
    return ""


async def recorded(path: Path, listener: socket.socket, browse: bool) -> None:
    """Serve the web page for a saved support bundle. Raises BundleError."""
    saved = bundle.read(path)
    board = Board(About(source=path.name, namespace=saved.snapshot.namespace, live=False))
    board.inspector = Inspector(saved.snapshot, overview(saved.snapshot))
    board.post(OVERVIEW, board.inspector.overview, good_for_s=math.inf)
    board.post(ENTRANCES, entrances(saved.snapshot), good_for_s=math.inf)
    board.timeline = merge(saved.journals, saved.journals.wall - HISTORY_S)
    board.post(TIMELINE, history(board.timeline, existing(saved.snapshot)), good_for_s=math.inf)
    await _serve(board, listener, browse)


async def _serve(board: Board, listener: socket.socket, browse: bool) -> None:
    access = Access()
    tell("the page is served until Ctrl-C")
    typer.echo(address(listener, access.key))
    if browse:
        # Use a thread, because with some browsers webbrowser.open blocks until the browser exits.
        threading.Thread(target=_open, args=[address(listener, access.ticket)], daemon=True).start()
    await server(board, access).serve([listener])


def _open(url: str) -> None:
    if not webbrowser.open(url):
        tell("no browser was found: open the address yourself")
