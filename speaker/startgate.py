"""Passes each batch of decisions to the announcers, and delays the first ones until every `Prerequisite` is ready. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from speaker.announcer import Announcer, Output, Prerequisite, is_blocked
from speaker.decide.changes import Decisions

MAX_WAIT_S: Final = 5.0
"""The longest delay of the first announcement while no Prerequisite is blocked. Former owners answer meanwhile."""


class StartGate:
    """Prerequisites get every batch at once. The other announcers get them, in order, while the gate is open.

    It can close again, because a speaker without a configuration is prepared only until it gets one.
    """

    def __init__(self) -> None:
        self._held: list[Decisions] = []
        self._until: float | None = None
        self._gave_up = False

    @property
    def holds_back(self) -> bool:
        """Whether batches are waiting."""
        return bool(self._held)

    def decided(self, announcers: Sequence[Announcer], decisions: Decisions) -> list[Output]:
        """Deliver one batch, and return the announcers' outputs."""
        if self._held or not (self._gave_up or _prepared(announcers)):
            self._held.append(decisions)
        takers = (each for each in announcers if not self._held or isinstance(each, Prerequisite))
        return [output for each in takers for output in each.decided(decisions)]

    def try_open(self, announcers: Sequence[Announcer], now: float) -> list[Output]:
        """Open the gate if nothing is missing, and for good if the wait is over. Returns the held batches' outputs."""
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
