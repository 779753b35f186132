"""Schedules repeated gratuitous ARP and NDP on the larger side of a ring partition. Sans-IO.

A speaker that receives nothing from other nodes takes over every address, because it cannot know that it is the
isolated one. Clients follow the latest gratuitous ARP, so the larger side must win them back
(docs/internals/failover.md#kube-proxys-rules-are-lost).
"""

from typing import Final

from speaker.ring.members import SpeakerPods
from speaker.ring.table import MemberTable

FIRST_S: Final = 6.0
"""The time from another speaker's disappearance until this node repeats its gratuitous ARP. Later intervals double.

The missing speaker may be isolated and announce every address itself, so this node's frames must come last. Such a
takeover begins within about a second, and sends its last frame 4.4 s later.
"""
LONGEST_S: Final = 30.0
"""The longest interval between repeated gratuitous ARPs during a partition.

A client that resolves an address again may get the isolated node's MAC, and then uses it for up to this long. A lower
value costs more broadcasts after each real node failure, until Kubernetes has noticed it.
"""


class Reminders:
    """Decides when to repeat gratuitous ARP while running speakers are missing from the ring.

    Times are monotonic seconds.
    """

    def __init__(self) -> None:
        self._apart = frozenset[str]()
        self._larger = False
        self._since = 0.0
        self.due_at: float | None = None
        """When the next repeated gratuitous ARP is due. None while no running speaker is missing from the ring.

        At that time, call `set_members` and then `take`.
        """

    def set_members(self, members: MemberTable, pods: SpeakerPods, now: float) -> None:
        """Find the speakers that run as far as Kubernetes knows, but are neither in the ring nor have just left it."""
        # A member matches by name or by address, because with --ml-bindaddr its address is not that of its Pod.
        running = pods.running_on(pods.nodes() - members.present.values.keys() - members.left.keys())
        if running:
            running -= {view.address for view in members.left.values()}
        apart = frozenset(running.difference(members.present.groups))
        if apart - self._apart:
            self._since = now
            self.due_at = now + FIRST_S
        elif not apart:
            self.due_at = None
        self._apart = apart
        # Only the larger side of a partition repeats its gratuitous ARP, or clients would flap between both sides.
        self._larger = len(members.present.values) > len(apart)

    def take(self, now: float) -> bool:
        """Whether to announce this node's addresses again now."""
        if self.due_at is None or now < self.due_at:
            return False
        self.due_at = now + min(now - self._since, LONGEST_S)
        return self._larger
