"""Asking a member on the wire, and knowing who is on it."""

import itertools
import random
from ipaddress import IPv4Address, IPv4Interface

import pytest

from announcer.layer2.segment.evidence import Answer, Evidence, MemberProbes
from announcer.layer2.segment.gateways import Gateway, parse_gateways, parse_neighbours
from announcer.layer2.segment.interfaces import MAX_INTERFACES, InterfaceView
from announcer.layer2.segment.membertable import MAX_NEIGHBOURS
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import REPLY, Said
from announcer.layer2.wire.signed import FLAG_GO, Kind, Signer, name_hash, read

ETH0 = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (IPv4Interface("198.18.0.11/16"),))
ETH1 = InterfaceView(3, "eth1", bytes.fromhex("020000000011"), (IPv4Interface("198.19.0.11/24"),))
N2 = name_hash("n2")
N3 = name_hash("n3")
RING = bytes([198, 18, 0, 12])
N3_ADDRESS = bytes([198, 18, 0, 13])


def hello(mac: bytes, address: bytes) -> Said:
    return Said(arp.BROADCAST, mac, arp.REQUEST, mac, address, bytes(6), address)


@pytest.fixture
def known() -> Neighbours:
    made = Neighbours()
    made.hellos.introduce(Signer("n1", [b"key"]), 100.0)
    made.set_interfaces({2: ETH0, 3: ETH1}, 100.0)
    made.ring.set_alive([N2, N3], alive=True)
    made.hellos.receive(2, N2, hello(b"\x02" + bytes(4) + b"\x02", RING), welcome=False, now=100.0)
    made.hellos.receive(
        3, N2, hello(b"\x02" + bytes(4) + b"\x12", bytes([198, 19, 0, 12])), welcome=False, now=100.0
    )
    made.hellos.receive(2, N3, hello(b"\x02" + bytes(4) + b"\x03", N3_ADDRESS), welcome=False, now=100.0)
    made.sender.frames.clear()
    return made


def test_a_member_is_asked_twice_where_its_ring_is(known: Neighbours) -> None:
    questions = MemberProbes(known.members, known.sender, known.link_probes, random.Random(1).randbytes)
    questions.ask(N2, RING, 101.0)
    questions.ask(N2, RING, 101.0)
    questions.handle_timer(101.031)
    to_n2 = [index for index, frame in known.sender.frames if frame[:6] == b"\x02" + bytes(4) + b"\x02"]
    assert to_n2 == [2, 2]
    assert questions.take_results() == []
    known.link_probes.hear(
        2, hello(b"\x02" + bytes(4) + b"\x03", N3_ADDRESS)._replace(operation=REPLY), 101.04
    )
    questions.handle_timer(101.062)
    assert questions.take_results() == [Evidence(N2, Answer.SILENT, proven=True)]
    assert questions.next_deadline() is None


def test_who_proved_the_link_is_not_asked_again_beside_the_second_question(known: Neighbours) -> None:
    n2, n3 = (b"\x02" + bytes(4) + bytes([number]) for number in (2, 3))

    def ask_and_take_destinations(now: float, *, answers: bool) -> list[bytes]:
        questions = MemberProbes(known.members, known.sender, known.link_probes, random.Random(1).randbytes)
        questions.ask(N2, RING, now)
        if answers:
            known.link_probes.hear(2, hello(n3, N3_ADDRESS)._replace(operation=REPLY), now + 0.001)
        questions.handle_timer(now + 0.031)
        frames = known.sender.frames
        known.sender.frames = []
        return [frame[:6] for _, frame in frames]

    assert ask_and_take_destinations(101.0, answers=True) == [n2, n3, n2]
    assert ask_and_take_destinations(102.0, answers=False) == [n2, n3, n2, n3]


