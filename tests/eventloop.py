"""How a test lets the other tasks of its event loop run."""

import anyio.lowlevel

_ITERATIONS = 50


async def run_ready_tasks():
    """Run the tasks that are ready, and those that they wake. It waits for no timer.

    anyio's `wait_all_tasks_blocked` looks every 0.1 s, so it can hang beside a task whose timer has the same period.
    """
    for _ in range(_ITERATIONS):
        await anyio.lowlevel.checkpoint()
