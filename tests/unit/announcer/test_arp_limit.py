"""What a responder sends, delays and drops under --arp-limit."""

from bisect import bisect_left

import pytest

from announcer.layer2.messages import (
    Add,
    Ask,
    LimitArp,
    LinkProven,
    MemberEvidence,
    Members,
    RepeatEvery,
)
from announcer.layer2.segment.evidence import Answer
from announcer.layer2.wire import arp, echo
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import ETH1, HOME, OTHER, VIP, Bench
from tests.unit.announcer.limited import LIMIT, N2, N2_ADDRESS, N2_MAC, NODE, Limited, request

REPLIES = 12


def alone(*addresses, interfaces=(HOME,)):
    bench = Bench(interfaces=interfaces)
    bench.core.receive_command(LimitArp(0, bench.now, LIMIT), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, addresses), now=bench.now)
    return bench


@pytest.mark.parametrize(
    ("second", "replies"), [(ETH1._replace(mac=HOME.mac), REPLIES), (ETH1, 2 * REPLIES - 1)]
)
def test_interfaces_with_one_mac_share_a_port(second, replies):
    bench = alone(VIP, interfaces=(HOME, second))
    assert sum(bench.ask(interface=one) is not None for one in (HOME, second) * LIMIT) == replies
    bench.run(1.2)
    assert bench.ask() is not None


def test_every_address_is_announced_within_the_limit_also_periodically():
    addresses = [bytes([198, 18, 1, number]) for number in range(40)]
    bench = alone(*addresses)
    times = []
    bench.core.receive_command(RepeatEvery(0, bench.now, 1), now=bench.now)
    for _ in range(150):
        bench.run(0.1)
        bench.step(0.0)
        times += [bench.now] * (len(bench.sent) - len(times))
        assert bench.core.next_deadline() > bench.now
    assert [frame.sender_ip for frame in bench.sent[:40]] == addresses
    assert max(bisect_left(times, at + 1) - n for n, at in enumerate(times)) < REPLIES


def test_a_probe_is_answered_although_the_kernel_has_filled_the_limit():
    bench = Limited().fill()
    assert bench.ask() is None
    assert bench.say(N2.probe(request(N2_ADDRESS, NODE), bytes(8)))
    for stripped in (bytes(4), echo.sender(bytes(8))):
        assert bench.say(arp.encode(request(stripped, VIP)))


def test_a_probe_that_was_not_sent_is_no_silence():
    bench = Limited().fill()
    bench.control.clear()
    bench.tell(Add, (OTHER,))
    for _ in range(70):
        bench.tell(Ask, N2.hash, N2_ADDRESS)
        bench.run(0.1)
    assert bench.control == []
    assert bench.take(MemberEvidence) == []
    assert bench.take(LinkProven) == []
    assert bench.say(arp.encode(request(bytes(4), OTHER))) is None
    bench.load = None
    bench.run(1.5)
    assert sum(frame.target_ip == OTHER for frame in bench.control) >= 2
    assert bench.announced(OTHER)


def test_an_offer_is_accepted_only_with_room_for_the_announcement_which_then_never_waits():
    bench = Limited().fill()
    bench.tell(Add, (OTHER,))
    offer = N2.sign(Said(HOME.mac, N2_MAC, arp.REPLY, N2_MAC, OTHER, HOME.mac, NODE), Kind.OFFER)
    bench.say(offer)
    assert bench.say(arp.encode(request(bytes(4), OTHER))) is None
    bench = Limited()
    bench.tell(Add, (OTHER,))
    bench.say(offer)
    for _ in range(LIMIT):
        bench.ask(NODE)
    bench.step(0.0)
    assert len([frame for frame in bench.sent if frame.sender_ip == OTHER]) == 1


def test_a_new_member_is_greeted_while_claims_wait():
    bench = Limited()
    mac = bytes([2, 0, 0, 0, 1, 4])
    address = bytes([198, 18, 0, 14])
    bench.tell(Add, tuple(bytes([198, 18, 2, number]) for number in range(20)))
    bench.run(0.5)
    bench.say(Signer("n4", [b"key"]).sign(request(address, address, mac), Kind.HELLO))
    bench.step(0.0)
    assert bench.control[-1].destination == mac


def test_clients_do_not_starve_a_takeover():
    bench = Limited().fill(VIP)
    bench.tell(Add, (OTHER,))
    bench.run(4.0)
    assert bench.announced(OTHER)


@pytest.mark.parametrize(("apart_s", "alive", "probes"), [(0.1, True, 1), (0.3, True, 0), (1.2, False, 10)])
def test_a_member_is_probed_once_a_second_but_not_for_one_lost_heartbeat(apart_s, alive, probes):
    bench = Limited()
    if not alive:
        bench.tell(Members, False, (N2.hash,), False)
    for _ in range(10):
        bench.tell(Ask, N2.hash, N2_ADDRESS)
        bench.run(apart_s)
    assert [event.answer for event in bench.take(MemberEvidence)] == [Answer.SILENT] * probes


def test_the_kernels_replies_do_not_starve_a_takeover_that_fits_beside_them():
    bench = Limited()
    for step in range(80):
        bench.ask(NODE)
        if step == 16:
            bench.tell(Add, (OTHER,))
        bench.run(0.125)
    assert bench.announced(OTHER)
