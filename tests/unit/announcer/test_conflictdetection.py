"""Another machine uses an address that is announced here: how it is noticed, told apart and answered."""

from ipaddress import IPv4Address

import pytest

from announcer.layer2.conflictdetection import DEFENCES, DEFEND_S, IDENTIFY_S, OVER_S, PROBE_S, ROUND_S
from announcer.layer2.conflicts import ConflictResponse, Who
from announcer.layer2.messages import Add, ForeignAnswer, Introduce, Locate, Lose, Members, Remove, Renew
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import Said, gratuitous
from announcer.layer2.wire.signed import FLAG_GO, Kind, Signer, name_hash
from tests.unit.announcer.bench import ASKER, HOME, OTHER, VIP, Bench, owner

CLIENT = bytes([198, 18, 0, 2])
N2 = Signer("n2", (b"key",))
N2_ADDRESS = bytes([198, 18, 0, 12])
FRAME_S = 0.1


class Segment:
    """An owner, and another machine with the MAC `ASKER` that answers probes for `has`, or for everything."""

    def __init__(self, *has: bytes, everything: bool = False) -> None:
        self.bench = owner()
        self.bench.core.take_control_frames()
        self.has = has
        self.everything = everything
        self.signer: Signer | None = None
        self.asked: list[tuple[float, bytes]] = []
        self.defended: list[float] = []
        self.told: list[ForeignAnswer] = []

    def add(self, *addresses: bytes) -> None:
        self.bench.core.receive_command(Add(0, self.bench.now, addresses), now=self.bench.now)

    def run(self, seconds: float) -> None:
        end = self.bench.now + seconds
        while self.bench.now < end:
            self.bench.run(FRAME_S)
            for _, data in self.bench.core.take_control_frames():
                self._hear(data)
            self.told += [
                event for event in self.bench.take(ForeignAnswer) if isinstance(event, ForeignAnswer)
            ]

    def _hear(self, data: bytes) -> None:
        heard = arp.parse(data)
        trailer = signed.read(arp.trailer(data))
        assert isinstance(heard, Said)
        if trailer is not None and trailer.kind is Kind.ANNOUNCEMENT:
            self.defended.append(self.bench.now)
        elif heard.sender_ip == bytes(4):
            self.asked.append((self.bench.now, heard.target_ip))
            if self.everything or heard.target_ip in self.has:
                answer = Said(HOME.mac, ASKER, arp.REPLY, ASKER, heard.target_ip, HOME.mac, bytes(4))
                signer = self.signer
                self.bench.say(
                    arp.encode(answer)
                    if signer is None or trailer is None
                    else signer.sign(answer, Kind.ANSWER, nonce=trailer.proof)
                )


def test_a_silent_machine_is_found_named_and_defended_against_at_the_rate_of_rfc_5227() -> None:
    segment = Segment(VIP)
    segment.run(2 * ROUND_S + IDENTIFY_S)
    assert segment.told == [ForeignAnswer(IPv4Address(VIP), ASKER, b"", Who.HOST, ConflictResponse.DEFENDED)]
    segment.run(DEFENCES * (DEFEND_S + 2 * ROUND_S))
    gaps = [after - before for before, after in zip(segment.defended, segment.defended[1:], strict=False)]
    assert len(segment.defended) == DEFENCES
    assert min(gaps) >= DEFEND_S
    assert segment.told[-1].response is ConflictResponse.GIVEN_UP
    assert segment.bench.ask() is not None, "it is answered for all the same"


def test_when_it_is_gone_that_is_told() -> None:
    segment = Segment(VIP)
    segment.run(2 * ROUND_S + IDENTIFY_S)
    segment.has = ()
    segment.told.clear()
    segment.run(OVER_S + 5 * ROUND_S)
    assert segment.told == [ForeignAnswer(IPv4Address(VIP), ASKER, b"", response=ConflictResponse.OVER)]
    defended = len(segment.defended)
    segment.run(10 * DEFEND_S)
    assert len(segment.defended) == defended, "nobody is defended against who says nothing"


def test_when_it_comes_back_that_is_told_at_once() -> None:
    segment = Segment(VIP)
    segment.run(2 * ROUND_S + IDENTIFY_S)
    segment.has = ()
    while not any(event.response is ConflictResponse.OVER for event in segment.told):
        segment.run(1.0)
    segment.bench.say(announced(ASKER))
    segment.told.clear()
    segment.run(IDENTIFY_S + 0.2)
    assert [event.response for event in segment.told] == [ConflictResponse.DEFENDED]


def test_an_ordinary_request_from_the_address_gives_it_away() -> None:
    segment = Segment()
    asks = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, VIP, bytes(6), CLIENT)
    segment.bench.say(arp.encode(asks))
    segment.run(IDENTIFY_S + 0.2)
    assert segment.told == [ForeignAnswer(IPv4Address(VIP), ASKER, b"", Who.HOST, ConflictResponse.DEFENDED)]
    segment = Segment()
    assert segment.bench.say(arp.encode(asks._replace(target_ip=OTHER))) is not None, (
        "it asks for one of ours"
    )
    segment.run(IDENTIFY_S + 0.4)
    assert [event.who for event in segment.told] == [Who.HOST]


