"""Keeps a resident process from growing through Python's own caches (docs/decisions/098-python-caches.md)."""

import gc
import sys
from typing import Final

from announcer.child.privileges import release_memory

PAUSE_S: Final = 60.0
"""The minimum time between two garbage collections. Each stalls a speaker with 5,000 Services for about 50 ms."""
SLACK_BLOCKS: Final = 1000
SLACK_SHARE: Final = 0.005
"""Garbage is collected once the heap has grown by this fraction or by SLACK_BLOCKS blocks, whichever is more."""


class Heap:
    """Periodically shrinks the heap of this process. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._next_at: float | None = None
        self._most_blocks = 0

    def trim(self, now: float) -> None:
        """Return free memory to the kernel.

        If the heap has grown, empty Python's free lists and attribute cache first.
        """
        if self._next_at is None:
            # Postpone the first garbage collection, so that it does not slow down the start of the process.
            self._next_at = now + PAUSE_S
        elif now >= self._next_at and sys.getallocatedblocks() > self._most_blocks:
            sys._clear_internal_caches()  # noqa: SLF001 - Python documents it
            gc.collect()
            blocks = sys.getallocatedblocks()
            self._most_blocks = blocks + max(SLACK_BLOCKS, int(blocks * SLACK_SHARE))
            self._next_at = now + PAUSE_S
        release_memory()
