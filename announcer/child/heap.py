"""Keeps a resident process from growing through Python's own caches (docs/decisions/098-python-caches.md)."""

from __future__ import annotations

import gc
import sys
from typing import Final

from announcer.child.privileges import release_memory

PAUSE_S: Final = 60.0
"""The least time between two collections. Each stalls the process, a speaker with 5,000 Services for about 50 ms."""
SLACK_BLOCKS: Final = 1000
SLACK_SHARE: Final = 0.005
"""The heap may grow by so many objects, or by this share if that is more, before it is collected."""


class Heap:
    """The heap of this process. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._next_at: float | None = None
        self._most_blocks = 0

    def trim(self, now: float) -> None:
        """Return free memory to the kernel. If the heap has grown, empty Python's free lists and attribute cache first."""
        if self._next_at is None:
            # A process that starts has no time to spare.
            self._next_at = now + PAUSE_S
        elif now >= self._next_at and sys.getallocatedblocks() > self._most_blocks:
            # Python 3.13 renamed it.
            getattr(sys, "_clear_internal_caches" if sys.version_info >= (3, 13) else "_clear_type_cache")()
            gc.collect()
            blocks = sys.getallocatedblocks()
            self._most_blocks = blocks + max(SLACK_BLOCKS, int(blocks * SLACK_SHARE))
            self._next_at = now + PAUSE_S
        release_memory()