def test_a_host_that_answers_for_everything_is_called_that_and_not_defended_against() -> None:
    segment = Segment(everything=True)
    segment.run(60.0)
    assert {(event.who, event.response) for event in segment.told} == {
        (Who.EVERYTHING, ConflictResponse.NONE)
    }
    assert segment.defended == []


def test_a_speaker_with_another_secret_is_called_that() -> None:
    segment = Segment(VIP)
    segment.signer = Signer("n9", (b"another",))
    segment.run(2 * ROUND_S + IDENTIFY_S)
    assert [event.who for event in segment.told] == [Who.OTHER_RING]


def test_own_addresses_are_asked_for_in_turn_and_rarely() -> None:
    segment = Segment()
    more = tuple(bytes([198, 18, 2, number]) for number in range(20))
    segment.add(*more)
    segment.run(ROUND_S + 3.0)
    segment.asked.clear()
    segment.run(60.0)
    assert len(segment.asked) <= 60.0 / PROBE_S + 1
    assert {address for _, address in segment.asked} == {VIP, OTHER, *more}
    members = tuple(name_hash(f"m{number}") for number in range(199))
    segment.bench.core.receive_command(Members(0, segment.bench.now, True, members), now=segment.bench.now)
    segment.run(400.0)
    segment.asked.clear()
    segment.run(400.0)
    assert len(segment.asked) == pytest.approx(10, abs=2), "two hundred ask five times a second together"


