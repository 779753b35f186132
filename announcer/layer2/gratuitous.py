"""Schedules the bursts of gratuitous announcements, under one rate limit for all addresses. Sans-IO.

The announcements also let two nodes notice that both answer for an address. After a takeover, up to MEMBERS_AT_ONCE
addresses are announced every 0.3 s for that purpose. For further addresses, a duplicate owner is noticed at the next
regular frame, up to 1.1 s later. Once the burst has ended, after 4.4 s, it is noticed at the next ARP or NDP request.
"""

import heapq
from collections.abc import Iterable
from typing import Final, NamedTuple

from announcer.layer2.priority import LAST_TURN
from announcer.layer2.segment.arplimit import ArpLimit, Use
from announcer.layer2.segment.requesters import Requester
from announcer.layer2.wire.frame import REPLY, REQUEST

FRAMES_PER_S: Final = 10_000
"""The default limit of gratuitous frames per second. It takes about 5 Mbit/s, and half of one core."""
FRAMES_PER_S_ALLOWED: Final = 1, 50_000
_AT_ONCE_S: Final = 0.01
"""The depth of the rate limit's token bucket: this many seconds' worth of frames may be sent back to back."""
FRAMES_S: Final[tuple[float, ...]] = (0.0, 0.1, 0.3, 1.1, 2.2, 3.3, 4.4)
"""When the frames of a burst are sent, in seconds after its start.
MetalLB sends every 1.1 s for 5 s. The two early repeats replace frames that are lost while a switch still learns.
"""
MEMBERS_S: Final[tuple[float, ...]] = (0.0, 0.1, 0.3, 0.6, 0.9, 1.2, 1.5, 1.8, 2.1, 2.4, 3.3, 4.4)
"""A denser schedule than FRAMES_S, to reach a previous owner or a successor whose link was briefly down.
Announcements are used instead of probes, which a switch with ARP suppression would answer from its cache.

The dense part covers the time in which that node may be unaware of its outage. A takeover comes at least 0.5 s after a
link fails, and the node detects the failure within 2.8 s (announcer/layer2/segment/linkcheck.py). Where it cannot,
announcer/layer2/claims/healprobes.py notices when the link is back.
"""
MEMBERS_FOR_S: Final = 2.4
MEMBERS_AT_ONCE: Final = 16
"""The most addresses that may start the denser announcement schedule MEMBERS_S within MEMBERS_FOR_S seconds."""
DIRECTED_S: Final = (0.0, 1.0)
"""When single hosts get a unicast frame that updates their ARP or NDP cache, in seconds after a burst's start.
A host that replies to the first frame does not get the second.
"""
_DIRECTED_STEP: Final = 1
"""The sort key of unicast ARP or NDP updates in the send queue. They rank with a burst's second broadcast."""
_USES: Final = {0: Use.ANNOUNCEMENT, _DIRECTED_STEP: Use.ROUTINE}
"""The priority under --arp-limit of a burst's first two steps. All later steps have the lowest, `Use.REPEAT`."""


class Due(NamedTuple):
    """A gratuitous ARP or NDP frame to send now: a broadcast, or a unicast if `to` names a host.

    `step` numbers the broadcasts of a burst. `for_members`: every member must be able to verify the frame's signature.
    `periodic`: the frame is a repeat at a fixed interval (announcer/layer2/periodic.py), and not part of a burst.
    """

    address: bytes
    interface: int
    operation: int
    step: int = 0
    to: Requester | None = None
    for_members: bool = False
    periodic: bool = False


class _Burst:
    """The series of gratuitous frames for one address on one interface.

    `waits` is true while the first frame is still queued. `answered` lists the hosts that replied to a unicast frame
    of the burst. Each queued frame refers to its `_Burst` object, and is discarded if a newer burst has replaced that
    object.
    """

    __slots__ = ("answered", "priority", "started", "times", "waits")

    def __init__(self, started: float, priority: int) -> None:
        self.started = started
        self.priority = priority
        self.waits = True
        self.times = FRAMES_S
        self.answered: tuple[bytes, ...] = ()

    def next_at(self, now: float) -> float | None:
        """The time of the burst's next frame after `now`, or None after the last one."""
        return next((self.started + offset for offset in self.times if self.started + offset > now), None)


