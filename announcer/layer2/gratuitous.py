"""Schedules the bursts of gratuitous announcements, under one rate limit for all addresses. Sans-IO.

After a takeover, only MEMBERS_AT_ONCE addresses at a time are re-announced to the members every 0.3 s. A second
owner of another address is noticed at the next gratuitous frame, up to 1.1 s later. After the last frame, at
4.4 s, it is noticed at the next request.
"""

import heapq
from collections.abc import Iterable
from typing import Final, NamedTuple

from announcer.layer2.priority import LAST_TURN
from announcer.layer2.segment.requesters import Requester
from announcer.layer2.wire.frame import REPLY, REQUEST

FRAMES_PER_S: Final = 10_000
"""Gratuitous frames a second at most: about 5 Mbit/s, and half of one core."""
FRAMES_PER_S_ALLOWED: Final = 1, 50_000
_AT_ONCE_S: Final = 0.01
"""What the pace allows in this time may leave at once."""
FRAMES_S: Final[tuple[float, ...]] = (0.0, 0.1, 0.3, 1.1, 2.2, 3.3, 4.4)
"""Seconds after the start of a burst: MetalLB's rounds every 1.1 s while under 5 s, and two early ones for frames lost
while a switch still learns."""
MEMBERS_S: Final[tuple[float, ...]] = (0.0, 0.1, 0.3, 0.6, 0.9, 1.2, 1.5, 1.8, 2.1, 2.4, 3.3, 4.4)
"""The same where members are to hear of it for a while: an owner or successor may have been there unheard. They ask nobody: a
switch that suppresses broadcasts would answer from its cache. A node whose link stays dead finds out within 2.8 s
(announcer/layer2/segment/linkcheck.py), and nobody follows it within the first half second; where it cannot find out, the wire
tells when it is back (announcer/layer2/claims/healprobes.py)."""
MEMBERS_FOR_S: Final = 2.4
MEMBERS_AT_ONCE: Final = 16
"""How long that takes, and of how many addresses members are told so at a time."""
DIRECTED_S: Final = (0.0, 1.0)
"""Seconds after the start of a burst at which single hosts are told; the second time only those that did not answer."""
_DIRECTED_STEP: Final = 1
"""After the first frame of every address that is due, beside the second."""


class Due(NamedTuple):
    """A frame to send now: to everybody, the `step`-th that its burst has for all, or a request to one host. `for_members`: each of
    them is to understand it. `periodic`: it belongs to no burst (announcer/layer2/periodic.py)."""

    address: bytes
    interface: int
    operation: int
    step: int = 0
    to: Requester | None = None
    for_members: bool = False
    periodic: bool = False


class _Burst:
    """The frames of one address on one interface; a heap entry of a replaced burst is told by identity. `waits`: its first frame
    has not had its turn yet; `answered`: the single hosts that need not be told again."""

    __slots__ = ("answered", "priority", "started", "times", "waits")

    def __init__(self, started: float, priority: int) -> None:
        self.started = started
        self.priority = priority
        self.waits = True
        self.times = FRAMES_S
        self.answered: tuple[bytes, ...] = ()

    def next_at(self, now: float) -> float | None:
        """When the first frame is due whose time has not come yet, None after the last one."""
        return next((self.started + offset for offset in self.times if self.started + offset > now), None)


class _Entry(NamedTuple):
    """The next frame of a burst; the fields are in the order that decides whose turn it is. `step` counts the frames to all that
    went before it. `placeholder`: it is no frame, and only keeps the burst until single hosts have had their turn."""

    step: int
    priority: int
    due: float
    serial: int
    address: bytes
    interface: int
    burst: _Burst
    to: Requester | None = None
    placeholder: bool = False


