"""Times a member's ticks: one per heartbeat interval, aligned with those of its monitors.

Waking a process costs more than handling a heartbeat. Members that tick together handle all pings and acks of an
interval in a few wake-ups (docs/decisions/007-woken-together.md).
"""

import math
import random
from typing import Final

_PULL: Final = 0.2
"""The gain of the phase alignment: the next tick moves by this fraction of its offset from a monitor's ping."""

_JITTER: Final = 0.005
"""The maximum jitter, as a fraction of the heartbeat interval. It keeps ticks from always coinciding with another
periodic event.
"""

_MOST_SHIFT: Final = 0.1
"""The maximum shift of a tick by received pings, as a fraction of the heartbeat interval. It bounds how much a peer can
speed up or delay this node.
"""

_EARLY: Final = 0.05
"""How early a tick may run if the process is awake anyway, as a fraction of the heartbeat interval."""

_MOST_WAIT: Final = 0.6
"""The longest postponement of a tick, as a fraction of the heartbeat interval. Derived: a late tick shortens the next
interval by up to half, and this must make up for it.
"""


class Rhythm:
    """The deadlines of one member's ticks, in monotonic seconds. `rng` gives the first deadline and the jitter."""

    __slots__ = ("_due", "_interval_s", "_rng", "_shift_s", "_ticked_at", "skipped")

    def __init__(self, interval_s: float, rng: random.Random) -> None:
        self._interval_s = interval_s
        self._rng = rng
        self._due = self._ticked_at = float("-inf")
        self._shift_s = 0.0
        self.skipped = 0
        """How many ticks are left out before the next deadline."""

    def begin(self, now: float) -> float:
        """The deadline of the first tick."""
        self._due, self.skipped = now + self._rng.random() * self._interval_s, 0
        return self._due

    def rest(self, ticks: int) -> float:
        """Skip `ticks` ticks after the latest one, and return the next deadline."""
        self._due += (ticks - self.skipped) * self._interval_s
        self.skipped = ticks
        return self._due

    def wake(self, now: float) -> float:
        """Reinstate the skipped ticks that are still in the future, and return the next deadline."""
        ahead = max(0, int((self._due - now) / self._interval_s))
        return self.rest(max(0, self.skipped - ahead))

    def ticked(self, now: float) -> float:
        """A tick is done. Returns the next deadline. A late tick alone does not delay the following ones."""
        interval, most = self._interval_s, _MOST_SHIFT * self._interval_s
        shift = self._shift_s + interval * _JITTER * (2 * self._rng.random() - 1)
        self._shift_s, self.skipped = 0.0, 0
        self._ticked_at = now
        self._due = max(self._due + interval + min(most, max(-most, shift)), now + interval / 2)
        return self._due

    def postpone(self, until: float, now: float) -> bool:
        """Delay the due tick to `until`, and later ticks with it. False if the delay is negligible or too long."""
        if not _JITTER < (until - now) / self._interval_s <= _MOST_WAIT:
            return False
        self._due = until
        return True

    def nearest(self, at: float, within_s: float) -> float:
        """The expected tick nearest to `at`, or `at` itself if none is within `within_s`."""
        if math.isinf(self._due):
            return at
        tick = self._due + round((at - self._due) / self._interval_s) * self._interval_s
        return tick if abs(tick - at) <= within_s else at

    def met(self, now: float) -> float | None:
        """Shift later ticks towards a monitor's ping that has just arrived.

        Return the next deadline if it is close enough to run that tick now, else None.
        """
        since, until = now - self._ticked_at, self._due - now
        if until <= 0.0:
            return None
        distance = since if since < until else -until
        if self.skipped:
            distance = math.remainder(distance, self._interval_s)
        self._shift_s += _PULL * distance
        return self._due if until <= _EARLY * self._interval_s else None
