"""Keeps this node's ARP frames under a switch's rate limit (--arp-limit, decision 116). Sans-IO.

Every frame is counted here, but no probe is dropped here. A part that probes waits for `free_at` before it starts its
timeout, so a probe that was not sent is never taken for an unanswered one.
"""

from bisect import insort
from collections.abc import Iterable, Mapping
from enum import Enum, auto
from math import inf
from typing import Final

from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire import arp, echo, signed
from announcer.layer2.wire.frame import DropReason, Said, is_unspecified

ARP_LIMIT_ALLOWED: Final = 10, 1_000
"""The range of --arp-limit. Under a lower limit, the frames of one claim would rarely fit into their share."""
COUNTED_S: Final = 1.05
"""How long a frame counts: the switch's second, and a margin for the delay between counting and sending."""
SLOW_S: Final = 0.5
"""Under a limit, the shortest interval of a repeated probe. Its replies count against another node's limit."""
_RESERVED_S: Final = 0.1
"""How long room is kept for the frames that follow a first probe. They are due within 60 ms."""
_STARVED_S: Final = 2 * COUNTED_S
"""Once no waiting claim has found room for this long, replies to clients yield to the claims too.

After twice this time, only frames that cannot wait are in the way, and a claim gets a larger share.
"""


class Use(Enum):
    """What a frame is for, which decides how much of the limit it may fill."""

    REPLY = auto()
    """A reply to a client."""
    GREETING = auto()
    """A hello that asks for the members' MACs, or answers one. Without signatures, claims know an owner only by its MAC."""
    ANNOUNCEMENT = auto()
    """The first gratuitous frame of a burst. It may use reserved room."""
    CLAIM = auto()
    """The probes before a takeover."""
    OVERDUE_CLAIM = auto()
    """The same, if the kernel's replies keep filling the claims' share."""
    ROUTINE = auto()
    """Other hellos, probes of members and links, and the second frame and the unicast frames of a burst."""
    REPEAT = auto()
    """Further gratuitous frames, handover offers and conflict probes."""


_PERCENT: Final = {
    Use.OVERDUE_CLAIM: 94,
    Use.REPLY: 80,
    Use.GREETING: 80,
    Use.ANNOUNCEMENT: 74,
    Use.CLAIM: 67,
    Use.ROUTINE: 54,
    Use.REPEAT: 34,
}
"""Of a limit of 15, these are 14, 12, 12, 11, 10, 8 and 5 frames.
The rest is left for what cannot wait: the kernel's frames, and replies to probes.
"""


class _Port:
    """The times until which a switch port's latest frames count, in ascending order."""

    __slots__ = ("sent", "with_reserved")

    def __init__(self) -> None:
        self.sent: list[float] = []
        self.with_reserved: list[float] = []


class ArpLimit:
    """Counts the frames of the last second, and says when more may follow. Times are monotonic seconds.

    Interfaces with the same MAC, such as VLANs, count as one switch port. The fullest port decides for all.
    """

    def __init__(self) -> None:
        self.frames_per_s = 0
        """The switch's limit. With 0 there is none, and nothing is counted or delayed."""
        self._interfaces: Mapping[int, InterfaceView] = {}
        self._ports: dict[bytes, _Port] = {}
        self._now = -inf
        self._owed = 0
        """How many announcements must be sent at once, whatever the count."""
        self._claims_wait_since = self._claims_wait_until = -inf

    def set_interfaces(self, interfaces: Mapping[int, InterfaceView], now: float) -> None:
        """Set the interfaces in use. The frames of one that goes down still count, because it may return at once."""
        self._interfaces, self._now = interfaces, now
        self._ports = {mac: port for mac, port in self._ports.items() if port.with_reserved[-1] > now}

    def observe(self, now: float) -> None:
        """Set the time at which the next frames are counted."""
        self._now = now

    def slowed(self, interval_s: float) -> float:
        """The interval to use for a repeated probe whose usual one is `interval_s`."""
        return max(interval_s, SLOW_S) if self.frames_per_s else interval_s

    def free_at(self, use: Use, frames: int = 1) -> float:
        """The earliest time at which so many frames may be sent, which may have passed. Ask again at that time."""
        if not self.frames_per_s or (use is Use.ANNOUNCEMENT and self._owed):
            return -inf
        too_many = self.frames_per_s * _PERCENT[use] // 100 - frames + 1
        starved = self._now - self._claims_wait_since > _STARVED_S
        yields = use in (Use.ROUTINE, Use.REPEAT) or (use is Use.REPLY and starved)
        at = self._claims_wait_until if yields else -inf
        for port in self._ports.values():
            times = port.sent if use is Use.ANNOUNCEMENT else port.with_reserved
            if len(times) >= too_many:
                at = max(at, times[-too_many])
        return at

    def claim_at(self, frames: int) -> float:
        """Like `free_at` for a claim. While it waits, less urgent frames wait too, or they would take its room."""
        overdue = self._claims_wait_since + 2 * _STARVED_S < self._now <= self._claims_wait_until
        at = self.free_at(Use.OVERDUE_CLAIM if overdue else Use.CLAIM, frames)
        if at <= self._now or self._claims_wait_until < self._now:
            self._claims_wait_since = self._now
        if at > self._now:
            self._claims_wait_until = max(self._claims_wait_until, at + _RESERVED_S)
        return at

    def count(self, interface: int) -> None:
        """Count a frame that is sent now."""
        if (port := self._port(interface)) is not None:
            self._add(port.sent, COUNTED_S)
            self._add(port.with_reserved, COUNTED_S)

    def owe_announcements(self, frames: int) -> None:
        """Let so many announcements pass, even if other frames have taken the room that was reserved for them."""
        self._owed += frames

    def count_gratuitous(self, interface: int) -> None:
        """Count a gratuitous frame that is sent now."""
        self._owed = max(0, self._owed - 1)
        self.count(interface)

    def reserve(self, interfaces: Iterable[int], frames: int) -> None:
        """Keep room on each interface for frames that are about to follow."""
        for port in filter(None, map(self._port, interfaces)):
            for _ in range(frames):
                self._add(port.with_reserved, _RESERVED_S)

    def filter_reply(
        self, view: InterfaceView, frame: bytes, reply: bytes | DropReason
    ) -> bytes | DropReason:
        """Count the kernel's and the responder's replies to a received frame. Return `reply`, unless it must be dropped.

        A client asks again. A probe always gets its reply, because its sender would otherwise take the address.
        """
        if isinstance(arp.answer(frame, view.mac, [own.packed for own in view.addresses]), bytes):
            self.count(view.index)
        if isinstance(reply, bytes):
            if self.free_at(Use.REPLY) > self._now and not _is_probe(frame):
                return DropReason.ARP_LIMIT
            self.count(view.index)
        return reply

    def _port(self, interface: int) -> _Port | None:
        if not self.frames_per_s or interface not in self._interfaces:
            return None
        return self._ports.setdefault(self._interfaces[interface].mac, _Port())

    def _add(self, times: list[float], seconds: float) -> None:
        insort(times, self._now + seconds)
        del times[: -self.frames_per_s]


def _is_probe(frame: bytes) -> bool:
    """Whether a request may be a speaker's. Where the network strips signatures, only the sender address shows that."""
    request = arp.parse(frame)
    if not isinstance(request, Said):
        return False
    sender = request.sender_ip
    return is_unspecified(sender) or echo.is_echo(sender) or signed.read(arp.trailer(frame)) is not None
