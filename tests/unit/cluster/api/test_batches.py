"""A writer's batches."""

import anyio

from cluster.api.batches import Batches
from tests.eventloop import run_ready_tasks


async def test_changes_share_a_batch_and_no_timer_runs_without_one(monkeypatch):
    batches = Batches(5.0)
    timers = []

    async def sleep(seconds):
        timers.append(seconds)

    async def write():
        while True:
            await batches.next()

    monkeypatch.setattr(anyio, "sleep", sleep)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(write)
        for changes, total in ((0, 0), (3, 1), (0, 1), (1, 2)):
            for _ in range(changes):
                batches.changed()
            await run_ready_tasks()
            assert len(timers) == total
        tasks.cancel_scope.cancel()
    assert all(0 < each <= 5.0 for each in timers)
