"""Members that were given up and are said to live again, at an incarnation that they already had: forgotten ones, and those that are
said to be elsewhere now.

A recorded packet would do to say so, and a dead member would win addresses for the time of a probe. Hence each is asked
first: only an answer to a question of our own is a sign of life.
"""

from typing import Final, NamedTuple

from gossip.context import Context
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Alive, Ping, encode

_PINGS: Final = 3
"""How often one claim is asked about: what is said is soon said no more, so one lost packet must not decide."""


class _Report(NamedTuple):
    sequence: int
    message: Alive
    at: Endpoint
    source: Endpoint
    asked: int = 0


class Returning:
    """The questions under way, at most one for each forgotten member."""

    def __init__(self, context: Context, transmitter: Transmitter, membership: Membership) -> None:
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._reports: dict[str, _Report] = {}
        self._names: dict[int, str] = {}

    def __len__(self) -> int:
        return len(self._reports)

    def ask(self, message: Alive, at: Endpoint, source: Endpoint, now: float) -> None:
        """Ping who is said to live at this address."""
        name = message.node
        if name in self._reports:
            return
        sequence = self._context.next_sequence()
        self._names[sequence] = name
        self._ping(name, _Report(sequence, message, at, source), now)

    def acked(self, sequence: int, now: float) -> None:
        """An ack came; if it answers a question of ours, what was said is true."""
        name = self._names.get(sequence)
        if name is None:
            return
        report = self._drop(name)
        self._context.timers.cancel((TimerKind.RETURN, name))
        gone = self._membership.gone(name, report.message.incarnation)
        self._membership.alive(report.message, report.source, now, proven=True)
        if gone is not None:
            # Others hold it for gone at that number, and may say so to all: once it knows it is above that.
            self._transmitter.send_alone(report.at, encode(gone))

    def expired(self, name: str, now: float) -> None:
        """No answer: asked again, and after the last time it may be said anew."""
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
