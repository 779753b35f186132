"""Members know each other by their MACs if the network clears the padding of ARP frames, which has the signatures."""

from ipaddress import IPv4Interface

import pytest

from announcer.layer2.claims.states import ANYONE, State
from announcer.layer2.conflicts import Who
from announcer.layer2.messages import (
    Add,
    ClaimChanged,
    Command,
    ForeignAnswer,
    HandOver,
    Introduce,
    Locate,
    Members,
    Renew,
)
from announcer.layer2.responder import ResponderCore
from announcer.layer2.segment.gateways import Gateway
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire import arp, echo
from announcer.layer2.wire.frame import Said, gratuitous
from announcer.layer2.wire.signed import name_hash
from tests.unit.announcer.bench import VIP

STEP_S = 0.01
ROUTER = bytes([198, 18, 0, 1])
ROUTER_MAC = bytes.fromhex("0200000000fe")


class Member:
    """A responder, and the kernel of its node, which answers for the node's own address and for what it has on `lo`."""

    def __init__(self, number: int, now: float = 0.0) -> None:
        self.name = f"n{number}"
        self.mac = bytes([2, 0, 0, 0, 0, number])
        self.address = bytes([198, 18, 0, 10 + number])
        self.core = ResponderCore(now=now, entropy=lambda count: bytes(range(number, number + count)))
        view = InterfaceView(2, "eth0", self.mac, (IPv4Interface((self.address, 16)),))
        self.core.set_gateways({2: Gateway(ROUTER, ROUTER_MAC)}, now=now)
        self.core.set_interfaces([view], now=now)
        self.on_lo = {self.address}
        self.up = True
        self.cut = False
        """Its link carries nothing."""
        self.states: list[State] = []
        self.foreign: list[ForeignAnswer] = []

    def hear(self, frame: bytes, now: float) -> bytes | None:
        reply = self.core.receive_frame(2, frame, now=now)
        if reply is not None:
            self.core.reply_sent(2, frame, success=True)
        return reply

    def kernel(self, frame: bytes) -> bytes | None:
        asked = arp.parse(frame)
        assert isinstance(asked, Said)
        reply = arp.answer(frame, self.mac, self.on_lo)
        return reply if isinstance(reply, bytes) and not echo.is_echo(asked.sender_ip) else None


class Segment:
    """Members with a router; every frame has its padding cleared. The ring is whole, and knows who is up."""

    def __init__(self, count: int, *, clears: bool = True) -> None:
        self.now = 0.0
        self.clears = clears
        self.members = [Member(number) for number in range(1, count + 1)]
        for member in self.members:
            self.introduce(member)

    def introduce(self, member: Member) -> None:
        self.tell(member, Introduce(0, self.now, member.name, (b"key",)))
        others = [other for other in self.members if other is not member]
        self.tell(member, Locate(0, self.now, False, tuple((o.name, o.address) for o in others)))
        self.tell(member, Members(0, self.now, True, tuple(name_hash(o.name) for o in others)))

    def tell(self, member: Member, command: Command) -> None:
        member.core.receive_command(command, now=self.now)

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds / STEP_S)):
            self.now = round(self.now + STEP_S, 6)
            for member in self.members:
                if member.up:
                    self._turn(member)

    def _turn(self, member: Member) -> None:
        core = member.core
        core.observe(self.now)
        core.receive_command(Renew(0, self.now), now=self.now)
        core.handle_timer(self.now)
        frames = [frame for _, frame in core.take_control_frames()]
        for due, frame in core.take_frames(self.now):
            frames.append(frame)
            core.frame_sent(due, success=True, now=self.now)
        for event in core.take_outputs():
            if isinstance(event, ClaimChanged):
                member.states.append(event.state)
            elif isinstance(event, ForeignAnswer):
                member.foreign.append(event)
        for frame in frames:
            self._send(member, frame)

    def _send(self, sender: Member, frame: bytes) -> None:
        """Everybody hears it, and may answer."""
        said = arp.parse(frame)
        assert isinstance(said, Said)
        if sender.cut:
            return
        cleared = arp.encode(said) if self.clears else frame
        if said.target_ip == ROUTER and said.operation == arp.REQUEST:
            answer = Said(sender.mac, ROUTER_MAC, 2, ROUTER_MAC, ROUTER, sender.mac, said.sender_ip)
            sender.core.receive_frame(2, arp.encode(answer), now=self.now)
        for member in self.members:
            if (
                member is sender
                or member.cut
                or not member.up
                or said.destination not in (arp.BROADCAST, member.mac)
            ):
                continue
            of_responder = member.hear(cleared, self.now)
            for reply in (of_responder, member.kernel(cleared)):
                if reply is not None:
                    self._send(member, reply)

    def probe_owners(self) -> list[str]:
        asked = arp.encode(Said(arp.BROADCAST, ROUTER_MAC, 1, ROUTER_MAC, ROUTER, bytes(6), VIP))
        answers = {m.name: m.core.receive_frame(2, asked, now=self.now) for m in self.members if m.up}
        return [name for name, answer in answers.items() if answer is not None]


def owned_by_first(count: int = 2) -> Segment:
    segment = Segment(count)
    segment.tell(segment.members[0], Add(0, segment.now, (VIP,)))
    segment.run(2.0)
    assert segment.probe_owners() == ["n1"]
    return segment


