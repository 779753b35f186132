"""Faults that `--plant` puts into the relay, to show that the situations and the schedules can fail."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from unittest.mock import patch

from announcer.relay.messages import DeleteFlows, InGrace, ProbeClients
from announcer.relay.ruleset import unknown
from tests.lab.differential.process import Process


def _changing(kind: type, change: Callable) -> AbstractContextManager:
    """Change the commands of this kind on their way to the relay's process. It ignores those that become None."""
    apply = Process.apply

    def apply_changed(process: Process, command) -> None:
        apply(process, change(command) if isinstance(command, kind) else command)

    return patch.object(Process, "apply", apply_changed)


FAULTS = {
    "no-grace-period": _changing(InGrace, lambda _command: None),
    "no-client-probes": _changing(ProbeClients, lambda _command: None),
    "early-deletions": _changing(DeleteFlows, lambda command: command._replace(udp=True, tcp=True)),
    "unmarked-searches": patch.object(unknown, "begin_search", lambda _tag: "continue"),
}
"""Every node has the fault while its context is entered."""
