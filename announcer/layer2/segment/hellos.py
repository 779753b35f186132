"""Schedules hellos: gratuitous ARP or NDP frames for a node's own address, which tell members its MAC. Sans-IO.

Members send a hello when an interface comes up and every HELLO_S, so their MACs are known before they are needed. A
*greeting* is a unicast hello in response to a hello.
"""

from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from itertools import islice
from math import inf
from typing import Final

from announcer.layer2.segment.linkprobes import LinkProbes
from announcer.layer2.segment.membertable import HELLO_S, MemberTable, SegmentMember
from announcer.layer2.segment.ringmembers import MANY, RingMembers
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Signer

MEET_S: Final = 0.5
"""How long to wait for a new member to announce its MAC, before this node prompts it with a broadcast.
The wait doubles after each attempt, because the member may be on another segment. With a lower value, a join causes
needless broadcasts from all members. With a higher one, a lost frame delays handovers for longer.
"""
ONE_HELLO_S: Final = 0.05
"""A member's announcements of its MAC within this time are treated as copies: it sends one for each signing key.
With a lower value, this node may reply to each copy. With a higher one, it may ignore a real retry.
"""
SEEK_S: Final = 0.3
"""The interval between extra broadcasts of this node's MAC, while a member is known from gossip but not on layer 2.

The link to that member may be dead, so both nodes may announce the same address. With a higher value, both keep
answering for longer after the link is back. These broadcasts request no reply from other members.
"""
SOUGHT_S: Final = 10.0
"""For how long this node broadcasts its MAC every SEEK_S, to find a live member whose ARP or NDP frames are missing.
A link that returns later is noticed only at a regular, less frequent broadcast. A higher value costs broadcasts
wherever members are on different segments.
"""
YOUNG_S: Final = 60.0
"""For this long after it joins the ring, a speaker searches intensively for members whose MACs it does not know.
It sends extra broadcasts, and requests replies. Without this limit, each speaker that starts on another segment would
make all speakers on this segment search. With a lower value, a speaker whose link comes up late may miss its search.
"""
CALL_S: Final = 1.0
"""The minimum interval between the hello broadcasts that check whether an unknown host is a member.

Every member answers each of them, so a lower value lets a conflicting host cause more traffic.
"""
REUNITED_S: Final = 1.0
"""The minimum interval between the broadcasts that this node sends when a member declared dead replies again.
Many members may return at once after a partition, so a lower value causes a burst of broadcasts.
"""
STARTING_S: Final = 1.0
"""For at most this long after its start, a speaker sets FLAG_STARTING when it broadcasts its MAC.
The flag keeps other members from mistaking the start for a healed partition
(docs/internals/layer2.md#a-start-is-no-healed-partition). With a lower value, the time may be over before the responder
knows its interfaces. With a higher one, a short partition can be mistaken for a start.
"""
GREETING_GAP_S: Final = 0.0004
"""The average gap between the members' replies to one node's discovery broadcast (hello), on a large segment.
They are staggered because that node's socket holds only a few hundred frames. An overflow would also drop the replies
to its probes.
"""
GREETING_DELAY_S: Final = 0.4
"""The longest time by which this node delays its unicast reply to a member's discovery broadcast (hello).
It must be below MEET_S, after which that member repeats the broadcast.
"""
_GREETINGS_AT_ONCE: Final = 32
"""The most delayed replies to members' discovery broadcasts that are sent in one loop iteration.
With a higher value, incoming ARP or NDP requests wait longer.
"""
MEETERS: Final = 8
"""On a large segment, about this many nodes send an extra broadcast to discover a new member's MAC.

A few are enough: if the member is on this segment, its own broadcasts reach the other nodes.
"""


