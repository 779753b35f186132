"""A node's uptime, in a time namespace.

A speaker behaves differently after a boot, so the machine's uptime must not count.
"""

import time
from pathlib import Path
from typing import Final

from chaos.lab import kernel

FRESH_BOOTS: Final = "fresh-boots"
"""While the run directory has this file, nodes are switched on with an uptime of 0. Otherwise it is at least a day.

The day counts for a young network namespace too, because the time stamps of its addresses do not move with the clock.
"""
_DAY_S: Final = 86400
_CLONE_NEWTIME: Final = 0x80


def set_uptime(*, fresh: bool) -> None:
    """Set the uptime of this process and its children. CLOCK_MONOTONIC stays. The caller must have no threads."""
    offset_s = -int(time.clock_gettime(time.CLOCK_BOOTTIME)) if fresh else _DAY_S
    offsets = Path("/proc/self/timens_offsets")
    if not offsets.exists():
        return  # Linux has time namespaces since 5.6.
    # Offsets count from the machine's clock, and the lab may run in a time namespace itself.
    offset_s += int(offsets.read_text(encoding="ascii").split("boottime")[1].split()[0])
    kernel.unshare(_CLONE_NEWTIME)
    offsets.write_text(f"boottime {offset_s} 0\n", encoding="ascii")
    kernel.enter("/proc/self/ns/time_for_children", _CLONE_NEWTIME)
