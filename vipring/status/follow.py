"""Runs `vipring status`: once, until the cluster is healthy (--wait), or until Ctrl-C (--watch)."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable
from typing import Final

import anyio
import anyio.to_thread
from msgspec.structs import replace

from cluster.text import shown
from vipring.health.catalog import CATALOG
from vipring.health.collecting.collect import collector, failed, one_speaker
from vipring.health.overview import EXIT_STATUS, Overview, overview
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate
from vipring.status.render import show
from vipring.tables import footnote
from vipring.terminal import console, print_json, progress_line, tell

AGAIN_S: Final = 1.0
"""The pause between two polls of the cluster with --wait or --watch."""


def once(
    where: Where, namespace: str | None, wait_s: float | None, *, as_json: bool, everything: bool
) -> int:
    """Print the status once, and return the exit status.

    With `wait_s`, first wait up to that long until all components have started and are healthy. `everything` is --all.
    """
    deadline = time.monotonic() + (wait_s or 0.0)
    printed = ""
    exit_status = 2

    def take(located: Where, known: Overview) -> bool:
        nonlocal printed, exit_status
        open_yet = wait_s is not None and not (known.verdict == "well" and known.settled)
        if open_yet and time.monotonic() < deadline:
            first = next(
                finding
                for finding in known.findings
                if finding.severity != "note" or CATALOG[finding.id].passing
            )
            line = shown(f"waiting: {first.id}: {first.object}: {first.cause}", 500)
            if line != printed:
                tell(line)
                printed = line
            return False
        if as_json:
            print_json(known)
        else:
            show(console, known, located.advice, everything=everything)
        if open_yet:
            tell(f"gave up waiting after {wait_s:g} s")
        exit_status = max(EXIT_STATUS[known.verdict], int(open_yet))
        return True

    anyio.run(_follow, where, namespace, take)
    return exit_status


def watch(where: Where, namespace: str | None, *, as_json: bool, everything: bool) -> None:
    """Redraw the status until Ctrl-C. For a pipe or JSON, print it only when more than timing fields has changed."""
    last: Overview | None = None

    def take(located: Where, known: Overview) -> bool:
        nonlocal last
        timeless = replace(
            known, taken="", speakers=tuple(replace(speaker, rtt_ms=None) for speaker in known.speakers)
        )
        if console.is_terminal and not as_json:
            with console:
                console.clear()
                show(console, known, located.advice, everything=everything)
        elif timeless != last and as_json:
            print_json(known, in_stream=True)
        elif timeless != last:
            footnote(console, f"--- {known.taken}")
            show(console, known, located.advice, everything=everything)
        last = timeless
        sys.stdout.flush()
        return False

    with contextlib.suppress(KeyboardInterrupt):
        anyio.run(_follow, where, namespace, take)


async def _follow(where: Where, namespace: str | None, take: Callable[[Where, Overview], bool]) -> None:
    """Poll the cluster and pass each overview to `take`, until it returns True.

    The search for the speakers' namespace is repeated while no speakers are found.
    """
    while True:
        try:
            located = await anyio.to_thread.run_sync(lambda: locate(where, namespace, assume=tell))
            if located.url:
                if take(located, overview(one_speaker(located))):
                    return
            else:
                async with collector(located) as opened:
                    with progress_line() as progress:
                        snapshot = await opened.snapshot(progress)
                    while not take(located, overview(snapshot)):
                        if not snapshot.speakers:
                            break
                        await anyio.sleep(AGAIN_S)
                        snapshot = await opened.snapshot()
                    else:
                        return
        except SourceError as error:
            if take(where, overview(failed(str(error)))):
                return
        await anyio.sleep(AGAIN_S)