class Hellos:
    """Sends and receives hellos: gratuitous frames for a node's own address, from which members learn its MAC.

    Names are hashed (signed.name_hash). Times are monotonic seconds.
    """

    def __init__(
        self,
        selection: InterfaceSelection,
        ring: RingMembers,
        members: MemberTable,
        sender: Sender,
        link_probes: LinkProbes,
    ) -> None:
        self._selection = selection
        self._ring = ring
        self._members = members
        self._sender = sender
        self._witnesses = link_probes
        self._introduced = 0.0
        self._last_heal_hello = float("-inf")
        self._hello_at: float | None = None
        self._meet_s = HELLO_S
        self._seek_at: float | None = None
        self._sought_until = 0.0
        self._last_call = float("-inf")
        self._starting = True
        self._greetings: dict[tuple[int, bytes], bytes] = {}
        """The members whose discovery broadcasts get a delayed reply at `_greet_at`: (interface, name) -> MAC."""
        self._greet_at: float | None = None

    def introduce(self, signer: Signer, now: float) -> None:
        """Set this node's identity and signing keys, and broadcast its MAC to the members on every interface."""
        if self._sender.signer is None:
            self._introduced = now
        self._sender.signer = signer
        for index in self._selection.interfaces:
            self.request_greetings(index, now)
        self._hello_at = now + HELLO_S

    def is_starting(self, now: float) -> bool:
        """Whether this speaker has just started, and has not answered for any address yet."""
        return self._starting and now - self._introduced < STARTING_S

    def record_answering(self) -> None:
        """Record that this speaker answers for an address. It then stops telling members that it has just started."""
        self._starting = False

    def start(self, now: float) -> None:
        """Schedule the periodic broadcasts of this node's MAC to the members, unless they are already scheduled."""
        if self._hello_at is None:
            self._hello_at = now + HELLO_S

    def request_greetings(self, interface: int, now: float) -> None:
        """Broadcast this node's MAC on the interface, and ask every member to reply with its own.

        This finds the members that joined while the link was down.
        """
        self._sender.hello(interface, None, welcome=True, starting=self.is_starting(now))

    def handle_reunion(self, interface: int, now: float) -> None:
        """Broadcast this node's MAC after a member declared dead has replied.

        Other members thus notice that the partition has healed.
        """
        if now - self._last_heal_hello >= REUNITED_S:
            self._last_heal_hello = now
            self._send_hello(interface, welcome=False)

    def meet(self, names: Iterable[bytes], now: float) -> None:
        """Bring this node's next discovery broadcast (hello) forward if the MAC of one of these members is unknown.

        Call it when members join or rejoin. An unknown MAC suggests that a broadcast was lost, perhaps in a partition.

        Two members cannot hand addresses over until they know each other's MACs. If their link is down for longer than
        SOUGHT_S, both may answer for the same address until up to HELLO_S after the link returns.
        """
        if self._hello_at is not None and any(self._should_meet(name, now) for name in names):
            self._hello_at = min(self._hello_at, now + MEET_S)
            self._meet_s = MEET_S
            if now - self._introduced < YOUNG_S:
                self._seek_at = self._seek_at or now + SEEK_S
                self._sought_until = now + SOUGHT_S

    def _should_meet(self, name: bytes, now: float) -> bool:
        if self._members.was_heard(name):
            return False
        fewest = min(filter(None, map(self._members.members_on, self._selection.interfaces)), default=0)
        return fewest < MANY or now - self._introduced < YOUNG_S or self._position(name) * fewest < MEETERS

    def is_chosen_for(self, interface: int, name: bytes) -> bool:
        """Whether this node is one of about MEETERS on the segment that reply to a member, where a few are enough."""
        return self._position(name) * self._members.members_on(interface) < MEETERS

    def _position(self, name: bytes) -> float:
        """A pseudo-random number from 0 to 1 for this node and a member, which staggers the nodes' reactions to it."""
        own = self._sender.signer.hash if self._sender.signer is not None else b""
        return (int.from_bytes(own) ^ int.from_bytes(name)) / 2**32

    def call(self, interfaces: Iterable[int], now: float) -> None:
        """Ask all members to announce their MACs, to find out whether an unknown host is one of them.

        The host may be a member whose link was dead when this speaker started. Does nothing once this speaker has been
        a member for YOUNG_S.
        """
        if now - self._introduced < YOUNG_S and now - self._last_call >= CALL_S:
            self._last_call = now
            for index in interfaces:
                self._send_hello(index, welcome=True)

    @property
    def listeners(self) -> AbstractSet[bytes] | None:
        """The members that must be able to verify this node's broadcasts, which decides the keys that sign them.

        Normally these are the live members. None stands for any possible member. It is returned if no live member is
        known, and while this node still searches for a new member's MAC.
        """
        return self._ring.alive if self._ring.alive and self._meet_s >= HELLO_S else None

    def receive(
        self, interface: int, name: bytes, frame: Said, *, welcome: bool, now: float, signs: bool = True
    ) -> bool:
        """Record a member's MAC and IP address from its hello (a gratuitous frame for its own address).

        `signs` is true if the caller has verified the signature, and false if the frame had none. This node replies by
        unicast if the member requests that (`welcome`). It also replies if the member is new on the interface, has
        sent no hello for a long time, or has rejoined the ring.

        Return True if this is the member's first hello on the interface, although gossip already showed it as alive.
        The two nodes may then have missed each other's announcements.
        """
        member = SegmentMember(frame.sender_mac, frame.sender_ip, now, signs)
        recorded = self._members.record(interface, name, member, welcome=welcome)
        if recorded is None:
            return False
        if signs:
            self._witnesses.record_hello(interface, now)
        # Reply to a member that has rejoined or was long silent: it may have restarted, and lost this node's MAC.
        rejoined = self._ring.take_rejoined(name)
        away = rejoined or recorded.silence_s > YOUNG_S
        # A member sends this frame once for each signing key. If it requests a reply (`welcome`), ignore the copies
        # that follow within ONE_HELLO_S.
        if (welcome and recorded.silence_s > ONE_HELLO_S) or recorded.first or away:
            self._greet(interface, name, frame.sender_mac, now)
        return recorded.first and self._ring.is_alive(name)

    def _greet(self, interface: int, name: bytes, mac: bytes, now: float) -> None:
        members = self._members.members_on(interface)
        if members < MANY:
            self._sender.greet(interface, name, mac)
            return
        self._greetings[interface, name] = mac
        if self._greet_at is None:
            self._greet_at = now + self._position(name) * min(members * GREETING_GAP_S, GREETING_DELAY_S)

    @property
    def greetings_wait(self) -> bool:
        """Whether a delayed reply to a member's discovery broadcast is still unsent."""
        return self._greet_at is not None

    def next_deadline(self) -> float | None:
        """When this node must next send its MAC to the members (monotonic seconds), or None if nothing is scheduled."""
        if self._sender.signer is None or self._hello_at is None:
            return None
        return min(self._hello_at, self._seek_at or inf, self._greet_at or inf)

    def handle_timer(self, now: float) -> None:
        """Send the broadcasts and delayed unicast replies that are due, from which members learn this node's MAC."""
        if self._sender.signer is None:
            return
        if self._greet_at is not None and now >= self._greet_at:
            for (index, name), mac in list(islice(self._greetings.items(), _GREETINGS_AT_ONCE)):
                del self._greetings[index, name]
                if index in self._selection.interfaces:
                    self._sender.greet(index, name, mac)
            self._greet_at = now if self._greetings else None
        if self._seek_at is not None and now >= self._seek_at:
            seek = now < self._sought_until and self._members.misses_members()
            self._seek_at = now + SEEK_S if seek else None
            for index in self._selection.interfaces if seek else ():
                self._send_hello(index, welcome=False, seeks=True)
        if self._hello_at is not None and now >= self._hello_at:
            unheard = self._meet_s < HELLO_S and self._members.misses_members()
            # Only a recently started speaker requests replies. Otherwise every member would reply to every other
            # whenever a speaker starts on another segment.
            welcome = unheard and now - self._introduced < YOUNG_S
            self._meet_s = min(self._meet_s * 2, HELLO_S) if unheard else HELLO_S
            self._hello_at = now + self._meet_s
            self._members.expire_expected(self._witnesses.proven, now)
            for index in self._selection.interfaces:
                self._send_hello(index, welcome=welcome)

    def _send_hello(self, interface: int, *, welcome: bool, seeks: bool = False) -> None:
        self._sender.hello(interface, self.listeners, welcome=welcome, seeks=seeks)
