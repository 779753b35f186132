"""Detects a stalled responder by the commands that it leaves unread. A stalled process cannot report that itself."""

import fcntl
import sys
import termios
from typing import Final

STALLED_CHECKS: Final = 4
"""The responder process counts as stalled after this many checks in a row find that it reads no commands.

The speaker checks whenever it sends the responder a keepalive, so this takes 0.9 to 1.2 s.
"""
STARTUP_CHECKS: Final = 60
"""How many checks in a row may find its commands unread before a starting responder process counts as stalled.

This high limit applies until the responder sends an event, because loading its code takes seconds on a busy node.
"""


def unread(descriptor: int) -> int:
    """Bytes that were sent on a Unix socket and not read yet (SIOCOUTQ, unix(7)); 0 for one that is closed."""
    answer = bytearray(4)
    try:
        fcntl.ioctl(descriptor, termios.TIOCOUTQ, answer)
    except OSError, ValueError:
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

    def count_check(self, waiting: int) -> bool:
        """Count the checks in a row at which the responder has read nothing. Return whether it is stalled.

        Call it before sending, with the socket's unread bytes as `waiting`.
        """
        self._checks = self._checks + 1 if waiting and waiting >= self._unread else 0
        return self._checks >= self._limit

    def record_heard(self) -> None:
        """Reset the stall counter, because the responder has sent an event and so is still running."""
        self._checks = 0
        self._limit = STALLED_CHECKS

    def record_sent(self, waiting: int) -> None:
        """Record the socket's unread bytes after a send, so that the next check can tell whether any were read."""
        self._unread = waiting
