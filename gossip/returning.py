"""Verifies Alive messages with an old incarnation, about members that have expired or reappear at another address.

Such a message could be a replay, and would let a dead member win addresses until a probe fails. So the member is
pinged first, and only its ack revives it.
"""

from typing import Final, NamedTuple

from gossip.context import Context
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Alive, Ping, encode

_PINGS: Final = 3
"""How many pings are tried to verify that a dead member has returned. Gossip about the return soon stops, so with a
single ping, one lost packet could leave the member marked dead.
"""


class _Report(NamedTuple):
    sequence: int
    message: Alive
    at: Endpoint
    source: Endpoint
    asked: int = 0


class Returning:
    """The pending pings that verify a member's return, at most one per member."""

    def __init__(self, context: Context, transmitter: Transmitter, membership: Membership) -> None:
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._reports: dict[str, _Report] = {}
        self._names: dict[int, str] = {}

    def __len__(self) -> int:
        return len(self._reports)

    def ask(self, message: Alive, at: Endpoint, source: Endpoint, now: float) -> None:
        """Ping the member that an Alive message reports at `at`, unless it is being pinged already."""
        name = message.node
        if name in self._reports:
            return
        sequence = self._context.take_sequence()
        self._names[sequence] = name
        self._ping(name, _Report(sequence, message, at, source), now)

    def handle_ack(self, sequence: int, now: float) -> None:
        """Accept a returning member's Alive message if this ack answers the ping that verifies it."""
        name = self._names.get(sequence)
        if name is None:
            return
        report = self._drop(name)
        self._context.timers.cancel((TimerKind.RETURN, name))
        gone = self._membership.gone(name, report.message.incarnation)
        self._membership.apply_alive(report.message, report.source, now, proven=True)
        if gone is not None:
            # Others may still gossip the member's death at this incarnation. Send the member that Dead message, so that
            # it refutes it with a higher incarnation.
            self._transmitter.send_alone(report.at, encode(gone))

    def handle_timeout(self, name: str, now: float) -> None:
        """Ping a returning member again after a timeout, or give up until another Alive message reports its return."""
        report = self._reports[name]
        if report.asked < _PINGS:
            self._ping(name, report, now)
        else:
            self._drop(name)

    def _ping(self, name: str, report: _Report, now: float) -> None:
        me = self._membership.me
        self._reports[name] = report._replace(asked=report.asked + 1)
        self._context.timers.set((TimerKind.RETURN, name), now + self._context.config.probe_timeout_s)
        self._transmitter.send_alone(
            report.at, encode(Ping(report.sequence, name, me.addr, me.port, me.name))
        )

    def _drop(self, name: str) -> _Report:
        report = self._reports.pop(name)
        del self._names[report.sequence]
        return report
