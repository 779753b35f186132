"""Keeps this node's ARP frames under a switch's rate limit (--arp-limit). Sans-IO.

See docs/internals/layer2.md#under-an-arp-limit.
This module counts every frame, but never drops a probe, because a dropped probe would look like an unanswered one.
Instead, callers wait for `free_at` before they probe. A "claim" is the series of probes before an address's takeover.

Limit: where the network clears ARP padding, both nodes of a handover may answer for 0.1 s. A speaker that
has just started there may also take an owned address, if the limit has delayed the hello by which it would
recognise the owner.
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
"""The lowest and highest value of --arp-limit. Under a lower limit, the frames of one takeover would rarely fit."""
COUNTED_S: Final = 1.05
"""How long a sent frame counts against the limit: one second, plus a margin because it leaves a little later."""
SLOW_S: Final = 0.5
"""The shortest interval at which a probe is repeated under a limit. Replies count against the replier's limit too."""
_RESERVED_S: Final = 0.1
"""How long `reserve` keeps room free for the rest of a series of probes. Such a series takes at most 60 ms."""
_STARVED_S: Final = 2 * COUNTED_S
"""If claims have waited this long for room under the limit, replies to clients are dropped to make room.

If they still wait after twice this time, the room is taken by frames that cannot be held back, such as the kernel's. A
claim may then fill more of the limit (`Use.OVERDUE_CLAIM`).
"""


class Use(Enum):
    """The purpose of a frame. It decides up to which share of the limit the frame may be sent (see _PERCENT)."""

    REPLY = auto()
    GREETING = auto()
    """A hello frame that asks other speakers for their MACs, or the reply to one.

    It is urgent: if the network strips signatures, an address's owner can be recognised only by its MAC.
    """
    ANNOUNCEMENT = auto()
    """The first gratuitous ARP for an address. It may use the room that `ArpLimit.reserve` has kept free."""
    CLAIM = auto()
    """The probes that check whether an address is free, before this node takes it over."""
    OVERDUE_CLAIM = auto()
    """A claim's probes after a long wait, as when the kernel's own ARP replies keep using up the share of CLAIM."""
    ROUTINE = auto()
    """Other hellos, probes of members and links, an address's second gratuitous ARP, and unicast ARP updates."""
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
"""A frame may be sent only while the last second's frames, including it, stay within this percentage of the limit.

The remainder is left for frames that cannot wait: the kernel's own, and replies to other speakers' probes.
"""


class _Port:
    """For one switch port, when each recent frame stops counting, sorted. `with_reserved` includes reserved frames."""

    __slots__ = ("sent", "with_reserved")

    def __init__(self) -> None:
        self.sent: list[float] = []
        self.with_reserved: list[float] = []


class ArpLimit:
    """Counts the frames of the last second, and says when more may follow. Times are monotonic seconds.

    Interfaces with the same MAC, such as VLANs, count as one switch port. If any port is full, frames wait on all.
    """

    def __init__(self) -> None:
        self.frames_per_s = 0
        """The switch's limit. With 0 there is none, and nothing is counted or delayed."""
        self._interfaces: Mapping[int, InterfaceView] = {}
        self._ports: dict[bytes, _Port] = {}
        self._now = -inf
        self._owed = 0
        """How many announcements may be sent at once even if the limit is reached (see `owe_announcements`)."""
        self._claims_wait_since = -inf
        self._claims_wait_until = -inf

    def set_interfaces(self, interfaces: Mapping[int, InterfaceView], now: float) -> None:
        """Set the interfaces in use.

        A removed interface's recent frames keep counting, because it may return at once.
        """
        self._interfaces = interfaces
        self._now = now
        self._ports = {mac: port for mac, port in self._ports.items() if port.with_reserved[-1] > now}

    def observe(self, now: float) -> None:
        """Set the current time, which the methods without a `now` parameter use."""
        self._now = now

    def slowed(self, interval_s: float) -> float:
        """Return the interval at which to repeat a probe: `interval_s`, but at least SLOW_S under a limit."""
        return max(interval_s, SLOW_S) if self.frames_per_s else interval_s

    def free_at(self, use: Use, frames: int = 1) -> float:
        """Return the earliest time at which `frames` frames of this `use` fit under the limit. It may be in the past.

        A future time is only an estimate, because other frames may take the room. So call this method again then.
        """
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

    def request_claim_time(self, frames: int) -> float:
        """Return when a claim's frames may be sent, and hold back less urgent frames until then to leave it room."""
        overdue = self._claims_wait_since + 2 * _STARVED_S < self._now <= self._claims_wait_until
        at = self.free_at(Use.OVERDUE_CLAIM if overdue else Use.CLAIM, frames)
        if at <= self._now or self._claims_wait_until < self._now:
            self._claims_wait_since = self._now
        if at > self._now:
            self._claims_wait_until = max(self._claims_wait_until, at + _RESERVED_S)
        return at

    def count(self, interface: int) -> None:
        """Count a frame that is sent now."""
        port = self._ensure_port(interface)
        if port is not None:
            self._add(port.sent, COUNTED_S)
            self._add(port.with_reserved, COUNTED_S)

    def owe_announcements(self, frames: int) -> None:
        """Exempt the next `frames` announcements from the limit, even if other frames took their reserved room."""
        self._owed += frames

    def count_gratuitous(self, interface: int) -> None:
        """Count a gratuitous frame that is sent now."""
        self._owed = max(0, self._owed - 1)
        self.count(interface)

    def reserve(self, interfaces: Iterable[int], frames: int) -> None:
        """Keep room on each interface for frames that are about to follow."""
        for interface in interfaces:
            port = self._ensure_port(interface)
            if port is None:
                continue
            for _ in range(frames):
                self._add(port.with_reserved, _RESERVED_S)

    def filter_reply(
        self, view: InterfaceView, frame: bytes, reply: bytes | DropReason
    ) -> bytes | DropReason:
        """Return `reply` to a received `frame`, or a DropReason if the limit has no room. Count the kernel's reply too.

        Only replies to clients are dropped, because clients ask again. A speaker's probe always gets its reply, or that
        speaker would conclude that the address is free, and take it.
        """
        if isinstance(arp.answer(frame, view.mac, [own.packed for own in view.addresses]), bytes):
            self.count(view.index)
        if isinstance(reply, bytes):
            if self.free_at(Use.REPLY) > self._now and not _is_probe(frame):
                return DropReason.ARP_LIMIT
            self.count(view.index)
        return reply

    def _ensure_port(self, interface: int) -> _Port | None:
        if not self.frames_per_s or interface not in self._interfaces:
            return None
        return self._ports.setdefault(self._interfaces[interface].mac, _Port())

    def _add(self, times: list[float], seconds: float) -> None:
        insort(times, self._now + seconds)
        del times[: -self.frames_per_s]


def _is_probe(frame: bytes) -> bool:
    """Whether an ARP request may be another speaker's probe."""
    # Some networks strip the signature. The probe can then be recognised only by its special sender IP.
    request = arp.parse(frame)
    if not isinstance(request, Said):
        return False
    sender = request.sender_ip
    return is_unspecified(sender) or echo.is_echo(sender) or signed.read(arp.trailer(frame)) is not None