def test_a_gateway_that_answers_proves_the_link_in_place_of_a_member(known: Neighbours) -> None:
    gateway = bytes([198, 18, 0, 1])
    mac = b"\x02" + bytes(4) + b"\xfe"
    known.link_probes.set_gateways({2: Gateway(gateway, mac)}, 101.0)
    known.link_probes.hear(2, hello(mac, gateway)._replace(operation=REPLY, destination=ETH0.mac), 101.0)

    def probe_and_count_members(now: float) -> int:
        known.sender.frames.clear()
        known.link_probes.probe_neighbours(2, bytes(8), now)
        assert known.sender.frames[0][1][:6] == mac
        return len(known.sender.frames) - 1

    assert probe_and_count_members(102.0) == 1
    assert probe_and_count_members(102.03) == 2, "it owes an answer"


def test_silence_is_not_proven_where_nobody_else_answers(known: Neighbours) -> None:
    questions = MemberProbes(known.members, known.sender, known.link_probes, random.Random(1).randbytes)
    questions.ask(N2, RING, 101.0)
    questions.handle_timer(101.031)
    questions.handle_timer(101.062)
    assert questions.take_results() == [Evidence(N2, Answer.SILENT, proven=False)]


def test_an_answer_ends_the_window_and_an_unknown_member_has_no_wire(known: Neighbours) -> None:
    questions = MemberProbes(known.members, known.sender, known.link_probes, random.Random(1).randbytes)
    questions.ask(N2, RING, 101.0)
    assert questions.nonce(N2) is not None
    questions.record_answer(N2)
    questions.ask(name_hash("n9"), RING, 101.0)
    assert questions.take_results() == [
        Evidence(N2, Answer.ANSWERED, proven=True),
        Evidence(name_hash("n9"), Answer.NO_WIRE, proven=False),
    ]


def test_a_member_whose_signatures_get_lost_where_its_ring_is_has_no_wire(known: Neighbours) -> None:
    """They may get through on another network, where it is not asked."""
    questions = MemberProbes(known.members, known.sender, known.link_probes, random.Random(1).randbytes)
    questions.ask(N2, RING, 101.0)
    known.hellos.receive(
        2, N2, hello(b"\x02" + bytes(4) + b"\x02", RING), welcome=True, now=101.01, signs=False
    )
    questions.handle_timer(101.031)
    questions.handle_timer(101.062)
    assert questions.take_results() == [Evidence(N2, Answer.NO_WIRE, proven=False)]
    questions.ask(N2, RING, 102.0)
    assert questions.take_results() == [Evidence(N2, Answer.NO_WIRE, proven=False)]


def test_a_welcome_is_said_back_to_who_asked_for_it(known: Neighbours) -> None:
    mac = b"\x02" + bytes(4) + b"\x09"
    known.hellos.receive(2, name_hash("n9"), hello(mac, bytes([198, 18, 0, 19])), welcome=True, now=102.0)
    (sent,) = known.sender.frames
    said = signed.read(arp.trailer(sent[1]))
    assert (sent[0], sent[1][:6]) == (2, mac)
    assert said is not None
    assert (said.kind, said.flags) == (Kind.HELLO, 0)


def test_hellos_go_out_at_link_up_and_every_thirty_seconds(known: Neighbours) -> None:
    known.set_interfaces({2: ETH0}, 103.0)
    known.set_interfaces({2: ETH0, 3: ETH1}, 104.0)
    assert [index for index, _ in known.sender.frames] == [3]
    known.sender.frames.clear()
    known.hellos.handle_timer(129.9)
    assert known.sender.frames == []
    known.hellos.handle_timer(130.0)
    assert [index for index, _ in known.sender.frames] == [2, 3]
    assert known.hellos.next_deadline() == 160.0


def test_who_is_heard_for_the_first_time_is_greeted_and_may_have_announced_unheard(known: Neighbours) -> None:
    mac = b"\x02" + bytes(4) + b"\x09"
    n9 = name_hash("n9")
    known.ring.set_alive([n9], alive=True)

    def receive_hello(index: int, name: bytes) -> bool:
        return known.hellos.receive(index, name, hello(mac, RING), welcome=False, now=102.0)

    assert receive_hello(2, n9), "alive in the ring before it was heard"
    assert not receive_hello(2, n9)
    assert not receive_hello(2, name_hash("n10")), "not in the ring yet: it announces nothing"
    assert [(index, frame[:6]) for index, frame in known.sender.frames] == [(2, mac)] * 2


