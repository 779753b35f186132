"""Failover drill: an annotation on the speaker's own Pod makes it exit as in a crash (docs/reference/drill.md)."""

import os
import signal
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import structlog

from cluster.annotations import DRILL
from cluster.objects import Pod
from speaker.lognames import AddressLog

ANNOTATION: Final = DRILL
EXIT_STATUS: Final = 137
"""The exit status of a simulated crash, equal to that of a process killed by SIGKILL (128 + 9)."""

log = structlog.get_logger()


class Drill:
    """Detects a request for a failover drill: a change of the drill annotation on this speaker's own Pod.

    The first value seen is ignored, because the annotation is still set when the speaker restarts after a drill.
    """

    def __init__(self, node: str) -> None:
        self._node = node
        self._first: dict[str, str] = {}

    def handle_pod(self, pod: Pod) -> str | None:
        """Return the drill annotation's value if it requests a simulated crash of this speaker, else None."""
        if pod.spec.node_name != self._node:
            return None
        value = pod.metadata.annotations.get(ANNOTATION, "")
        first = self._first.setdefault(pod.metadata.name, value)
        return value if value and value != first else None


def end(value: str, processes: Iterable[int]) -> None:
    """Simulate a crash: kill the child `processes`, and exit without a graceful shutdown."""
    log.warning(
        AddressLog.DRILL, value=value[:100], msg="an annotation requests a simulated crash; exiting at once"
    )
    # A process that was never started has the pid 0, which would kill the whole process group.
    for pid in filter(None, processes):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    # Exit instead of using SIGKILL, because PID 1 of a container cannot kill itself with a signal.
    os._exit(EXIT_STATUS)
