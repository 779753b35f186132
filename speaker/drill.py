"""Failover drill: an annotation on the speaker's own Pod makes it exit as in a crash (docs/drill.md)."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import structlog

from cluster.objects import Pod

ANNOTATION: Final = "vipring.io/drill"
EXIT_STATUS: Final = 137
"""As of a process that was killed."""

log = structlog.get_logger()


class Drill:
    """Compares the annotation of the node's own speaker pod with what it was at first: a speaker that a drill has ended starts again
    with the annotation still there."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._first: dict[str, str] = {}

    def wanted(self, pod: Pod) -> str | None:
        """The annotation's value where it tells this speaker to end, else None."""
        if pod.spec.node_name != self._node:
            return None
        value = pod.metadata.annotations.get(ANNOTATION, "")
        first = self._first.setdefault(pod.metadata.name, value)
        return value if value and value != first else None


def end(value: str, processes: Iterable[int]) -> None:
    """Exit at once with these processes, without a graceful shutdown."""
    log.warning("drill", value=value[:100], msg="an annotation requests a simulated crash; exiting at once")
    # A process that was never started has the pid 0, which would kill the whole process group.
    for pid in filter(None, processes):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    # No signal here: the first process of a container does not get those that it sends itself.
    os._exit(EXIT_STATUS)