def test_who_was_away_for_long_is_greeted_again(known: Neighbours) -> None:
    """It may have started anew behind a cut, and says plain hellos only by now."""
    mac = b"\x02" + bytes(4) + b"\x09"
    n9 = name_hash("n9")
    greeted = []
    for now in (102.0, 132.0, 193.0):
        known.sender.frames.clear()
        known.hellos.receive(2, n9, hello(mac, RING), welcome=False, now=now)
        greeted.append(bool(known.sender.frames))
    assert greeted == [True, False, True]
    for alive in (True, False, True):
        known.ring.set_alive([n9], alive=alive)
    known.sender.frames.clear()
    known.hellos.receive(2, n9, hello(mac, RING), welcome=False, now=194.0)
    assert len(known.sender.frames) == 1, "the ring says that it was away"
    known.hellos.receive(2, n9, hello(mac, RING), welcome=False, now=195.0)
    assert len(known.sender.frames) == 1


def test_a_member_that_was_never_heard_is_sought_three_times_a_second_for_ten_seconds(
    known: Neighbours,
) -> None:
    n9 = name_hash("n9")
    known.ring.set_alive([n9], alive=True)
    known.hellos.meet([n9], 110.0)
    said = [0.0]
    while (due := known.hellos.next_deadline()) is not None and due < 130.0:
        known.hellos.handle_timer(due)
        if any(index == 2 for index, _ in known.sender.frames):
            said.append(due - 110.0)
        known.sender.frames.clear()
    pauses = [after - before for before, after in itertools.pairwise(said)]
    assert max(pause for at, pause in zip(said, pauses, strict=False) if at < 9.5) < 0.31
    assert max(pauses) > 1.0, "it may be on another segment"


def test_everybody_is_called_where_somebody_unknown_answers_a_young_member(known: Neighbours) -> None:
    for now, called in ((110.0, True), (110.5, False), (112.0, True), (170.0, False)):
        known.sender.frames.clear()
        known.hellos.call([3], now)
        assert [index for index, _ in known.sender.frames] == ([3] if called else [])
        assert all(
            (said := read(arp.trailer(frame))) and said.flags == FLAG_GO for _, frame in known.sender.frames
        )


@pytest.mark.parametrize("young", [True, False])
def test_only_a_young_member_asks_all_others_to_greet(young: bool, known: Neighbours) -> None:
    """Else all on a segment would greet all whenever a speaker starts on another one."""
    now = 110.0 if young else 170.0
    known.hellos.handle_timer(now - 5.0)
    known.ring.set_alive([name_hash("n9")], alive=True)
    known.hellos.meet([name_hash("n9")], now)
    known.sender.frames.clear()
    while (due := known.hellos.next_deadline()) is not None and due < now + 35.0:
        known.hellos.handle_timer(due)
    flags = [
        trailer.flags
        for index, frame in known.sender.frames
        if index == 2 and (trailer := read(arp.trailer(frame)))
    ]
    assert len(flags) > 5
    assert (FLAG_GO in flags) is young


def test_only_a_young_member_seeks_others(known: Neighbours) -> None:
    n9 = name_hash("n9")
    known.ring.set_alive([n9], alive=True)
    known.hellos.handle_timer(165.0)
    known.sender.frames.clear()
    known.hellos.meet([n9], 165.0)
    known.hellos.handle_timer(165.4)
    assert known.sender.frames == []
    known.hellos.handle_timer(165.5)
    assert known.sender.frames


def test_a_flood_of_hellos_does_not_grow_the_table(known: Neighbours) -> None:
    for number in range(MAX_NEIGHBOURS + 100):
        known.hellos.receive(2, number.to_bytes(4, "big"), hello(ETH1.mac, RING), welcome=False, now=105.0)
    assert known.members.members_on(2) == 2, "the living members are kept"
    assert (
        sum(bool(known.members.find(number.to_bytes(4, "big"))) for number in range(5_000)) <= MAX_NEIGHBOURS
    )


