"""A speaker that starts while the ring's secret changes.

It knows only the later key, and the others at first only the earlier one.
"""

from ipaddress import IPv4Interface

import pytest

from announcer.layer2.messages import Add, Command, ForeignAnswer, HandOver, Introduce, Members, Renew
from announcer.layer2.responder import ResponderCore
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import FLAG_GO, Kind, Signer
from tests.unit.announcer.bench import HOME, VIP

EARLIER = b"earlier"
LATER = b"later"
STEP_S = 0.01


class Member:
    """A responder on a segment with another one."""

    def __init__(self, number: int, *keys: bytes) -> None:
        self.signer = Signer(f"n{number}", keys)
        self.view = InterfaceView(
            2, "eth0", bytes([2, 0, 0, 0, 0, number]), (IPv4Interface(f"198.18.0.1{number}/16"),)
        )
        self.core = ResponderCore(now=0.0, entropy=bytes)
        self.core.set_interfaces([self.view], now=0.0)
        self.outputs: list[object] = []
        self.use(0.0, *keys)

    def use(self, now: float, *keys: bytes) -> None:
        self.core.receive_command(Introduce(0, now, self.signer.name, keys), now=now)

    def receive(self, frames: list[bytes], now: float) -> list[bytes]:
        """Give it frames, and return its answers."""
        answers = [self.core.receive_frame(2, frame, now=now) for frame in frames]
        return [answer for answer in answers if answer is not None]

    def tick_and_take_frames(self, now: float) -> list[bytes]:
        self.core.observe(now)
        self.core.receive_command(Renew(0, now), now=now)
        self.core.handle_timer(now)
        frames = [frame for _, frame in self.core.take_control_frames()]
        for due, frame in self.core.take_frames(now):
            frames.append(frame)
            self.core.frame_sent(due, success=True, now=now)
        self.outputs += self.core.take_outputs()
        return frames

    def probe(self, now: float) -> bool:
        """Ask for the address as a host does, and return whether it answers."""
        asked = arp.encode(
            Said(b"\xff" * 6, b"\x02" * 6, 1, b"\x02" * 6, bytes([198, 18, 0, 99]), bytes(6), VIP)
        )
        return self.core.receive_frame(2, asked, now=now) is not None


def test_it_gets_its_addresses_as_soon_as_the_other_has_the_later_key() -> None:
    now = 0.0
    owner = Member(2, EARLIER)
    starts = Member(1, LATER)
    silent_s = 0.0
    taken: list[float] = []

    def play(seconds: float) -> None:
        nonlocal now, silent_s
        end = now + seconds
        while now < end:
            now = round(now + STEP_S, 6)
            for one, other in ((owner, starts), (starts, owner)):
                frames = one.tick_and_take_frames(now)
                while frames:
                    frames = other.receive(frames, now)
                    one, other = other, one  # noqa: PLW2901 - answers go back and forth
            new_answers = starts.probe(now)
            old_answers = owner.probe(now)
            silent_s += 0.0 if new_answers or old_answers else STEP_S
            if new_answers and not old_answers:
                taken.append(now)

    def tell(member: Member, command: Command) -> None:
        member.core.receive_command(command, now=now)

    tell(owner, Add(0, now, (VIP,), known=True))
    play(3.0)
    silent_s = 0.0
    tell(starts, Add(0, now, (VIP,), known=False))
    play(37.0)
    assert not taken, "a stranger answers for it"
    owner.use(now, EARLIER, LATER)
    tell(owner, Members(0, now, True, (starts.signer.hash,)))
    tell(starts, Members(0, now, True, (owner.signer.hash,)))
    tell(owner, HandOver(0, now, starts.signer.hash, (VIP,)))
    play(30.0)
    assert taken[0] < 42.0
    assert silent_s == pytest.approx(0.0)


