"""Tells the other members who had an address first, so that they decide alike when they are elected. Sans-IO.

Notices are sent only during an address conflict. docs/internals/layer2.md#frame-format has their format.

Limit: without the controller's record, a newly elected node that has got no notice takes another host's
address. Notices are lost on networks that clear ARP padding, and behind switches that answer ARP from a
cache. They also come too late if the elected node changes in the first second of the wait, or before a new
speaker has heard of all addresses.
"""

from math import inf
from typing import Final

from announcer.layer2.claims.history import NOTICE_S, History
from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.neighbours import Neighbours

REPEATED_S: Final = 1.5
"""For how long notices are repeated after a conflict has begun or a member has started, because frames may be lost."""
GAP_S: Final = 0.5
"""The minimum interval between two notices about one address. The other host's reply to one must not cause the next."""
MAX_UNICASTS: Final = 16
"""The most members that get a notice by unicast, where a broadcast could harm the other host. The others must ask."""


class Notices:
    """Decides when the notices about this node's claims are sent. Times are monotonic seconds.

    There is no timer. A notice follows a frame of the other host, so notices end with the conflict.
    """

    def __init__(self, neighbours: Neighbours, history: History) -> None:
        self._neighbours = neighbours
        self._history = history
        self._sent: dict[bytes, tuple[float, float]] = {}
        """When the first and the last notice about each address were sent."""
        self._member_started = -inf

    def member_started(self, now: float) -> None:
        """Make all notices due again, because a member has started or has been out of reach."""
        self._member_started = now

    def is_due(self, address: bytes, now: float) -> bool:
        """Whether the members should get a notice about the address now, and the ARP limit has room for it."""
        first, last = self._sent.get(address, (now, -inf))
        repeats = last < max(first, self._member_started) + REPEATED_S
        due = now - last >= (GAP_S if repeats else NOTICE_S)
        return (
            due
            and self._neighbours.ring.living > 0
            and self._neighbours.sender.limit.free_at(Use.ROUTINE) <= now
        )

    def handle_host_frame(self, address: bytes, now: float) -> None:
        """Send the members a notice about a claimed address that another host uses, if one is due."""
        if self.is_due(address, now):
            first, _ = self._sent.get(address, (now, now))
            self._sent[address] = first, now
            for index in self._neighbours.selection.home(address):
                self._send_harmlessly(index, address, now)

    def _send_harmlessly(self, interface: int, address: bytes, now: float) -> None:
        """Broadcast a notice, or send it to single members if a broadcast would have the sender 0.0.0.0."""
        if not self._neighbours.sender.must_be_anonymous(interface, address):
            self.broadcast(interface, address)
            return
        for name in self._neighbours.members.index(interface).alive[:MAX_UNICASTS]:
            self.reply(interface, address, name, now)

    def broadcast(self, interface: int, address: bytes) -> None:
        """Send what is known of the address to all members. Every other host takes the frame for a probe."""
        notice = self._history.of(address)
        if notice is not None:
            self._neighbours.sender.notify_all(interface, address, notice, self._neighbours.ring.alive)

    def reply(self, interface: int, address: bytes, name: bytes, now: float) -> None:
        """Send what is known of the address to the member `name`, if the ARP limit has room."""
        notice = self._history.of(address)
        if notice is not None and self._neighbours.sender.limit.free_at(Use.GREETING) <= now:
            self._neighbours.sender.notify(interface, address, notice, name)

    def forget(self, address: bytes) -> None:
        """Forget an address whose claim has ended."""
        self._sent.pop(address, None)

    def clear(self) -> None:
        """Forget all addresses."""
        self._sent.clear()