def test_an_address_is_at_home_where_its_prefix_is_or_was(known: Neighbours) -> None:
    vip = bytes([198, 18, 1, 0])
    elsewhere = bytes([203, 0, 113, 1])
    assert (known.selection.home(vip), known.selection.home(elsewhere)) == ((2,), (2, 3))
    known.set_interfaces({3: ETH1}, 106.0)
    assert (known.selection.home(vip), known.selection.home(elsewhere)) == ((), (3,))


def test_only_an_answer_of_who_was_asked_from_its_own_place_proves_the_link(known: Neighbours) -> None:
    n2, n3, cache = (bytes([2, 0, 0, 0, 0, number]) for number in (2, 3, 9))

    def hear(mac: bytes, address: bytes, *, operation: int = REPLY) -> None:
        known.link_probes.hear(2, hello(mac, address)._replace(operation=operation), 107.0)

    def is_proven() -> bool:
        return known.link_probes.proved_since(2, 106.0)

    hear(n2, RING)
    assert not is_proven(), "nobody asked it"
    known.link_probes.probe_neighbours(2, bytes(8), 106.5)
    hear(ETH1.mac, RING)
    assert not is_proven(), "ourselves"
    hear(n2, RING, operation=arp.REQUEST)
    assert not is_proven()
    hear(n2, bytes([198, 18, 1, 0]))
    assert not is_proven(), "a cache, of an address that moves"
    hear(cache, RING)
    assert not is_proven(), "somebody in its place"
    hear(n3, RING)
    assert not is_proven()
    hear(n3, N3_ADDRESS)
    assert is_proven(), "its kernel, or its responder"


def test_gateways_are_read_from_the_routing_table() -> None:
    text = (
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
        "eth0\t00000000\t020012C6\t0003\t0\t0\t100\t00000000\t0\t0\t0\n"
        "eth0\t00000000\t010012C6\t0003\t0\t0\t50\t00000000\t0\t0\t0\n"
        "eth0\t000012C6\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
        "tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0\n"
    )
    assert parse_gateways(text) == {"eth0": bytes([198, 18, 0, 1])}
    assert parse_gateways("") == {}


def test_of_the_kernels_neighbours_only_the_gateways_are_read() -> None:
    text = (
        "IP address       HW type     Flags       HW address            Mask     Device\n"
        "198.18.0.1       0x1         0x2         02:00:00:00:01:01     *        eth0\n"
        "198.18.0.1       0x1         0x2         02:00:00:00:01:02     *        eth1\n"
        "198.19.0.1       0x1         0x0         00:00:00:00:00:00     *        eth2\n"
        "198.18.0.9       0x3         0x6         N0CALL-1     *        ax0\n"
        "198.18.0.8       0x300       0x6              *        tun0\n"
    )
    gateway = bytes([198, 18, 0, 1])
    other = bytes([198, 19, 0, 1])
    assert parse_neighbours(text, {"eth0": gateway, "eth2": other}) == {"eth0": bytes.fromhex("020000000101")}
    assert parse_neighbours("", {"eth0": gateway}) == {}


def test_interfaces_that_come_and_go_do_not_take_the_prefixes_of_others_away() -> None:
    known = Neighbours()
    vip = bytes([198, 18, 1, 1])
    for number in range(2 * MAX_INTERFACES):
        bridge = InterfaceView(
            10 + number, f"br-{number}", ETH0.mac, (IPv4Interface((IPv4Address("127.0.0.1") + number, 32)),)
        )
        known.set_interfaces({2: ETH0, 3: ETH1, bridge.index: bridge}, 0.0)
        known.set_interfaces({2: ETH0, 3: ETH1}, 0.0)
    assert known.selection.home(vip) == (2,)
    known.set_interfaces({3: ETH1}, 0.0)
    assert known.selection.home(vip) == (), "its segment is down"
