"""Decides when to send TCP keepalive probes to a dead node's clients, so that idle connections are reset too. Pure."""

from collections.abc import Callable

from announcer.relay.messages import ProbeClients
from speaker.relay.probing.verdicts import ProbeResults
from speaker.relay.resetting.resetcounts import ResetCounts, ResetKind


class IdleClients:
    """Starts and stops TCP keepalive probes to a dead node's idle clients, whose replies then trigger a reset.

    `number_of` maps a node's name to the number under which its clients' connections are recorded.
    """

    def __init__(self, number_of: Callable[[str], int], counts: ResetCounts) -> None:
        self._number_of = number_of
        self._counts = counts
        self._probed: dict[str, ProbeClients] = {}

    def follow(self, results: ProbeResults, now: float, *, behind: bool) -> list[ProbeClients]:
        """Return the commands that start or stop TCP keepalive probes to the clients of dead or frozen nodes.

        No client is probed while an unreachable node may still return, or while this node reaches no majority of
        nodes. The relay may then drop the clients' replies instead of answering with a reset.

        `behind` means that the relay's rules do not reflect `results` yet. No new probing starts then.
        """
        waits = results.awaited or not results.majority
        dead = frozenset() if waits else (results.dead | results.frozen) - results.in_grace
        commands = []
        for node in sorted(self._probed.keys() - dead):
            running = self._probed.pop(node)
            commands.append(running._replace(stop=True))
        for node in () if behind else sorted(dead - self._probed.keys()):
            command = ProbeClients(self._number_of(node))
            self._probed[node] = command
            self._counts.expect(command.order, node, ResetKind.THROUGH_NODE, now)
            commands.append(command)
        return commands
