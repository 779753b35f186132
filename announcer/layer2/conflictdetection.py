"""Address conflict detection (RFC 5227): finds other machines that use our addresses, and defends those. Sans-IO.

An owner asks the segment for its own addresses in turn. Whoever else answers is looked at for IDENTIFY_S first: a member may
become known by its MAC meanwhile, and a host that answers for an address that nobody has answers for everything.
docs/decisions/023-other-machines.md gives the reasons.
"""

from collections import OrderedDict
from collections.abc import Callable, Collection
from typing import Final

from announcer.layer2.claims.states import Alarm
from announcer.layer2.conflicts import Contest, Who
from announcer.layer2.messages import ForeignAnswer
from announcer.layer2.ratelimit import RateLimiter
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.places import Places
from announcer.layer2.wire.frame import REPLY, Said, unpacked
from announcer.layer2.wire.signed import NONCE_BYTES

PROBE_S: Final = 1.0
"""Between two questions for own addresses at least."""
RING_PROBES_PER_S: Final = 5
"""Such questions of all members together in a second: each is a broadcast that every host has to read."""
ROUND_S: Final = 5.0
"""Between two questions for the same address at least."""
IDENTIFY_S: Final = 1.0
"""How long whoever else answers is looked at before it is told of."""
DEFEND_S: Final = 10.0
"""Between two announcements of an address against another machine at least (DEFEND_INTERVAL, RFC 5227 section 1.1)."""
DEFENCES: Final = 6
"""Announcements against it: what goes on after that is no mistake that it would correct."""
OVER_S: Final = 30.0
OVER_PROBES: Final = 3
"""How long nobody else was heard with an address, and how many questions for it only we have answered, before that counts as over."""
ALARM_S: Final = 60.0
"""Seconds between two ForeignAnswer events for the same address and MAC at least."""
MAX_ALARMED: Final = 1_000
"""Pairs of address and MAC told of within ALARM_S, and as many looked at, at most: anybody on the segment can make up more."""
MAX_CONTESTS: Final = 4_096
MAX_PROXIES: Final = 64
PROXY_S: Final = 600.0
"""Hosts remembered for answering for everything, and for how long."""
TEST_S: Final = 0.5
"""Between two questions for an address that nobody has."""
_CONTESTS: Final = (Who.HOST, Who.OTHER_RING, Who.EVERYTHING)


class _Contest:
    """An address that another machine uses as well. `unanswered`: our questions since it was `heard`."""

    __slots__ = ("defended", "heard", "mac", "times", "unanswered")

    def __init__(self) -> None:
        self.mac = b""
        self.heard = 0.0
        self.unanswered = 0
        self.defended = float("-inf")
        self.times = 0


