"""Limits how often an object is rewritten while another program keeps overwriting it. Pure; times are monotonic."""

import math
import random
from collections.abc import Collection
from typing import Final, NamedTuple

FREE: Final = 3
"""How many times in a row an object is corrected at once. So a few manual edits do not trigger the backoff."""
FIRST_PAUSE_S: Final = 20.0
LONGEST_PAUSE_S: Final = 1800.0
"""The longest pause between two attempts to correct an object.

Every speaker makes its own attempts, so a lower value adds writes for each node. A higher one leaves objects wrong for
longer after the other program has stopped.
"""
SETTLED_S: Final = 120.0
"""If a correction is not overwritten for this long, the conflict is over and the backoff is reset."""
_JITTER: Final = 0.3
"""The share by which a pause may be shorter, so that the speakers do not all write in the same minute."""


def longer(pause_s: float) -> float:
    """Return the pause that follows one of `pause_s`. It grows fourfold, so that writes are rare after ten minutes."""
    return min(4 * pause_s, LONGEST_PAUSE_S)


class _Corrected(NamedTuple):
    times: int = 0
    at: float = -math.inf


class Corrections:
    """Decides which objects a writer corrects now, after another program has changed them.

    An object that is still wrong after FREE corrections has to wait. After each pause, only one waiting object is
    corrected, as a trial, so the number of writes does not grow with the number of objects. If that correction stays
    for SETTLED_S, the others are corrected too. A write of newly decided content must bypass this class.
    """

    def __init__(self, rng: random.Random) -> None:
        self.undone: list[str] = []
        """The sorted keys of the objects that keep being overwritten. While there are any, call `select` regularly."""
        self._rng = rng
        self._corrected: dict[str, _Corrected] = {}
        self._trial: str | None = None
        self._pause_s = FIRST_PAUSE_S
        self._retry_at = math.inf

    def reset(self) -> None:
        """Forget all corrections, because the cause of a conflict may be gone."""
        self.undone = []
        self._corrected = {}
        self._trial = None

    def select(self, wrong: Collection[str], now: float) -> list[str]:
        """Given the keys of all objects that are wrong now, return those that the caller must correct.

        They are recorded as corrected, which advances the backoff.
        """
        if self._trial in wrong:
            self._trial = None
        elif self._trial is not None and now - self._corrected[self._trial].at >= SETTLED_S:
            self.reset()
        in_conflict = set(self.undone)
        before = {
            key: correction
            for key, correction in self._corrected.items()
            if key in in_conflict or now - correction.at < SETTLED_S
        }
        self._corrected = before
        due = {key for key in wrong if before.get(key, _Corrected()).times < FREE}
        waiting = set(wrong) - due
        if waiting and not in_conflict:
            self._pause(FIRST_PAUSE_S, now)
        elif waiting and self._trial is None and now >= self._retry_at:
            self._trial = min(waiting, key=lambda key: (before[key].at, key))
            self._pause(longer(self._pause_s), now)
            due.add(self._trial)
        self.undone = sorted(waiting if self._trial is None else {*waiting, self._trial})
        for key in due:
            self._corrected[key] = _Corrected(before.get(key, _Corrected()).times + 1, now)
        return sorted(due)

    def _pause(self, pause_s: float, now: float) -> None:
        self._pause_s = pause_s
        self._retry_at = now + pause_s * self._rng.uniform(1 - _JITTER, 1)