def test_each_key_in_use_and_no_other_is_heard_in_the_rounds_of_one_announcement() -> None:
    keys = [b"first", b"second", b"third"]
    announces = Member(2, *keys, b"unused")
    for number, key in enumerate(keys, 3):
        announces.receive(Member(number, key).tick_and_take_frames(0.0), 0.0)
    announces.core.receive_command(Add(0, 0.0, (VIP,), known=True), now=0.0)
    trailers = []
    for step in range(1, 300):
        now = step * STEP_S
        announces.core.observe(now)
        announces.core.receive_command(Renew(0, now), now=now)
        announces.core.handle_timer(now)
        for due, frame in announces.core.take_frames(now):
            announces.core.frame_sent(due, success=True, now=now)
            heard = arp.parse(frame)
            trailer = signed.read(arp.trailer(frame))
            if trailer is not None and trailer.kind is Kind.ANNOUNCEMENT and isinstance(heard, Said):
                trailers.append((heard, trailer))
    for key in keys:
        accepted = [Signer("n1", [key]).try_accept(*said) for said in trailers]
        assert any(accepted)
    assert all(Signer("n1", keys).try_accept(*said) for said in trailers)


@pytest.mark.parametrize(
    ("alive", "last_byte", "conflicts"), [(True, 2, False), (True, 9, True), (False, 2, True)]
)
def test_a_copy_with_another_key_is_no_conflict_from_a_live_members_mac(alive, last_byte, conflicts) -> None:
    owner = Member(1, LATER)
    other = Member(2, LATER, EARLIER)
    owner.core.receive_command(Members(0, 0.0, True, (other.signer.hash,) * alive), now=0.0)
    owner.receive(other.tick_and_take_frames(0.0), 0.0)
    owner.core.receive_command(Add(0, 0.0, (VIP,), known=True), now=0.0)
    for step in range(300):
        owner.tick_and_take_frames(step * STEP_S)
    assert owner.probe(3.0)

    mac = bytes([2, 0, 0, 0, 0, last_byte])
    copy = Signer("n2", [EARLIER]).sign(
        Said(arp.BROADCAST, mac, 2, mac, VIP, bytes(6), VIP), Kind.ANNOUNCEMENT
    )
    owner.receive([copy], 3.0)
    for step in range(300, 500):
        owner.tick_and_take_frames(step * STEP_S)
    assert any(isinstance(output, ForeignAnswer) for output in owner.outputs) == conflicts


def test_who_was_heard_with_the_later_key_is_answered_in_it() -> None:
    both = Signer("n2", [EARLIER, LATER])
    later = Signer("n1", [LATER])
    earlier = Signer("n3", [EARLIER])
    frame = Said(b"\xff" * 6, HOME.mac, 2, HOME.mac, VIP, bytes(6), VIP)

    def try_deliver(to: Signer, data: bytes) -> bool:
        trailer = signed.read(arp.trailer(data))
        assert trailer is not None
        return to.try_accept(frame, trailer)

    assert try_deliver(earlier, both.sign(frame, Kind.OFFER, to=later.hash))
    assert try_deliver(both, later.sign(frame, Kind.HELLO, flags=FLAG_GO))
    assert try_deliver(later, both.sign(frame, Kind.OFFER, to=later.hash))
    assert try_deliver(earlier, both.sign(frame, Kind.OFFER, to=earlier.hash))
    for said in (
        both.sign_for_all(frame, Kind.ANNOUNCEMENT),
        [both.sign_rotating(frame, Kind.ANNOUNCEMENT, turn) for turn in (0, 1)],
    ):
        for one in (earlier, later):
            assert [try_deliver(one, data) for data in said].count(True) == 1


