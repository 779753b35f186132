"""When the larger side of a partition announces its addresses again. Sans-IO.

A speaker that hears no other node takes over every address, and clients follow the last announcement that they heard.
It cannot know that it is the one cut off (docs/decisions/079-a-node-that-cannot-forward.md).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from gossip.member import MemberState, MemberView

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

    def set_members(self, members: Collection[MemberView], running: Mapping[str, str], now: float) -> None:
        """`running` has the address and the node of each other speaker that runs, as far as Kubernetes knows."""
        # With --ml-bindaddr, a member's address is not that of its Pod.
        heard = {
            key for view in members if view.state is not MemberState.DEAD for key in (view.address, view.name)
        }
        apart = frozenset(address for address, node in running.items() if heard.isdisjoint((address, node)))
        if apart - self._apart:
            self._since, self.due_at = now, now + FIRST_S
        elif not apart:
            self.due_at = None
        self._apart = apart
        # If both sides sent reminders, clients would keep changing between them.
        self._larger = sum(view.state.present for view in members) > len(apart)

    def take(self, now: float) -> bool:
        """Whether to announce this node's addresses again now."""
        if self.due_at is None or now < self.due_at:
            return False
        self.due_at = now + min(now - self._since, LONGEST_S)
        return self._larger
