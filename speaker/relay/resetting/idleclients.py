"""When the clients of a dead node are probed, so that idle ones get their reset too. Pure."""

from __future__ import annotations

from collections.abc import Callable

from announcer.relay.messages import ProbeClients
from speaker.relay.probing.verdicts import Verdicts
from speaker.relay.resetting.resetcounts import ResetCounts, Target


class IdleClients:
    """`number_of` gives the number by which the client lists name a node."""

    def __init__(self, number_of: Callable[[str], int], counts: ResetCounts) -> None:
        self._number_of = number_of
        self._counts = counts
        self._probed: dict[str, ProbeClients] = {}

    def follow(self, verdicts: Verdicts, now: float, *, behind: bool) -> list[ProbeClients]:
        """The commands for these verdicts.

        While any node is awaited, the clients' answers may be dropped. So the probes wait for that too, and while
        the rules are `behind` these verdicts.
        """
        waits = verdicts.awaited or not verdicts.majority
        dead = frozenset() if waits else verdicts.dead - verdicts.in_grace
        commands = [self._probed.pop(node)._replace(stop=True) for node in sorted(self._probed.keys() - dead)]
        for node in () if behind else sorted(dead - self._probed.keys()):
            command = self._probed[node] = ProbeClients(self._number_of(node))
            self._counts.expect(command.order, node, Target.THROUGH_NODE, now)
            commands.append(command)
        return commands