def test_who_starts_waits_for_the_member_that_has_the_address_and_gets_it_when_that_lets_go() -> None:
    segment = owned_by_first()
    first, second = segment.members
    segment.tell(second, Add(0, segment.now, (VIP,)))
    segment.run(3.0)
    assert segment.probe_owners() == ["n1"]
    assert second.states[-1] is State.HELD
    segment.tell(first, HandOver(0, segment.now, name_hash("n2"), (VIP,)))
    for _ in range(100):
        segment.run(STEP_S)
        assert segment.probe_owners(), "it is answered for all the way"
    assert segment.probe_owners() == ["n2"]
    assert first.foreign == second.foreign == []


def test_the_death_of_who_holds_it_costs_no_minute() -> None:
    segment = owned_by_first()
    first, second = segment.members
    segment.tell(second, Add(0, segment.now, (VIP,)))
    segment.run(2.0)
    first.up = False
    segment.run(1.2)
    assert segment.probe_owners() == ["n2"]


@pytest.mark.parametrize("known", [False, True])
def test_who_leaves_gives_it_to_whoever_asks(known: bool) -> None:
    segment = owned_by_first()
    first, second = segment.members
    segment.tell(first, HandOver(0, segment.now, ANYONE, (VIP,)))
    segment.tell(second, Add(0, segment.now, (VIP,), known))
    for _ in range(30):
        segment.run(STEP_S)
        assert segment.probe_owners()
    assert segment.probe_owners() == ["n2"]


def test_a_switch_may_begin_to_clear_the_padding_while_members_know_each_other() -> None:
    segment = Segment(3, clears=False)
    first = segment.members[0]
    segment.tell(first, Add(0, segment.now, (VIP,)))
    segment.run(2.0)
    segment.clears = True
    starts = Member(2, segment.now)
    segment.members[1] = starts
    segment.introduce(starts)
    segment.run(0.1)
    segment.tell(starts, Add(0, segment.now, (VIP,)))
    segment.run(1.0)
    assert starts.states[-1] is State.HELD
    assert State.CONFLICTED not in starts.states, "it waits until it knows who answers"
    segment.tell(first, HandOver(0, segment.now, name_hash("n2"), (VIP,)))
    segment.run(1.0)
    assert segment.probe_owners() == ["n2"]


def test_a_member_that_the_ring_has_elsewhere_is_a_stranger_whose_death_costs_two_seconds() -> None:
    """Its address in the ring is on another network, and tells nothing of where it is here."""
    segment = owned_by_first()
    first = segment.members[0]
    second = Member(2, segment.now)
    segment.members[1] = second
    segment.tell(second, Introduce(0, segment.now, "n2", (b"key",)))
    segment.tell(second, Members(0, segment.now, True, (name_hash("n1"),)))
    segment.tell(second, Add(0, segment.now, (VIP,)))
    segment.run(40.0)
    assert segment.probe_owners() == ["n1"]
    assert second.states[-1] is State.CONFLICTED
    first.up = False
    segment.run(2.2)
    assert segment.probe_owners() == ["n2"]


def test_kernels_with_the_address_on_lo_hold_nothing() -> None:
    segment = Segment(3)
    first, second, third = segment.members
    second.on_lo.add(VIP)
    third.on_lo.add(VIP)
    segment.run(1.0)
    segment.tell(first, Add(0, segment.now, (VIP,)))
    segment.run(0.3)
    assert segment.probe_owners() == ["n1"]


def test_a_stranger_gets_no_address_for_the_sake_of_lost_signatures() -> None:
    segment = Segment(3)
    first, _, stranger = segment.members
    segment.run(1.0)
    segment.tell(first, Add(0, segment.now, (VIP,)))
    segment.run(0.3)
    mac = b"\x02\x00\x00\x00\x00\xaa"
    for _ in range(20):
        first.hear(arp.encode(gratuitous(arp.REQUEST, mac=mac, address=VIP)), segment.now)
        segment.run(0.1)
    assert segment.probe_owners() == ["n1"]
    assert [(event.who, event.mac) for event in first.foreign] == [(Who.HOST, mac)]
    assert stranger.states == []


def test_of_two_owners_one_stays() -> None:
    """Nobody comes back in the ring to tell them: each finds the other when it asks for its own addresses."""
    segment = Segment(3)
    first, second, _ = segment.members
    segment.run(1.0)
    second.cut = True
    segment.tell(first, Add(0, segment.now, (VIP,)))
    segment.run(0.5)
    second.cut = False
    first.cut = True
    segment.tell(second, Add(0, segment.now, (VIP,), known=True))
    segment.run(0.5)
    assert segment.probe_owners() == ["n1", "n2"]
    first.cut = False
    segment.run(15.0)
    assert len(segment.probe_owners()) == 1


def test_an_echo_carries_a_nonce_and_one_bit() -> None:
    nonce = bytes(range(0xF1, 0xF9))
    asked = Said(b"\x02" * 6, b"\x04" * 6, arp.REQUEST, b"\x04" * 6, echo.sender(nonce), bytes(6), VIP)
    reply = arp.answer(arp.encode(asked), b"\x02" * 6, {VIP})
    assert isinstance(reply, bytes)
    answer = arp.parse(reply)
    assert isinstance(answer, Said)
    assert echo.is_echo(answer.target_ip)
    assert (echo.covers(answer, nonce), echo.lets_go(answer)) == (True, False)
    assert (echo.covers(echo.let_go(answer), nonce), echo.lets_go(echo.let_go(answer))) == (True, True)
    assert not echo.covers(answer, bytes(8))
    assert not echo.covers(answer, b"")
