"""Keeps a resident process from growing through Python's own caches.

While Services keep changing, a process grows steadily although its live objects do not. Python keeps up to 2,000 freed
tuples of each size up to 20, and 4,096 names in its attribute cache. That is up to 5 MB, and it fills over hours. Only
a full garbage collection empties the tuples' free lists, and Python starts none while the number of live objects stays
the same.

The growth is bounded, but neither an operator nor the soak test can tell it from a leak. No change of our code avoids
it, because every burst of short-lived tuples fills the caches. A collection runs only if the heap has grown, because
at a fixed interval it would stall an idle speaker for nothing.
"""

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
