"""Decides when to send TCP keepalive probes to a dead node's clients, so that idle connections are reset too. Pure."""

from __future__ import annotations

from collections.abc import Callable

from announcer.relay.messages import ProbeClients
from speaker.relay.probing.verdicts import ProbeResults
from speaker.relay.resetting.resetcounts import ResetCounts, ResetKind


class IdleClients:
    """Starts and stops the TCP keepalive probes that get the idle clients of dead nodes a reset.

    `number_of` returns the number that identifies a node in the recorded client connections.
    """

    def __init__(self, number_of: Callable[[str], int], counts: ResetCounts) -> None:
        self._number_of = number_of
        self._counts = counts
        self._probed: dict[str, ProbeClients] = {}

    def follow(self, results: ProbeResults, now: float, *, behind: bool) -> list[ProbeClients]:
        """Return the commands that start or stop probing the clients of dead nodes, given the nodes' probe results.

        While connections wait for any unreachable node, the clients' replies may be dropped, so no client is probed.
        Nor does probing start while the rules are `behind` the probe results.
        """
        waits = results.awaited or not results.majority
        dead = frozenset() if waits else results.dead - results.in_grace
        commands = [self._probed.pop(node)._replace(stop=True) for node in sorted(self._probed.keys() - dead)]
        for node in () if behind else sorted(dead - self._probed.keys()):
            command = self._probed[node] = ProbeClients(self._number_of(node))
            self._counts.expect(command.order, node, ResetKind.THROUGH_NODE, now)
            commands.append(command)
        return commands
