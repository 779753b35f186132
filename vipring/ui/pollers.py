"""Fills the board from the cluster, at a pace that neither speakers nor this machine feel."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Final

import anyio

from vipring.health.collect import Collector
from vipring.health.overview import overview
from vipring.query.client import Where
from vipring.timeline import collect as journals
from vipring.timeline.merge import merge
from vipring.ui.board import Board

OVERVIEW: Final = "overview"
TIMELINE: Final = "timeline"
HISTORY_S: Final = 86400.0
"""The longest period that the chart offers."""
QUESTIONS_PER_S: Final = 25.0
"""Each of the two pollers asks at most so many speakers in a second, on average."""
REST: Final = 3.0
"""After a round, a poller rests at least so many times the CPU time that the round took."""
PATIENCE_S: Final = 5.0
"""How much longer than its pause a poller may take before its document counts as stale."""


def pause_s(least_s: float, speakers: int, cpu_s: float) -> float:
    """The time between two rounds."""
    return max(least_s, speakers / QUESTIONS_PER_S, REST * cpu_s)


async def poll(board: Board, where: Where, cluster: Collector) -> None:
    """Renew both documents while a tab is open. Runs until cancelled."""
    history = journals.Collector(where)
    pods_known = anyio.Event()

    async def status() -> object:
        snapshot = await cluster.snapshot()
        pods_known.set()
        return overview(snapshot)

    async def timeline() -> object:
        await pods_known.wait()
        await history.poll(cluster.client, cluster.pods)
        return merge(history.journals(), since=time.time() - HISTORY_S)

    async def repeat(name: str, read: Callable[[], Awaitable[object]], least_s: float) -> None:
        while True:
            await board.wanted()
            began = time.process_time()
            document = await read()
            pause = pause_s(least_s, len(cluster.pods), time.process_time() - began)
            board.post(name, document, good_for_s=pause + PATIENCE_S)
            await anyio.sleep(pause)

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(repeat, OVERVIEW, status, 0.25)
        tasks.start_soon(repeat, TIMELINE, timeline, 1.0)
