"""Joins, and a responder among many members."""

import random
import sys
from collections import Counter
from collections.abc import Callable

import pytest

from announcer.layer2.claims.healprobes import JOINS_WITHIN_S
from announcer.layer2.messages import Add, Ask, Introduce, Locate, Members
from announcer.layer2.segment.hellos import GREETING_DELAY_S, MEETERS, STARTING_S, YOUNG_S
from announcer.layer2.segment.linkprobes import ROUTINE_TARGETS
from announcer.layer2.segment.membertable import SegmentMember
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.ringmembers import MANY
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, Said
from announcer.layer2.wire.signed import FLAG_GO, FLAG_STARTING, Kind, Signer, name_hash
from tests.seed import chosen_seed
from tests.unit.announcer.bench import ETH1, HOME, VIP, Bench, owner

NEW = 5_000
FIRST = FLAG_GO | FLAG_STARTING


def address(number: int) -> bytes:
    return bytes([198, 18]) + (1_024 + number).to_bytes(2)


def mac(number: int) -> bytes:
    return b"\2\0" + address(number)


def hello(number: int, flags: int = 0) -> bytes:
    said = Said(BROADCAST, mac(number), REQUEST, mac(number), address(number), bytes(6), address(number))
    return Signer(f"m{number}", [b"key"]).sign(said, Kind.HELLO, flags=flags)


class Segment:
    """An owner of two addresses. The other members' kernels reply to its probes."""

    def __init__(self, others: int) -> None:
        self.bench = owner()
        self.core = self.bench.core
        self.say = self.bench.say
        for number in range(others):
            self.set_alive(number)
            self.say(hello(number))
        self.run(5)
        self.bench.sent.clear()

    def command(self, kind, *fields) -> None:
        self.core.receive_command(kind(0, self.bench.now, *fields), now=self.bench.now)

    def set_alive(self, *numbers: int, alive: bool = True) -> None:
        self.command(Locate, False, tuple((f"m{number}", address(number)) for number in numbers))
        self.command(Members, alive, tuple(name_hash(f"m{number}") for number in numbers))

    def run(self, seconds: float) -> Counter[tuple[Kind, bytes]]:
        """Count the hellos and probes of this time by kind and destination."""
        sent = Counter()
        for _ in range(round(seconds * 10)):
            self.bench.run(0.1)
            for _, frame in self.core.take_control_frames():
                said = arp.parse(frame)
                trailer = signed.read(arp.trailer(frame))
                to = said.destination
                sent[trailer.kind, to] += 1
                if trailer.kind is Kind.QUESTION and to != BROADCAST:
                    self.say(
                        arp.encode(Said(HOME.mac, to, REPLY, to, said.target_ip, HOME.mac, said.sender_ip))
                    )
        return sent

    def run_and_take_reannouncement(self) -> bool:
        self.run(2)
        sent = self.bench.sent
        self.bench.sent = []
        return any(frame.destination == BROADCAST for frame in sent)


@pytest.mark.parametrize("others", [2, MANY])
@pytest.mark.parametrize(
    ("flags", "delay_s", "expected"),
    [(FIRST, 0.1, False), (FLAG_GO, 0.1, True), (FIRST, JOINS_WITHIN_S + 1, True)],
    ids=["new", "started inside a partition", "partitioned after its start"],
)
def test_a_join_reannounces_unless_the_start_was_just_heard(others, flags, delay_s, expected):
    segment = Segment(others)
    segment.say(hello(NEW, flags))
    segment.run(delay_s)
    segment.set_alive(NEW)
    assert segment.run_and_take_reannouncement() is expected


def test_a_dead_member_reannounces_at_its_start_and_at_its_join():
    segment = Segment(3)
    segment.set_alive(0, alive=False)
    segment.say(hello(0, FIRST))
    assert segment.run_and_take_reannouncement()
    segment.set_alive(0)
    assert segment.run_and_take_reannouncement()


def test_a_dead_member_is_not_new_even_if_it_was_never_heard():
    segment = Segment(3)
    segment.set_alive(NEW)
    segment.set_alive(NEW, alive=False)
    assert segment.run_and_take_reannouncement()
    segment.say(hello(NEW, FIRST))
    assert not segment.run_and_take_reannouncement()
    segment.set_alive(NEW)
    assert segment.run_and_take_reannouncement()


@pytest.mark.parametrize(("others", "flags"), [(MANY - 1, 0), (MANY, 0), (MANY, FIRST)])
def test_a_large_ring_waits_for_the_hello_of_an_unheard_member(others, flags):
    segment = Segment(others)
    segment.set_alive(NEW)
    assert segment.run_and_take_reannouncement() is (others < MANY)
    segment.say(hello(NEW, flags))
    assert segment.run_and_take_reannouncement() is (flags != FIRST)


def test_an_isolated_node_reannounces_when_it_meets_a_large_ring():
    segment = Segment(0)
    segment.set_alive(*range(100))
    assert segment.run_and_take_reannouncement()


