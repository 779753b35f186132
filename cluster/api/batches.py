"""Gathers changes for a task that writes to the API server. Without a change, no timer runs."""

import anyio


class Batches:
    """Wakes one task at the end of each interval of `interval_s` seconds in which something has changed."""

    def __init__(self, interval_s: float) -> None:
        self._interval_s = interval_s
        self._changed = anyio.Event()

    def changed(self) -> None:
        """Signal a change, so that `next` returns at the end of the current interval."""
        self._changed.set()

    async def next(self) -> None:
        """Wait for a call of `changed`, and then until the time since this call is a multiple of `interval_s`."""
        began = anyio.current_time()
        await self._changed.wait()
        await anyio.sleep(self._interval_s - (anyio.current_time() - began) % self._interval_s)
        self._changed = anyio.Event()
