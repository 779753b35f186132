"""Decides when to send a hello, and whom to greet. Sans-IO.

Members send a hello when an interface comes up and every HELLO_S, so their MACs are known before they are
needed. A *greeting* is a unicast hello in response to a hello.
"""

from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from typing import Final

from announcer.layer2.segment.membertable import HELLO_S, MemberTable, SegmentMember
from announcer.layer2.segment.ringmembers import RingMembers
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.segment.witnesses import Witnesses
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Signer

MEET_S: Final = 0.5
"""How long to wait for a live member's own hello before requesting one.
The wait doubles after each request, because the member may be on another segment. With a lower value, a join
causes needless hellos from all members. With a higher one, a lost hello delays handovers for longer."""
ONE_HELLO_S: Final = 0.05
"""A member's hellos within this time count as one, because it sends one copy for each key.
With a lower value, each copy may get a greeting. With a higher one, a repeated request may get none."""
SEEK_S: Final = 0.3
"""The interval between extra hellos while a live member was never heard. They request no greeting from others.
Both nodes may have announced the same address while the link between them was dead. With a higher value, both
keep answering for longer after the link is back."""
SOUGHT_S: Final = 10.0
"""How long those extra hellos are sent. A link that returns later is noticed only at one of the usual hellos.
A higher value costs broadcasts wherever members are on different segments."""
YOUNG_S: Final = 60.0
"""A speaker searches for unheard members only for this long after it became a member.
Without this limit, each speaker that starts on another segment would make all speakers on this one search. With
a lower value, a speaker whose link comes up late may not request the others' greetings."""
CALL_S: Final = 1.0
"""The minimum interval between the hellos that `call` sends.
Every member answers each of them, so a lower value lets a conflicting host cause more traffic."""
REUNITED_S: Final = 1.0
"""The minimum interval between hellos for dead members that reply again.
After a partition there may be many, so a lower value causes a burst of broadcasts."""


class Hellos:
    """Names are hashed (signed.name_hash). Times are monotonic seconds."""

    def __init__(
        self,
        selection: InterfaceSelection,
        ring: RingMembers,
        members: MemberTable,
        sender: Sender,
        witnesses: Witnesses,
    ) -> None:
        self._selection = selection
        self._ring = ring
        self._members = members
        self._sender = sender
        self._witnesses = witnesses
        self._introduced = 0.0
        self._last_heal_hello = float("-inf")
        self._hello_at: float | None = None
        self._meet_s = HELLO_S
        self._seek_at: float | None = None
        self._sought_until = 0.0
        self._last_call = float("-inf")

    def introduce(self, signer: Signer, now: float) -> None:
        """Set this node's identity and keys, and send a hello."""
        if self._sender.signer is None:
            self._introduced = now
        self._sender.signer = signer
        for index in self._selection.interfaces:
            self._send_hello(index, welcome=True)
        self._hello_at = now + HELLO_S

    def start(self, now: float) -> None:
        """An interface is in use. Begin the periodic hellos, unless they have begun."""
        if self._hello_at is None:
            self._hello_at = now + HELLO_S

    def request_greetings(self, interface: int) -> None:
        """Broadcast a hello that requests greetings. Members may have arrived while the link was silent."""
        self._send_hello(interface, welcome=True)

    def reunited(self, interface: int, now: float) -> None:
        """A dead member has replied. Broadcast a hello, because the other members may not have probed it yet."""
        if now - self._last_heal_hello >= REUNITED_S:
            self._last_heal_hello = now
            self._send_hello(interface, welcome=False)

    def meet(self, names: Iterable[bytes], now: float) -> None:
        """These members have joined or rejoined. Schedule an early hello if one of them was never heard.

        Its hello or this node's was then lost, perhaps in a partition.

        Two members that have never heard each other cannot hand addresses over. If their link is down for
        longer than SOUGHT_S, both may answer until the next hello, up to HELLO_S after it returns.
        """
        if self._hello_at is not None and any(not self._members.find(name) for name in names):
            self._hello_at = min(self._hello_at, now + MEET_S)
            self._meet_s = MEET_S
            if now - self._introduced < YOUNG_S:
                self._seek_at = self._seek_at or now + SEEK_S
                self._sought_until = now + SOUGHT_S

    def call(self, interfaces: Iterable[int], now: float) -> None:
        """An unknown host replies on these interfaces. Request greetings from all members, but only within YOUNG_S.

        The host may be a member whose link was dead when this speaker started.
        """
        if now - self._introduced < YOUNG_S and now - self._last_call >= CALL_S:
            self._last_call = now
            for index in interfaces:
                self._send_hello(index, welcome=True)

    @property
    def listeners(self) -> AbstractSet[bytes] | None:
        """The members that must be able to verify a broadcast: the live ones.

        None means any member. That applies if the ring knows of none, and while a new member was not heard yet.
        """
        return self._ring.alive if self._ring.alive and self._meet_s >= HELLO_S else None

    def receive(
        self, interface: int, name: bytes, frame: Said, *, welcome: bool, now: float, signs: bool = True
    ) -> bool:
        """Record a member's MAC and address from a hello that the caller has verified, or found unsigned.

        The member is greeted if it requests that. It is also greeted if it is new on the interface, was long
        silent, or has rejoined the ring.

        True if the member was alive in the ring before it was heard. Each node has then missed the other's
        announcements.
        """
        member = SegmentMember(frame.sender_mac, frame.sender_ip, now, signs)
        recorded = self._members.record(interface, name, member, welcome=welcome)
        if recorded is None:
            return False
        if signs:
            self._witnesses.heard_hello(interface, now)
        # A node that was away may have a new speaker, which has never heard this one.
        away = self._ring.take_rejoined(name) or recorded.silence_s > YOUNG_S
        # The same hello arrives once for each key.
        if (welcome and recorded.silence_s > ONE_HELLO_S) or recorded.first or away:
            self._sender.greet(interface, name, frame.sender_mac)
        return recorded.first and self._ring.is_alive(name)

    def next_deadline(self) -> float | None:
        """When the next hello is due (monotonic seconds)."""
        if self._sender.signer is None or self._hello_at is None:
            return None
        return self._hello_at if self._seek_at is None else min(self._hello_at, self._seek_at)

    def handle_timer(self, now: float) -> None:
        """Send the hellos that are due."""
        if self._sender.signer is None:
            return
        if self._seek_at is not None and now >= self._seek_at:
            seek = now < self._sought_until and self._members.misses_members()
            self._seek_at = now + SEEK_S if seek else None
            for index in self._selection.interfaces if seek else ():
                self._send_hello(index, welcome=False, seeks=True)
        if self._hello_at is not None and now >= self._hello_at:
            unheard = self._meet_s < HELLO_S and self._members.misses_members()
            # If older members requested greetings too, all would greet all whenever a speaker starts on another segment.
            welcome = unheard and now - self._introduced < YOUNG_S
            self._meet_s = min(self._meet_s * 2, HELLO_S) if unheard else HELLO_S
            self._hello_at = now + self._meet_s
            self._members.expire_expected(self._witnesses.proven, now)
            for index in self._selection.interfaces:
                self._send_hello(index, welcome=welcome)

    def _send_hello(self, interface: int, *, welcome: bool, seeks: bool = False) -> None:
        self._sender.hello(interface, self.listeners, welcome=welcome, seeks=seeks)