def settled(count: int) -> Segment:
    """An owner that has announced `count` addresses for a while."""
    segment = Segment()
    segment.add(*(bytes([198, 18, 2 + number // 250, number % 250]) for number in range(count - 2)))
    segment.run(90.0)
    return segment


def test_twenty_settled_addresses_cause_under_6000_probes_a_day_and_no_burst() -> None:
    segment = settled(20)
    segment.asked.clear()
    segment.run(29 * 60.0)
    times = [at for at, _ in segment.asked]
    assert len(times) * 24 * 60 / 29 < 6_000
    assert max(sum(first <= at < first + 30.0 for at in times) for first in times) <= 8


@pytest.mark.parametrize(("count", "within_s"), [(20, 300.0), (250, 600.0)])
def test_every_settled_address_is_still_probed_for(count: int, within_s: float) -> None:
    segment = settled(count)
    began = segment.bench.now
    segment.run(1_000.0)
    last: dict[bytes, float] = {}
    for at, address in segment.asked:
        assert at - last.get(address, began) <= within_s
        last[address] = at
    assert len(last) == count
    assert segment.bench.now - min(last.values()) <= within_s


def test_a_silent_host_on_a_settled_address_is_reported_and_its_end_within_45_s() -> None:
    segment = settled(20)
    segment.has = (VIP,)
    segment.run(305.0)
    assert segment.told[0] == ForeignAnswer(IPv4Address(VIP), ASKER, b"", Who.HOST, ConflictResponse.DEFENDED)
    segment.has = ()
    segment.run(45.0)
    assert segment.told[-1].response is ConflictResponse.OVER
    segment.has = (VIP,)
    segment.run(8.0)
    assert segment.told[-1].response is ConflictResponse.DEFENDED, "a host that comes back soon is found soon"


@pytest.mark.parametrize("returning", [False, True])
def test_a_new_address_among_settled_ones_is_probed_for_every_5_s(returning: bool) -> None:
    segment = settled(20)
    new = VIP if returning else bytes([198, 18, 9, 9])
    segment.bench.core.receive_command(Remove(0, segment.bench.now, (new,)), now=segment.bench.now)
    segment.add(new)
    segment.run(1.0)
    segment.asked.clear()
    segment.run(55.0)
    assert sum(address == new for _, address in segment.asked) >= 10


def test_a_frame_of_a_metallb_speaker_ends_the_slow_rate_too() -> None:
    segment = settled(20)
    bench = segment.bench
    bench.core.receive_command(Locate(0, bench.now, True, (("m1", N2_ADDRESS),)), now=bench.now)
    bench.say(announced(ASKER))
    segment.asked.clear()
    segment.run(55.0)
    assert [(event.who, event.response) for event in segment.told] == [(Who.PLAIN, ConflictResponse.NONE)]
    assert sum(address == VIP for _, address in segment.asked) >= 10


def test_members_that_hand_over_or_have_it_on_lo_are_no_strangers() -> None:
    segment = Segment(VIP)
    hello = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, N2_ADDRESS, bytes(6), N2_ADDRESS)
    segment.bench.say(N2.sign(hello, Kind.HELLO))
    asks = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, VIP, bytes(6), CLIENT)
    segment.bench.say(arp.encode(asks))
    segment.run(60.0)
    assert segment.told == []
    assert segment.defended == []


def test_an_owner_that_finds_another_member_with_its_address_settles_it_by_rank() -> None:
    """Both were owners, unheard by each other; nobody comes back in the ring to tell."""
    for name in ("n2", "n3", "n4", "n5"):
        segment = Segment()
        segment.signer = Signer(name, (b"key",))
        segment.has = (VIP,)
        segment.run(2 * ROUND_S)
        first = signed.rank(name, VIP) < signed.rank("n1", VIP)
        assert (segment.bench.ask() is None) is first
        assert segment.told == []


def test_a_member_that_lets_go_takes_nothing_back() -> None:
    segment = Segment()
    segment.run(ROUND_S)
    nonce = b""
    while not nonce:
        segment.bench.run(FRAME_S)
        asked = [signed.read(arp.trailer(data)) for _, data in segment.bench.core.take_control_frames()]
        nonce = next((one.proof for one in asked if one is not None and one.kind is Kind.QUESTION), b"")
    answer = Said(HOME.mac, ASKER, arp.REPLY, ASKER, VIP, HOME.mac, bytes(4))
    for name in ("n2", "n3", "n4", "n5"):
        segment.bench.say(Signer(name, (b"key",)).sign(answer, Kind.ANSWER, flags=FLAG_GO, nonce=nonce))
    segment.run(1.0)
    assert segment.bench.ask() is not None


def plain() -> Bench:
    """An owner with a MetalLB speaker in its ring."""
    bench = owner()
    bench.core.receive_command(Locate(0, bench.now, True, (("m1", N2_ADDRESS),)), now=bench.now)
    return bench


def announced(mac: bytes) -> bytes:
    return arp.encode(gratuitous(arp.REPLY, mac=mac, address=VIP))


def run_and_take_foreign_answers(bench: Bench) -> list[tuple[Who, bytes, ConflictResponse]]:
    bench.run(IDENTIFY_S + 0.2)
    told = [event for event in bench.take(ForeignAnswer) if isinstance(event, ForeignAnswer)]
    return [(event.who, event.member, event.response) for event in told]


def test_a_metallb_speaker_is_no_stranger() -> None:
    bench = plain()
    bench.say(announced(ASKER))
    assert run_and_take_foreign_answers(bench) == [(Who.PLAIN, b"", ConflictResponse.NONE)], (
        "nobody knows where it is yet"
    )
    other = b"\x02" + bytes(5)
    request = Said(HOME.mac, ASKER, arp.REQUEST, ASKER, N2_ADDRESS, bytes(6), bytes([198, 18, 0, 11]))
    bench.say(arp.encode(request))
    bench.say(announced(other))
    assert run_and_take_foreign_answers(bench) == [(Who.HOST, b"", ConflictResponse.DEFENDED)]
    bench = plain()
    bench.say(arp.encode(request))
    bench.say(announced(ASKER))
    bench.core.receive_command(Lose(0, bench.now, (name_hash("m1"),)), now=bench.now)
    assert run_and_take_foreign_answers(bench) == [(Who.PLAIN, name_hash("m1"), ConflictResponse.NONE)], (
        "it has just left"
    )


def test_a_metallb_speaker_that_leaves_before_it_is_known_is_no_stranger_either() -> None:
    bench = plain()
    bench.say(announced(ASKER))
    bench.core.receive_command(Lose(0, bench.now, (name_hash("m1"),)), now=bench.now)
    assert run_and_take_foreign_answers(bench) == [(Who.PLAIN, b"", ConflictResponse.NONE)]
    bench.run(60.0)
    bench.say(announced(ASKER))
    assert run_and_take_foreign_answers(bench) == [(Who.HOST, b"", ConflictResponse.DEFENDED)]


def test_two_rings_that_defend_the_same_address_make_no_storm() -> None:
    """Each hears the other's announcement as a conflicting frame."""
    benches = []
    for name, number in (("a", 1), ("b", 2)):
        view = HOME._replace(mac=bytes([2, 0, 0, 0, 0, number]))
        bench = Bench(interfaces=(view,))
        bench.core.receive_command(Introduce(0, bench.now, name, (name.encode(),)), now=bench.now)
        bench.core.receive_command(Add(0, bench.now, (VIP,), True), now=bench.now)
        benches.append(bench)
    said = 0
    for step in range(3_000):
        for bench, other in (benches, benches[::-1]):
            bench.core.receive_command(Renew(0, bench.now), now=bench.now)
            bench.step(0.1)
            frames = [data for _, data in bench.core.take_control_frames()]
            frames += [arp.encode(frame) for frame in bench.sent]
            bench.sent.clear()
            for data in frames:
                trailer = signed.read(arp.trailer(data))
                said += step > 100 and trailer is not None and trailer.kind is Kind.ANNOUNCEMENT
                reply = other.say(data)
                if reply is not None:
                    bench.say(reply)
    assert 0 < said <= 2 * DEFENCES
    for bench in benches:
        assert bench.ask() is not None


def test_an_address_that_is_announced_no_more_is_not_defended() -> None:
    segment = Segment(VIP)
    segment.bench.say(announced(ASKER))
    segment.bench.core.receive_command(Remove(0, segment.bench.now, (VIP,)), now=segment.bench.now)
    segment.run(30.0)
    assert segment.defended == []
