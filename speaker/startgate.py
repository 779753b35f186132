"""Passes the decisions about addresses to the announcers, but delays announcing until the relay is set up. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from speaker.announcer import Announcer, Output, Prerequisite, is_blocked
from speaker.decide.changes import Decisions

MAX_WAIT_S: Final = 5.0
"""How long the first announcement waits at most for the relay's setup. The previous owners answer meanwhile.

The timer restarts while a `Prerequisite` waits for an external component, such as kube-proxy.
"""


class StartGate:
    """Delays the decisions for other announcers until each `Prerequisite` announcer, such as the relay, is ready.

    A `Prerequisite` itself gets every batch of decisions without delay. Queueing can resume later: a `Prerequisite`
    has nothing to set up without a configuration, and so can become unready when a configuration arrives.
    """

    def __init__(self) -> None:
        self._held: list[Decisions] = []
        self._until: float | None = None
        self._gave_up = False

    @property
    def holds_back(self) -> bool:
        """Whether batches of decisions are queued, waiting for a `Prerequisite` to become ready."""
        return bool(self._held)

    def decided(self, announcers: Sequence[Announcer], decisions: Decisions) -> list[Output]:
        """Pass a batch of decisions to the announcers, and return their outputs.

        While `Prerequisite` announcers are being waited for, they alone get the batch. It is queued for the others.
        """
        if self._held or not (self._gave_up or _prepared(announcers)):
            self._held.append(decisions)
        takers = (each for each in announcers if not self._held or isinstance(each, Prerequisite))
        return [output for each in takers for output in each.decided(decisions)]

    def try_open(self, announcers: Sequence[Announcer], now: float) -> list[Output]:
        """Deliver the queued decisions once all `Prerequisite` announcers are ready, or MAX_WAIT_S has run out.

        Return the announcers' outputs. After such a timeout, decisions are never queued again.
        """
        if not self._held:
            return []
        if self._until is None or is_blocked(announcers):
            self._until = now + MAX_WAIT_S
        self._gave_up = now >= self._until
        if not (self._gave_up or _prepared(announcers)):
            return []
        held, self._held, self._until = self._held, [], None
        waiting = [each for each in announcers if not isinstance(each, Prerequisite)]
        return [output for decisions in held for each in waiting for output in each.decided(decisions)]


def _prepared(announcers: Sequence[Announcer]) -> bool:
    ready = all(each.is_prepared() for each in announcers if isinstance(each, Prerequisite))
    return ready and not is_blocked(announcers)
