"""Detects a stalled responder by the commands that it leaves unread. A stalled process cannot report that itself."""

from __future__ import annotations

import fcntl
import sys
import termios
from typing import Final

STALLED_CHECKS: Final = 4
"""The responder counts as stalled after this many checks without progress. Each lease renewal makes one check.
A margin, which amounts to 1.2 s, or to 0.9 s if the renewals come early."""
STARTUP_CHECKS: Final = 60
"""The limit before the responder's first event. A margin: loading its code takes seconds on a busy node."""


def unread(descriptor: int) -> int:
    """Bytes that were sent on a Unix socket and not read yet (SIOCOUTQ, unix(7)); 0 for one that is closed."""
    answer = bytearray(4)
    try:
        fcntl.ioctl(descriptor, termios.TIOCOUTQ, answer)
    except (OSError, ValueError):
        return 0
    return int.from_bytes(answer, sys.byteorder)


class Watchdog:
    """Counts consecutive checks at which the responder has neither read a command nor sent an event.

    It counts checks, not seconds: after a stall of the whole node, the responder must get a chance to run first.
    """

    def __init__(self) -> None:
        self._unread = 0
        self._checks = 0
        self._limit = STARTUP_CHECKS

    def look(self, waiting: int) -> bool:
        """Check before sending, with the number of unread bytes. True if the responder is stalled."""
        self._checks = self._checks + 1 if waiting and waiting >= self._unread else 0
        return self._checks >= self._limit

    def heard(self) -> None:
        """Reset the count: the responder sent an event, so it is at most busy."""
        self._checks = 0
        self._limit = STALLED_CHECKS

    def told(self, waiting: int) -> None:
        """Record the number of unread bytes after sending."""
        self._unread = waiting