class ConflictDetector:
    """Who else says that it has addresses of ours. Times are monotonic seconds, addresses packed.

    `take_events` has what to tell, `take_defended` the addresses to announce once more.
    """

    def __init__(
        self, neighbours: Neighbours, places: Places, entropy: Callable[[int], bytes], *, now: float
    ) -> None:
        self._neighbours = neighbours
        self._places = places
        self._entropy = entropy
        self._pending: OrderedDict[tuple[bytes, bytes], tuple[float, Alarm, bytes | None]] = OrderedDict()
        """Until when, by address and MAC, and which plain member it was at first."""
        self._limiter: RateLimiter[tuple[bytes, bytes, Contest]] = RateLimiter(
            again_s=ALARM_S, most=MAX_ALARMED
        )
        self._contests: dict[bytes, _Contest] = {}
        self._proxies: OrderedDict[bytes, float] = OrderedDict()
        self._test = b""
        """The address that nobody has."""
        self._tested = float("-inf")
        self._last_probe = (b"", b"")
        """The address asked for last, and the nonce."""
        self._probe_at = now + ROUND_S
        self._round: list[bytes] = []
        self._round_at = now + ROUND_S
        self._contested_next = False
        self._events: list[ForeignAnswer] = []
        self._defended: list[bytes] = []

    # What is heard

    def alarm(self, alarm: Alarm, now: float) -> None:
        """Somebody says to have an address of ours."""
        key = alarm.address, alarm.mac
        if key in self._pending or len(self._pending) >= MAX_ALARMED:
            return
        self._pending[key] = now + IDENTIFY_S, alarm, self._places.plain_with(alarm.mac)
        if not alarm.marked and not self._answers_everything(alarm.mac, now):
            self._test_for_proxy(alarm.address, now)

    def tested(self, frame: Said, now: float) -> bool:
        """Whether a frame answers for the address that nobody has."""
        if frame.operation != REPLY or not self._test or frame.sender_ip != self._test:
            return False
        self._proxies[frame.sender_mac] = now
        self._proxies.move_to_end(frame.sender_mac)
        if len(self._proxies) > MAX_PROXIES:
            self._proxies.popitem(last=False)
        return True

    def nonce(self, address: bytes) -> bytes:
        """The nonce of our last question for an own address, empty where it was for another one."""
        asked, nonce = self._last_probe
        return nonce if asked == address else b""

    def forget(self, address: bytes) -> None:
        """The address is announced here no more, or nobody else uses it: whoever does again is told of at once."""
        contest = self._contests.pop(address, None)
        if contest is not None:
            for response in Contest:
                self._limiter.forget((address, contest.mac, response))

    # Time

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do. Questions wait for the next look at the links (`ask`)."""
        return next(iter(self._pending.values()))[0] if self._pending else None

    def handle_timer(self, announced: Collection[bytes], now: float) -> None:
        """Judge those that were looked at for long enough."""
        while self._pending:
            due, alarm, plain = next(iter(self._pending.values()))
            if now < due:
                return
            self._pending.popitem(last=False)
            self._classify(alarm, announced, now, plain=plain)

    def ask(self, announced: Collection[bytes], now: float) -> None:
        """Ask for the next own address, if it is time; to be called every PROBE_S."""
        if now < self._probe_at or not announced:
            return
        # All members together ask no more often than few do.
        self._probe_at = now + max(0.0, (self._neighbours.ring.living + 1) / RING_PROBES_PER_S - PROBE_S / 2)
        address = self._next(announced, now)
        if address is None:
            return
        self._last_probe = address, self._entropy(NONCE_BYTES)
        for index in self._neighbours.selection.home(address):
            self._neighbours.sender.probe(index, address, self._last_probe[1], anonymous=True)

    def take_events(self) -> list[ForeignAnswer]:
        """Return what to tell since the last call."""
        events, self._events = self._events, []
        return events

    def take_defended(self) -> list[bytes]:
        """Return the addresses to announce once more."""
        defended, self._defended = self._defended, []
        return defended

    # Inside

    def _next(self, announced: Collection[bytes], now: float) -> bytes | None:
        """Whose turn it is: every other question is for an address that another machine uses, if there is one."""
        self._contested_next = not self._contested_next
        if self._contests and self._contested_next:
            address = next(iter(self._contests))
            contest = self._contests[address] = self._contests.pop(address)
            if contest.unanswered >= OVER_PROBES and now - contest.heard >= OVER_S:
                self.forget(address)
                self._events.append(ForeignAnswer(unpacked(address), contest.mac, b"", contest=Contest.OVER))
            contest.unanswered += 1
            return address
        if not self._round and now >= self._round_at:
            self._round = list(announced)
            self._round_at = now + ROUND_S
        while self._round:
            if (address := self._round.pop()) in announced:
                return address
        return None

    def _test_for_proxy(self, address: bytes, now: float) -> None:
        """Ask for an address that nobody has: a link-local one, since whoever has one asked for it before (RFC 3927, section 2.1), or by
        NDP one of 2^64 beside the address."""
        if now - self._tested < TEST_S:
            return
        self._tested = now
        if self._neighbours.sender.wire.version == 4:
            high, low = self._entropy(2)
            self._test = bytes((169, 254, 1 + high % 254, low))
        else:
            self._test = address[:8] + self._entropy(8)
        for index in self._neighbours.selection.home(address):
            self._neighbours.sender.probe_unsigned(index, self._test)

    def _classify(
        self, alarm: Alarm, announced: Collection[bytes], now: float, *, plain: bytes | None = None
    ) -> None:
        who, member = self._who(alarm, now, plain)
        if member and who is Who.MEMBER and not self._neighbours.members.find_signing(member):
            # It answered as a responder that nobody knew yet.
            return
        contest = Contest.NONE
        if alarm.address in announced and who in _CONTESTS:
            contest = self._contend(alarm, who, now)
        if self._limiter.tell((alarm.address, alarm.mac, contest), now) is not None:
            self._events.append(ForeignAnswer(unpacked(alarm.address), alarm.mac, member, who, contest))

    def _who(self, alarm: Alarm, now: float, plain: bytes | None) -> tuple[Who, bytes]:
        """Who it is, and which member; `plain`: which plain member it was at first, who may have left since."""
        if alarm.marked:
            return Who.OTHER_RING, b""
        member = self._neighbours.members.member_with(alarm.mac, now)
        if member is not None:
            return Who.MEMBER, member
        if self._answers_everything(alarm.mac, now):
            return Who.EVERYTHING, b""
        known = self._places.plain_with(alarm.mac)
        if known is None and plain is None:
            return Who.HOST, b""
        return Who.PLAIN, known or plain or b""

    def _answers_everything(self, mac: bytes, now: float) -> bool:
        return now - self._proxies.get(mac, float("-inf")) < PROXY_S

    def _contend(self, alarm: Alarm, who: Who, now: float) -> Contest:
        """Another machine uses an address that is announced here: what to do against it."""
        contest = self._contests.get(alarm.address)
        if contest is None:
            if len(self._contests) >= MAX_CONTESTS:
                return Contest.NONE
            contest = self._contests[alarm.address] = _Contest()
        contest.mac, contest.heard, contest.unanswered = alarm.mac, now, 0
        if who is Who.EVERYTHING:
            return Contest.NONE
        if now - contest.defended >= DEFEND_S and contest.times < DEFENCES:
            contest.times += 1
            contest.defended = now
            self._defended.append(alarm.address)
        elif contest.times >= DEFENCES and now - contest.defended >= DEFEND_S:
            return Contest.GIVEN_UP
        return Contest.DEFENDED