class GratuitousSchedule:
    """Bursts under way. Each begins with a frame of each of the `forms`, since some hosts learn from one alone; those that follow
    are for hosts that missed these, and the forms take turns. A burst may tell single hosts as well.

    At most `frames_per_s` frames a second leave, `burst` of them at once, fewer at a slow pace. The first frame of every
    address goes before the second of any, of the first ones that of a lower turn (announcer/layer2/priority.py), and so with
    the second ones. The first one is sent however late it is; any other that comes too late for its time is left out.
    """

    def __init__(
        self, *, frames_per_s: float, burst: int, now: float, forms: tuple[int, ...] = (REQUEST, REPLY)
    ) -> None:
        self._forms = forms
        self._burst = burst
        self.set_rate(frames_per_s)
        self._allowed_at = now - self._saved
        self._bursts: dict[int, dict[bytes, _Burst]] = {}
        self._waiting: list[tuple[float, _Entry]] = []
        self._ready: list[_Entry] = []
        self._for_members: dict[bytes, float] = {}
        """Addresses of which members are told, and until when."""
        self._serial = 0

    def set_rate(self, frames_per_s: float) -> None:
        """Let so many frames a second leave from now on."""
        self._interval = 1.0 / frames_per_s
        self._saved = (max(1, min(self._burst, int(frames_per_s * _AT_ONCE_S))) - 1) * self._interval

    @property
    def allowed_at(self) -> float:
        """When the pace allows the next frame. After `take(now)`, that is later than `now` if a burst still waits."""
        return self._allowed_at

    def count_frame(self) -> None:
        """Count one frame against the pace."""
        self._allowed_at += self._interval

    def start(
        self,
        address: bytes,
        interface: int,
        *,
        now: float,
        priority: int = LAST_TURN,
        directed: Iterable[Requester] = (),
    ) -> None:
        """Begin a burst at `now`; one that is under way for the same address and interface begins again.

        The hosts in `directed` are each sent a request of their own DIRECTED_S after its start.
        """
        self._begin(address, interface, _Burst(now, priority), now, directed)

    def repeat(
        self, address: bytes, interface: int, *, now: float, directed: Iterable[Requester] = ()
    ) -> None:
        """Send one frame of each form now, and one to each host in `directed`.

        A burst that is under way starts again. An address without a burst gets the last turn, so that frequent repeats cannot
        delay other addresses. One that still waits for its first frame keeps its place."""
        before = self._bursts.get(interface, {}).get(address)
        if before is not None and before.waits:
            return
        priority = before.priority if before is not None else LAST_TURN
        # One that only waits for the pace, and has no frame to come, is no burst under way: a repeat on its heels would begin one.
        begins_again = before is not None and before.next_at(now) is not None
        burst = _Burst(now if begins_again else now - FRAMES_S[-1], priority)
        self._begin(address, interface, burst, now, directed)

    def tell_members(self, address: bytes, interface: int, *, now: float) -> None:
        """Have the burst that has just begun go on for members, unless that is so for many addresses already."""
        burst = self._bursts.get(interface, {}).get(address)
        self._for_members = {one: until for one, until in self._for_members.items() if until > now}
        full = len(self._for_members) >= MEMBERS_AT_ONCE and address not in self._for_members
        if burst is not None and not full:
            self._for_members[address] = now + MEMBERS_FOR_S
            burst.started, burst.times = now, MEMBERS_S

    def answered(self, address: bytes, interface: int, host: bytes) -> None:
        """A single host that was told of the address has answered, and so has learnt of it."""
        burst = self._bursts.get(interface, {}).get(address)
        if burst is not None and host not in burst.answered:
            burst.answered += (host,)

    def _begin(
        self, address: bytes, interface: int, burst: _Burst, now: float, directed: Iterable[Requester]
    ) -> None:
        self._bursts.setdefault(interface, {})[address] = burst
        self._enqueue(0, now, address, interface, burst)
        for host in directed:
            for offset in DIRECTED_S:
                self._enqueue(_DIRECTED_STEP, now + offset, address, interface, burst, to=host)

    def stop_address(self, address: bytes) -> None:
        """Send nothing more for the address."""
        self._for_members.pop(address, None)
        for bursts in self._bursts.values():
            bursts.pop(address, None)

    def stop_interface(self, interface: int) -> None:
        """Send nothing more on the interface."""
        self._bursts.pop(interface, None)

    def clear(self) -> None:
        """Send nothing more."""
        self._bursts.clear()
        self._waiting.clear()
        self._ready.clear()
        self._for_members.clear()

    def skip_overdue(self, now: float) -> None:
        """Leave out every frame that was due before `now`: after a stall it would tell what was true long ago."""
        entries = [*self._ready, *(entry for _, entry in self._waiting)]
        self._ready.clear()
        self._waiting.clear()
        for entry in entries:
            if not self._alive(entry):
                continue
            if entry.due < now and entry.to is None:
                entry.burst.waits = False
                self._schedule_next(entry, entry.step, now)
            elif entry.due >= now:
                heapq.heappush(self._waiting, (entry.due, entry))

    def next_deadline(self) -> float | None:
        """Return when `take` has something to give at the earliest (monotonic seconds), None for never."""
        if self._ready:
            return self._allowed_at
        return self._waiting[0][0] if self._waiting else None

    def take(self, now: float) -> list[Due]:
        """Return the frames to send now, as many as the pace allows."""
        while self._waiting and self._waiting[0][0] <= now:
            heapq.heappush(self._ready, heapq.heappop(self._waiting)[1])
        # The pace as a time from which the next frame may go; idle time counts for a burst at most.
        self._allowed_at = max(self._allowed_at, now - self._saved)
        frames: list[Due] = []
        while self._ready and self._allowed_at <= now:
            entry = heapq.heappop(self._ready)
            if self._alive(entry) and (due := self._next(entry, now)) is not None:
                self.count_frame()
                frames.append(due)
        return frames

    def _next(self, entry: _Entry, now: float) -> Due | None:
        """The frame of an entry whose turn has come, None where it comes too late, or nobody needs it any more."""
        address, interface, burst, step = entry.address, entry.interface, entry.burst, entry.step
        late = bool(step) and now >= entry.due + FRAMES_S[-1]
        if entry.to is not None:
            needed = not late and entry.to.address not in burst.answered
            return Due(address, interface, REQUEST, to=entry.to) if needed else None
        burst.waits = False
        if late or entry.placeholder:
            self._schedule_next(entry, step, now)
            return None
        if step + 1 < len(self._forms):
            self._enqueue(step + 1, entry.due, address, interface, burst, ready=True)
        elif step < _DIRECTED_STEP and burst.next_at(now) is None:
            self._enqueue(_DIRECTED_STEP, entry.due, address, interface, burst, ready=True, placeholder=True)
        else:
            self._schedule_next(entry, step + 1, now)
        for_members = burst.times is MEMBERS_S and step >= len(self._forms)
        return Due(address, interface, self._forms[step % len(self._forms)], step, for_members=for_members)

    def _alive(self, entry: _Entry) -> bool:
        return self._bursts.get(entry.interface, {}).get(entry.address) is entry.burst

    def _schedule_next(self, entry: _Entry, step: int, now: float) -> None:
        """Have the burst go on at its next time, or end."""
        due = entry.burst.next_at(now)
        if due is not None:
            self._enqueue(step, due, entry.address, entry.interface, entry.burst)
            return
        bursts = self._bursts[entry.interface]
        del bursts[entry.address]
        if not bursts:
            del self._bursts[entry.interface]

    def _enqueue(
        self,
        step: int,
        due: float,
        address: bytes,
        interface: int,
        burst: _Burst,
        *,
        ready: bool = False,
        to: Requester | None = None,
        placeholder: bool = False,
    ) -> None:
        self._serial += 1
        entry = _Entry(step, burst.priority, due, self._serial, address, interface, burst, to, placeholder)
        if ready:
            heapq.heappush(self._ready, entry)
        else:
            heapq.heappush(self._waiting, (due, entry))
