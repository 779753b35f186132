"""Recognises that the node lacks pids, memory or file descriptors, which says nothing about the relay's rules. Pure."""

import errno
import math
import os
from typing import Final

LONGEST_PAUSE_S: Final = 30.0
"""The limit of the pause between attempts during a shortage. Each attempt forks, and so may wake the OOM killer."""

_CAUSES: Final = {
    errno.EMFILE: "the relay's process has no free file descriptor",
    errno.ENFILE: "the node has no free file descriptor",
    errno.ENOMEM: "no memory is free",
    errno.ENOBUFS: "the kernel has no free buffer",
}
NO_MEMORY: Final = b"Memory allocation failure"
"""What libnftables prints before it exits, if its own allocation fails."""
_CANNOT_MAP: Final = "failed to map segment from shared object"
"""What the dynamic linker says, without an errno, if it lacks the memory for a library."""


class ShortageError(OSError):
    """A shortage that no errno identifies. The message is its cause."""


def cause_of(error: Exception) -> str:
    """Return what the node lacks according to `error`, or "" if that is no shortage."""
    if isinstance(error, ShortageError):
        return str(error)
    return _CAUSES.get(error.errno or 0, "") if isinstance(error, OSError) else ""


def cause_in(output: str) -> str:
    """Like `cause_of`, for the error output of libnftables, which returns no errno."""
    if NO_MEMORY.decode() in output or _CANNOT_MAP in output:
        return _CAUSES[errno.ENOMEM]
    return next((cause for number, cause in _CAUSES.items() if os.strerror(number) in output), "")


def raise_if_shortage(error: OSError) -> None:
    """Raise a caught error again if it is a shortage, which must not pass for something's absence or for damage."""
    if cause_of(error):
        raise error


class Shortage:
    """The present shortage, and the backoff of the attempts during it. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.cause = ""
        """What the node lacks. Empty if there is no shortage."""
        self.since = math.inf
        self.retry_at = -math.inf

    def record_failure(self, cause: str, now: float) -> None:
        """Record a failed attempt. The next is due after as long as the shortage has lasted."""
        self.cause = cause
        self.since = min(self.since, now)
        self.retry_at = now + min(now - self.since, LONGEST_PAUSE_S)
