"""Fills the board from the cluster, at a pace that neither the speakers nor this machine feel."""

from __future__ import annotations

import time
from typing import Final

import anyio

from vipring.health.collect import Collector, collector
from vipring.health.overview import overview
from vipring.query.client import SourceError, Where
from vipring.timeline.collect import Collector as JournalCollector
from vipring.timeline.merge import merge
from vipring.ui.board import OVERVIEW, TIMELINE, Board
from vipring.ui.documents import HISTORY_S, aimed, history

OVERVIEW_S: Final = 0.25
TIMELINE_S: Final = 1.0
"""The shortest pauses between two rounds."""
ROWS_PER_S: Final = 2000.0
"""So many addresses a second are sent to a tab, on average."""
JOURNALS_PER_S: Final = 25.0
"""So many speakers a second are asked for their journals, on average. The snapshots' collector has a limit of its own."""
REST: Final = 4.0
"""A pause is at least so many times as long as the making of the document took."""
PATIENCE_S: Final = 5.0
"""How much longer than the pause a round may take before its document counts as stale."""
RETRY_S: Final = 2.0


async def poll(board: Board, where: Where) -> None:
    """Renew both documents while a tab is open. Runs until cancelled."""
    journals = JournalCollector(where)
    while True:
        await board.wanted()
        try:
            # Each visit has a new collector: one that has been idle would pass off old answers as new.
            async with collector(where) as cluster, anyio.create_task_group() as tasks:
                listed = anyio.Event()
                tasks.start_soon(_overviews, board, cluster, listed, where)
                tasks.start_soon(_timelines, board, cluster, listed, journals)
                await board.unwanted()
                tasks.cancel_scope.cancel()
        except SourceError as error:
            board.fail(OVERVIEW, str(error))
            await anyio.sleep(RETRY_S)


async def _overviews(board: Board, cluster: Collector, listed: anyio.Event, where: Where) -> None:
    while True:
        snapshot = await cluster.snapshot()
        if snapshot.failure:
            # The last known state tells more than an empty one.
            board.fail(OVERVIEW, snapshot.failure)
            await anyio.sleep(RETRY_S)
            continue
        listed.set()
        began = time.process_time()
        known = aimed(overview(snapshot), where.advice)
        await _post(board, OVERVIEW, known, began, max(OVERVIEW_S, len(known.addresses) / ROWS_PER_S))


async def _timelines(
    board: Board, cluster: Collector, listed: anyio.Event, journals: JournalCollector
) -> None:
    await listed.wait()
    while True:
        await journals.poll(cluster.client, cluster.pods)
        began = time.process_time()
        timeline = history(merge(journals.journals(), since=time.time() - HISTORY_S))
        await _post(board, TIMELINE, timeline, began, max(TIMELINE_S, len(cluster.pods) / JOURNALS_PER_S))


async def _post(board: Board, name: str, document: object, began: float, least_s: float) -> None:
    """Post a document whose making `began` at this process time, and pause."""
    pause_s = max(least_s, REST * (time.process_time() - began))
    board.post(name, document, good_for_s=pause_s + PATIENCE_S)
    await anyio.sleep(pause_s)
