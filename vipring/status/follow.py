"""Runs `vipring status`: once, from a bundle, until a goal is reached, or until Ctrl-C (--watch)."""

import contextlib
import sys
import time
from collections.abc import Callable
from dataclasses import replace as replace_fields
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread
from msgspec.structs import replace

from cluster.text import shown
from vipring.health import bundle
from vipring.health.collecting.collect import collector, failed, one_speaker
from vipring.health.overview import EXIT_STATUS, Overview, overview
from vipring.health.snapshot import Snapshot
from vipring.kube import bundlefile
from vipring.kube.client import SourceError, Where
from vipring.kube.installation import locate
from vipring.status.goals import Goal, UnreachableGoalError, rotated
from vipring.status.render import show
from vipring.status.secret import stored_fingerprint
from vipring.tables import footnote
from vipring.terminal import console, fail, print_json, progress_line, tell

AGAIN_S: Final = 1.0
"""The pause between two polls of the cluster with --wait or --watch."""


def once(where: Where, namespace: str | None, *, as_json: bool, everything: bool) -> int:
    """Print the status, and return the exit status. `everything` is --all."""
    exit_status = 2

    def take(located: Where, snapshot: Snapshot) -> bool:
        nonlocal exit_status
        known = overview(snapshot)
        _print(known, located, as_json=as_json, everything=everything)
        exit_status = EXIT_STATUS[known.verdict]
        return True

    anyio.run(_follow, where, namespace, take)
    return exit_status


def from_bundle(path: Path, where: Where, *, as_json: bool, everything: bool) -> int:
    """Print the status that a saved bundle holds, without doctor's further checks. Return the exit status."""
    try:
        snapshot = replace(bundle.read_snapshot(path), inspection=None)
        with bundlefile.evaluating(path):
            known = overview(snapshot)
            tell(shown(f"as of {snapshot.taken}"))
            _print(
                known,
                replace_fields(where, namespace=snapshot.namespace),
                as_json=as_json,
                everything=everything,
            )
    except bundlefile.BundleError as error:
        fail(f"--from {error}", 2)
    return EXIT_STATUS[known.verdict]


def until(
    goal: Goal, where: Where, namespace: str | None, wait_s: float, *, as_json: bool, everything: bool
) -> int:
    """Wait up to `wait_s` for a goal, and print the status. Return 0 if the goal was reached, and else at least 1."""
    deadline = time.monotonic() + wait_s
    printed = ""
    reached_at: float | None = None
    exit_status = 2

    def take(located: Where, snapshot: Snapshot) -> bool:
        nonlocal printed, reached_at, exit_status
        known = overview(snapshot)
        obstacle = goal.obstacle(snapshot, known)
        now = time.monotonic()
        if obstacle and now < deadline:
            reached_at = None
            line = shown(located.advice(f"waiting: {obstacle}"), 500)
            if line != printed:
                tell(line)
                printed = line
            return False
        if reached_at is None:
            reached_at = now
        if not obstacle and now < reached_at + goal.steady_s:
            return False
        _print(known, located, as_json=as_json, everything=everything)
        if obstacle:
            tell(shown(located.advice(f"gave up waiting after {wait_s:g} s: {obstacle}"), 500))
        exit_status = max(EXIT_STATUS[known.verdict], 1) if obstacle else 0
        return True

    try:
        anyio.run(_follow, where, namespace, take)
    except UnreachableGoalError as error:
        fail(str(error), 2)
    return exit_status


def rotation(where: Where, namespace: str | None) -> Goal:
    """Return the goal that all speakers have the secret that is now in their Secret. Exits if that cannot be read."""
    try:
        return rotated(anyio.run(stored_fingerprint, locate(where, namespace, assume=lambda _: None)))
    except SourceError as error:
        fail(f"--wait-rotated: {error}", 2)


def _print(known: Overview, where: Where, *, as_json: bool, everything: bool) -> None:
    if as_json:
        print_json(known)
    else:
        show(console, known, where.advice, everything=everything)


def watch(where: Where, namespace: str | None, *, as_json: bool, everything: bool) -> None:
    """Redraw the status until Ctrl-C. For a pipe or JSON, print it only when more than timing fields has changed."""
    last: Overview | None = None

    def take(located: Where, snapshot: Snapshot) -> bool:
        nonlocal last
        known = overview(snapshot)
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


async def _follow(where: Where, namespace: str | None, take: Callable[[Where, Snapshot], bool]) -> None:
    """Poll the cluster and pass each snapshot to `take`, until it returns True.

    The search for the speakers' namespace is repeated while no speakers are found.
    """
    while True:
        try:
            located = await anyio.to_thread.run_sync(lambda: locate(where, namespace, assume=tell))
            if located.url:
                if take(located, one_speaker(located)):
                    return
            else:
                async with collector(located) as opened:
                    with progress_line() as progress:
                        snapshot = await opened.snapshot(progress)
                    while not take(located, snapshot):
                        if not snapshot.speakers:
                            break
                        await anyio.sleep(AGAIN_S)
                        snapshot = await opened.snapshot()
                    else:
                        return
        except SourceError as error:
            if take(where, failed(str(error))):
                return
        await anyio.sleep(AGAIN_S)
