"""Keeps a speaker that starts while another member dies out of the election, until the takeover is done. Sans-IO.

Such a speaker cannot announce yet, because its relay first waits for the dead node's answer. If it were elected, the
dead member's addresses would wait with it. So the other speakers take them, and hand them over a moment later.
"""

from typing import Final

BEFORE_S: Final = 0.5
"""How long before a failure declaration a join counts as simultaneous. It is the time that detecting a death takes."""
AFTER_S: Final = 0.2
"""How long after a failure declaration a join counts as simultaneous. It covers the successor's ARP or NDP probes."""
LEFT_OUT_S: Final = 1.0
"""How long after its join a newcomer stays out of the election. Its relay waits less for a silent node."""


class Newcomers:
    """The speakers that have just started. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._joined_at: dict[str, float] = {}
        self._left_out: set[str] = set()
        self._death_at = float("-inf")

    def is_left_out(self, name: str) -> bool:
        """Whether this speaker's election must do without a member."""
        return name in self._left_out

    def record_start(self, name: str, now: float) -> None:
        """Record that a speaker has joined the ring after its start."""
        self._joined_at[name] = now
        if now - self._death_at < AFTER_S:
            self._left_out.add(name)

    def record_death(self, now: float) -> list[str]:
        """Record that a member was declared dead. Return the newcomers that are left out because of it."""
        self._death_at = now
        recent = sorted(name for name, at in self._joined_at.items() if now - at < BEFORE_S)
        self._left_out.update(recent)
        return recent

    def take_due(self, now: float) -> list[str]:
        """Forget the speakers that are no longer new, and return those of them that were left out until now."""
        self._joined_at = {name: at for name, at in self._joined_at.items() if now - at < LEFT_OUT_S}
        due = sorted(self._left_out - self._joined_at.keys())
        self._left_out.difference_update(due)
        return due