def test_speakers_that_start_together_do_not_rely_on_each_others_start():
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.say(hello(NEW, FIRST))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(JOINS_WITHIN_S - 1)
    bench.sent.clear()
    bench.core.receive_command(Members(0, bench.now, True, (name_hash(f"m{NEW}"),)), now=bench.now)
    bench.run(1)
    assert bench.sent


@pytest.mark.parametrize(
    ("addresses", "after_s", "flags"), [((), 0, FIRST), ((), STARTING_S, FLAG_GO), ((VIP,), 0, FLAG_GO)]
)
def test_only_a_new_speaker_without_addresses_says_that_it_starts(addresses, after_s, flags):
    bench = Bench(*addresses, interfaces=())
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.set_interfaces([HOME], now=bench.now + after_s)
    assert [signed.read(arp.trailer(frame)).flags for _, frame in bench.core.take_control_frames()] == [flags]


def test_greetings_are_spread_on_a_large_segment():
    segment = Segment(1_000)
    delays = set()
    for number in range(20):
        segment.say(hello(number, FLAG_GO))
        assert segment.core.busy
        sent = [segment.run(0.1)[Kind.HELLO, mac(number)] for _ in range(round(GREETING_DELAY_S * 10))]
        assert sum(sent) == 1
        delays.add(sent.index(1))
    assert len(delays) > 2


def test_few_members_of_a_large_segment_search_for_a_member_elsewhere():
    segment = Segment(100)
    searches = 0
    segment.run(YOUNG_S)
    for number in range(NEW, NEW + 100):
        segment.set_alive(number)
        searches += segment.run(0.6)[Kind.HELLO, BROADCAST]
        segment.set_alive(number, alive=False)
    assert MEETERS / 2 < searches < 4 * MEETERS


@pytest.mark.parametrize(("others", "probed"), [(MANY - 1, MANY - 1), (MANY, ROUTINE_TARGETS)])
def test_the_data_path_check_probes_few_members_of_a_large_segment(others, probed):
    assert len({to for _, to in Segment(others).run(40)} - {BROADCAST}) == probed


CHANGES = {
    "nothing": lambda segment: segment.run(30),
    "silence": lambda segment: segment.run(YOUNG_S + 1),
    "death": lambda segment: segment.set_alive(0, alive=False),
    "keys": lambda segment: segment.command(Introduce, "n1", (b"other",)),
    "another hello": lambda segment: segment.say(hello(0, FLAG_GO)),
    "interfaces": lambda segment: segment.core.set_interfaces([HOME, ETH1], now=segment.bench.now),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_repeated_hello_is_verified_again_only_after_a_change(monkeypatch, change):
    segment = Segment(MANY + 1)
    verified = []
    segment.say(hello(0))
    CHANGES[change](segment)
    monkeypatch.setattr(Signer, "try_accept", lambda *arguments: verified.append(arguments))
    segment.bench.step(0.01)
    segment.say(hello(0))
    assert bool(verified) is segment.core.busy is (change != "nothing")
    heard = segment.core._neighbours.members.on(HOME.index)[name_hash("m0")].heard
    assert (heard == segment.bench.now) is (change == "nothing")


def run_and_count_lines(action: Callable[[], object]) -> int:
    count = 0
    before = sys.gettrace()

    def trace(*_):
        nonlocal count
        count += 1
        return trace

    sys.settrace(trace)
    try:
        action()
    finally:
        sys.settrace(before)
    return count


def test_the_work_of_a_join_a_death_and_the_timers_does_not_grow():
    def work(others: int) -> int:
        segment = Segment(others)

        def play_events() -> None:
            segment.say(hello(NEW, FIRST))
            segment.set_alive(NEW)
            segment.command(Ask, name_hash("m0"), address(0))
            segment.set_alive(0, alive=False)
            segment.run(2)

        return run_and_count_lines(play_events)

    assert work(1_000) < work(100) + 900, "less than a line for each further member"


def test_the_indexes_follow_every_change():
    rng = random.Random(chosen_seed())
    neighbours = Neighbours()
    table = neighbours.members
    ring = neighbours.ring
    for now in range(0, 20_000, 10):
        name = name_hash(f"m{rng.randrange(6)}")
        yes = rng.random() < 0.6
        match rng.randrange(8):
            case 0:
                neighbours.set_interfaces({one.index: one for one in (HOME, ETH1) if rng.random() < 0.7}, now)
            case 1:
                table.forget_members({name})
            case 2:
                table.expire_expected({HOME.index}, now)
            case 3 | 4:
                ring.set_alive([name], alive=yes)
            case _ if used := list(neighbours.selection.interfaces):
                member = SegmentMember(mac(rng.randrange(4)), address(rng.randrange(4)), now, yes)
                table.record(rng.choice(used), name, member, welcome=False)
        assert table.misses_members() == any(not table.find(name) for name in ring.alive)
        for interface in (HOME.index, ETH1.index):
            index = table.index(interface)
            members = table.on(interface)
            assert index.alive == sorted(members.keys() & ring.alive)
            assert index.by_address == sorted((members[name].address, name) for name in index.alive)
            assert index.signing == sum(members[name].signs for name in index.alive)
            macs = sorted((name, one) for one, names in index.by_mac.items() for name in names)
            assert macs == sorted((name, member.mac) for name, member in members.items())