class _Entry(NamedTuple):
    """A queued gratuitous frame. The order of the fields is the sort order of the queue.

    `step` counts the earlier broadcasts of the frame's burst. An entry with `placeholder` sends nothing. It delays the
    burst's deletion, which would otherwise cancel the burst's first unicast frames while they are still queued.
    """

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
    """A rate-limited queue for all bursts of gratuitous frames.

    A burst begins with one frame of each of the `forms` (request, reply), because some hosts learn from only one.
    Later frames cover packet loss, in alternating forms. A burst may include unicast updates for single hosts.

    At most `frames_per_s` frames are sent per second, and at most `burst` at once, or fewer at a low rate. Every
    address's first frame precedes all second frames. Within each step, priority decides
    (announcer/layer2/priority.py). A first frame is sent however late it is, but any other is skipped if it is too
    late. The frames also wait for `limit`, which they share with all other ARP frames.
    """

    def __init__(
        self,
        *,
        frames_per_s: float,
        burst: int,
        now: float,
        forms: tuple[int, ...] = (REQUEST, REPLY),
        limit: ArpLimit | None = None,
    ) -> None:
        self._limit = limit or ArpLimit()
        self._forms = forms
        self._burst = burst
        self.set_rate(frames_per_s)
        self._allowed_at = now - self._saved
        self._bursts: dict[int, dict[bytes, _Burst]] = {}
        self._waiting: list[tuple[float, _Entry]] = []
        self._ready: list[_Entry] = []
        self._for_members: dict[bytes, float] = {}
        """The addresses that use the denser schedule MEMBERS_S, and until when."""
        self._serial = 0

    def set_rate(self, frames_per_s: float) -> None:
        """Set the rate limit for gratuitous frames."""
        self._interval = 1.0 / frames_per_s
        self._saved = (max(1, min(self._burst, int(frames_per_s * _AT_ONCE_S))) - 1) * self._interval

    @property
    def allowed_at(self) -> float:
        """When the rate limit allows the next frame.

        After `take(now)`, it is later than `now` if a frame still waits.
        """
        if not self._limit.frames_per_s:
            return self._allowed_at
        use = _USES.get(self._ready[0].step, Use.REPEAT) if self._ready else Use.REPEAT
        return max(self._allowed_at, self._limit.free_at(use))

    def count_frame(self, interface: int) -> None:
        """Count one frame against the rate limits."""
        self._limit.count_gratuitous(interface)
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
        """Begin a burst at `now`, replacing any running burst for the same address and interface.

        Each host in `directed` also gets unicast updates, at the times in DIRECTED_S.
        """
        self._begin(address, interface, _Burst(now, priority), now, directed)

    def repeat(
        self, address: bytes, interface: int, *, now: float, directed: Iterable[Requester] = ()
    ) -> None:
        """Announce an address again: broadcast one frame of each form now, and update each host in `directed`.

        A running burst starts again. An address without a burst gets the lowest priority, so that frequent repeats
        cannot delay other addresses. An address that still waits for its first frame keeps its queue position.
        """
        before = self._bursts.get(interface, {}).get(address)
        if before is not None and before.waits:
            return
        priority = before.priority if before is not None else LAST_TURN
        # Restart the full series of frames only if the running burst's schedule extends beyond `now`. Testing for a
        # queued frame instead would turn two quick one-off repeats into a full series.
        begins_again = before is not None and before.next_at(now) is not None
        burst = _Burst(now if begins_again else now - FRAMES_S[-1], priority)
        self._begin(address, interface, burst, now, directed)

    def tell_members(self, address: bytes, interface: int, *, now: float) -> None:
        """Switch a new burst to the denser schedule MEMBERS_S, unless MEMBERS_AT_ONCE addresses already use it."""
        burst = self._bursts.get(interface, {}).get(address)
        self._for_members = {member: until for member, until in self._for_members.items() if until > now}
        full = len(self._for_members) >= MEMBERS_AT_ONCE and address not in self._for_members
        if burst is not None and not full:
            self._for_members[address] = now + MEMBERS_FOR_S
            burst.started = now
            burst.times = MEMBERS_S

    def record_answer(self, address: bytes, interface: int, host: bytes) -> None:
        """Record that a host has replied to its unicast update, so that it gets no second one."""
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
        """Cancel all bursts."""
        self._bursts.clear()
        self._waiting.clear()
        self._ready.clear()
        self._for_members.clear()

    def skip_overdue(self, now: float) -> None:
        """Skip the frames that were due before `now`. While this process stalled, another node may have taken over."""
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
        """Return the earliest time at which `take` may return a frame (monotonic seconds), or None for never."""
        if self._ready:
            return self.allowed_at
        return self._waiting[0][0] if self._waiting else None

    def take(self, now: float) -> list[Due]:
        """Return the frames to send now, as many as the rate limit allows."""
        while self._waiting and self._waiting[0][0] <= now:
            heapq.heappush(self._ready, heapq.heappop(self._waiting)[1])
        # A token bucket, stored as the earliest time of the next frame. Idle time earns at most `_saved` of credit.
        self._allowed_at = max(self._allowed_at, now - self._saved)
        frames: list[Due] = []
        while self._ready and self.allowed_at <= now:
            entry = heapq.heappop(self._ready)
            if not self._alive(entry):
                continue
            due = self._advance(entry, now)
            if due is not None:
                self.count_frame(due.interface)
                frames.append(due)
        return frames

    def _advance(self, entry: _Entry, now: float) -> Due | None:
        """Advance the entry's burst and return its frame, or None if the frame is too late or no longer needed."""
        address = entry.address
        interface = entry.interface
        burst = entry.burst
        step = entry.step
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
        """Queue the burst's next frame, or delete the burst if it has no more."""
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
