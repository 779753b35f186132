"""Tells a child that hangs from one that is silent because its node pauses or starves."""

import os
from typing import Final, NamedTuple

SILENT_CHECKS: Final = 3
"""The number of checks without a message after which a child counts as hung.

Checks are counted, not seconds, so a pause of the whole node is at most one, however long it lasts.
"""
SPINNING_S: Final = 1.0
"""The CPU time between two checks that shows a silent child to be in an endless loop. It needs less to start."""


class Activity(NamedTuple):
    """What the scheduler knows of a process."""

    waits_for_node: bool
    """Whether it is runnable or waits for the disk, and so would go on if the node had the resources."""
    cpu_s: float


def activity_of(pid: int) -> Activity | None:
    """Read a process's state and CPU time, as in proc_pid_stat(5). None if they cannot be read."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b") ")[2].split()
    except OSError:
        return None
    # Count only the time in user mode. Under memory pressure, a healthy process spends long in the kernel.
    return Activity(fields[0] in (b"R", b"D"), int(fields[11]) / os.sysconf("SC_CLK_TCK"))


class HangDetector:
    """Watches a child that sends a message at least every `silence_s`. Times are monotonic seconds."""

    def __init__(self, pid: int, silence_s: float, now: float) -> None:
        self._pid = pid
        self._silence_s = silence_s
        self._silent_checks = 0
        self._cpu_s: float | None = None
        """The child's CPU time at the previous check of this silence."""
        self.check_at = now + silence_s

    @property
    def found(self) -> bool:
        """Whether the child hangs."""
        return self._silent_checks >= SILENT_CHECKS

    def record_message(self, now: float) -> None:
        """The child has sent a message."""
        self._silent_checks = 0
        self._cpu_s = None
        self.check_at = now + self._silence_s

    def check(self, now: float) -> None:
        """Count the child's silence against it, unless it starves.

        Call `record_message` for its waiting messages first.
        """
        if now < self.check_at:
            return
        self.check_at = now + self._silence_s
        if (activity := activity_of(self._pid)) is None:
            return
        spins = self._cpu_s is not None and activity.cpu_s - self._cpu_s >= SPINNING_S
        self._cpu_s = activity.cpu_s
        if spins or not activity.waits_for_node:
            self._silent_checks += 1
