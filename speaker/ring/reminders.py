"""When the larger side of a partition announces its addresses again. Sans-IO.

A speaker that hears no other node takes over every address, and clients follow the last announcement that they heard.
It cannot know that it is the one cut off (docs/decisions/079-a-node-that-cannot-forward.md).
"""

from __future__ import annotations

from typing import Final

from speaker.ring.members import SpeakerPods
from speaker.ring.table import MemberTable

FIRST_S: Final = 6.0
"""The time from a speaker's disappearance to the first reminder. The intervals then double.
Derived: the other side's takeover begins within about a second, and its last gratuitous frame comes 4.4 s later."""
LONGEST_S: Final = 30.0
"""The longest interval. A client that asks anew may hear the wrong node first, and then uses it for up to this long.
A lower value costs more broadcasts after each real death, until Kubernetes has noticed it."""


class Reminders:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._apart = frozenset[str]()
        self._larger = False
        self._since = 0.0
        self.due_at: float | None = None
        """When to call `set_members` again, and then `take`. None while no running speaker is missing."""

    def set_members(self, members: MemberTable, pods: SpeakerPods, now: float) -> None:
        """Find the speakers that run as far as Kubernetes knows, but are neither in the ring nor have just left it."""
        # A member matches by name or by address, because with --ml-bindaddr its address is not that of its Pod.
        running = pods.running_on(pods.nodes() - members.present.values.keys() - members.left.keys())
        if running:
            running -= {view.address for view in members.left.values()}
        apart = frozenset(running.difference(members.present.groups))
        if apart - self._apart:
            self._since, self.due_at = now, now + FIRST_S
        elif not apart:
            self.due_at = None
        self._apart = apart
        # If both sides sent reminders, clients would keep changing between them.
        self._larger = len(members.present.values) > len(apart)

    def take(self, now: float) -> bool:
        """Whether to announce this node's addresses again now."""
        if self.due_at is None or now < self.due_at:
            return False
        self.due_at = now + min(now - self._since, LONGEST_S)
        return self._larger