def test_what_goes_to_everybody_is_signed_once_where_all_were_heard_with_our_first_key() -> None:
    first = b"32 bytes"
    second = b"16 bytes"
    ours = Signer("n1", [first, second])
    frame = Said(b"\xff" * 6, HOME.mac, 1, HOME.mac, VIP, bytes(6), VIP)
    peers = {name: Signer(name, keys) for name, keys in (("n2", [first, second]), ("n3", [first]))}
    listeners = {peer.hash for peer in peers.values()}

    def meet(peer: Signer) -> None:
        data = peer.sign(frame, Kind.HELLO)
        trailer = signed.read(arp.trailer(data))
        assert trailer is not None
        assert ours.try_accept(frame, trailer)

    def try_deliver(to: Signer, data: bytes) -> bool:
        trailer = signed.read(arp.trailer(data))
        assert trailer is not None
        return to.try_accept(frame, trailer)

    for peer in peers.values():
        meet(peer)
    (said,) = ours.sign_for_all(frame, Kind.HELLO, to=listeners)
    for peer in peers.values():
        assert try_deliver(peer, said)
    small = Signer("n4", [second])
    meet(small)
    assert len(ours.sign_for_all(frame, Kind.HELLO, to=listeners)) == 1, "it is in the ring no more"
    said_to_all = ours.sign_for_all(frame, Kind.HELLO, to=listeners | {small.hash})
    assert [try_deliver(small, data) for data in said_to_all] == [True, False], "our first comes last"
    in_turn = [ours.sign_rotating(frame, Kind.HELLO, turn, to=listeners | {small.hash}) for turn in (0, 1)]
    assert in_turn == said_to_all


def test_a_hello_costs_a_second_frame_only_while_somebody_may_need_it() -> None:
    member = Member(1, b"32 bytes", b"16 bytes")
    other = Signer("n2", [b"32 bytes", b"16 bytes"])
    member.tick_and_take_frames(0.0)
    own = bytes([198, 18, 0, 12])
    mac = bytes([2, 0, 0, 0, 0, 2])
    hello = Said(b"\xff" * 6, mac, 1, mac, own, bytes(6), own)
    member.receive([other.sign(hello, Kind.HELLO)], 0.1)
    member.core.receive_command(Members(0, 0.1, True, (other.hash,)), now=0.1)
    member.tick_and_take_frames(0.1)
    said = [frame for step in range(1, 700) for frame in member.tick_and_take_frames(0.1 + step * 0.1)]
    kinds = [trailer.kind for frame in said if (trailer := signed.read(arp.trailer(frame))) is not None]
    assert kinds.count(Kind.HELLO) == 2, "one every 30 s"


def test_members_that_hold_both_keys_end_up_with_the_first_one_and_one_frame() -> None:
    keys = b"32 bytes", b"16 bytes"
    one = Member(1, *keys)
    other = Member(2, *keys)
    for member, peer in ((one, other), (other, one)):
        member.core.receive_command(Members(0, 0.0, True, (peer.signer.hash,)), now=0.0)
    one.core.receive_command(Add(0, 0.0, (VIP,)), now=0.0)
    said: list[tuple[float, bytes]] = []
    for step in range(1, 700):
        now = step * 0.1
        for speaker, listener in ((one, other), (other, one)):
            frames = speaker.tick_and_take_frames(now)
            said += [(now, frame) for frame in frames]
            while frames:
                frames = listener.receive(frames, now)
                said += [(now, frame) for frame in frames]
                speaker, listener = listener, speaker  # noqa: PLW2901 - answers go back and forth
    heard = [(now, arp.parse(frame), signed.read(arp.trailer(frame))) for now, frame in said if now > 32.0]
    signs = [
        (now, frame, trailer)
        for now, frame, trailer in heard
        if trailer and trailer.kind is not Kind.QUESTION
    ]
    hellos = [now for now, _, trailer in signs if trailer.kind is Kind.HELLO]
    assert len(hellos) == 2, "each says one"
    assert len(signs) > 20, "they ask each other where they are"
    first = Signer("n3", keys[:1])
    for _, frame, trailer in signs:
        if trailer.kind is Kind.HELLO:
            assert first.try_accept(frame, trailer), "in the first key"
