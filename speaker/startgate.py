"""Passes each batch of decisions to the announcers, and delays the first ones until every `Prerequisite` is ready. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from speaker.announcer import Announcer, Output, Prerequisite
from speaker.decide.changes import Decisions

MAX_WAIT_S: Final = 5.0
"""The longest delay of a starting speaker's first announcement. A booting node is slow, and former owners answer meanwhile."""


class StartGate:
    """Prerequisites get every batch at once. The other announcers get them, in order, once the gate has opened."""

    def __init__(self) -> None:
        self._held: list[Decisions] = []
        self._open = False
        self._until: float | None = None

    @property
    def holds_back(self) -> bool:
        """Whether batches are waiting."""
        return bool(self._held)

    def decided(self, announcers: Sequence[Announcer], decisions: Decisions) -> list[Output]:
        """Deliver one batch, and return the announcers' outputs."""
        self._open = self._open or (not self._held and _prepared(announcers))
        if not self._open:
            self._held.append(decisions)
        takers = (each for each in announcers if self._open or isinstance(each, Prerequisite))
        return [output for each in takers for output in each.decided(decisions)]

    def try_open(self, announcers: Sequence[Announcer], now: float) -> list[Output]:
        """Open the gate for good if nothing is missing or the wait is over. Returns the held batches' outputs."""
        if not self._held:
            return []
        if self._until is None:
            self._until = now + MAX_WAIT_S
        if now < self._until and not _prepared(announcers):
            return []
        held, self._held, self._open = self._held, [], True
        waiting = [each for each in announcers if not isinstance(each, Prerequisite)]
        return [output for decisions in held for each in waiting for output in each.decided(decisions)]


def _prepared(announcers: Sequence[Announcer]) -> bool:
    return all(each.is_prepared() for each in announcers if isinstance(each, Prerequisite))
