"""The core of the responder on a virtual clock: table, lease, gap, links."""

from collections import Counter
from ipaddress import IPv4Address, IPv4Network

import pytest

from announcer.layer2.messages import (
    Add,
    Announced,
    ClaimChanged,
    Counters,
    HandOver,
    InterfaceFailed,
    InterfacesChanged,
    Introduce,
    LeaseExpired,
    Pace,
    Remove,
    Renew,
    Stalled,
    Withdrawn,
)
from announcer.layer2.priority import LAST_TURN
from announcer.layer2.segment.gateways import Gateway
from announcer.layer2.segment.interfaces import MAX_INTERFACES, InterfaceView
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import DropReason, Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import ASKER, ETH0, ETH1, HOME, OTHER, START, VIP, Bench, owner

SEGMENT = (IPv4Network("198.18.0.0/16"),)
GATEWAY = bytes([198, 18, 0, 1])
GATEWAY_MAC = bytes.fromhex("0200000000fe")


def test_announces_and_answers() -> None:
    bench = Bench(VIP)
    assert bench.take(InterfacesChanged) == [InterfacesChanged((ETH0,))]
    assert bench.take(Announced) == [Announced(IPv4Address("198.18.1.0"), "eth0", START)]
    reply = bench.ask()
    assert reply is not None
    frame = arp.parse(reply)
    assert isinstance(frame, Said)
    assert (frame.sender_mac, frame.sender_ip, frame.destination) == (ETH0.mac, VIP, ASKER)


def test_a_request_asks_for_nothing_but_its_reply_and_a_member_for_more() -> None:
    bench = Bench(VIP, interfaces=(HOME,))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.step(0.0)

    def busy() -> bool:
        return bench.core.busy

    assert bench.ask() is not None
    assert bench.ask(OTHER) is None
    assert not busy()
    hello = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, OTHER, bytes(6), OTHER)
    signed = Signer("n2", (b"key",)).sign(hello, Kind.HELLO)
    assert bench.core.receive_frame(HOME.index, signed, now=bench.now) is None
    assert busy()
    bench.step(0.0)
    assert not busy()
    bench.now += 2.0
    assert bench.ask() is None
    assert busy(), "the lease ran out"


def test_answers_with_the_mac_of_the_receiving_interface() -> None:
    bench = Bench(VIP, interfaces=(ETH0, ETH1))
    reply = bench.ask(interface=ETH1)
    assert reply is not None
    assert reply[6:12] == ETH1.mac


def test_announced_once_an_interface_and_only_for_frames_that_were_sent() -> None:
    bench = Bench()
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    for due, _ in bench.core.take_frames(bench.now):
        bench.core.frame_sent(due, success=False, now=bench.now)
    assert not any(isinstance(event, Announced) for event in bench.core.take_outputs())
    bench.run(5.0)
    assert len(bench.take(Announced)) == 1


def test_withdrawn_address_is_silent_at_once() -> None:
    bench = Bench(VIP, OTHER)
    bench.sent.clear()
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    assert bench.ask() is None
    assert bench.ask(OTHER) is not None
    bench.run(6.0)
    assert bench.take(Withdrawn) == [Withdrawn(IPv4Address("198.18.1.0"))]
    assert {frame.sender_ip for frame in bench.sent} == {OTHER}


def test_repeated_add_starts_no_second_burst() -> None:
    bench = Bench(VIP)
    bench.run(6.0)
    bench.sent.clear()
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(6.0)
    assert bench.sent == []


def test_the_pace_is_the_speakers() -> None:
    bench = Bench()
    bench.core.receive_command(Pace(0, bench.now, 100), now=bench.now)
    addresses = tuple(bytes([198, 18, 1, host]) for host in range(200))
    bench.core.receive_command(Add(0, bench.now, addresses), now=bench.now)
    for _ in range(100):
        bench.core.receive_command(Renew(0, bench.now), now=bench.now)
        bench.step(0.01)
    assert 99 <= len(bench.sent) <= 101


# --- lease


def test_lease_runs_out_without_renewal() -> None:
    bench = Bench(VIP)
    bench.run(1.5, renew=False)
    assert bench.ask() is not None, "valid to its last moment"
    bench.step(0.01)
    assert bench.ask() is None
    assert bench.take(LeaseExpired) == [LeaseExpired(bench.now, 1)]


def test_expiry_needs_no_timer_to_silence() -> None:
    bench = Bench(VIP)
    bench.run(1.5, renew=False)
    bench.now += 0.2
    assert bench.ask() is None
    assert bench.core.take_frames(bench.now) == []


def test_renewed_lease_lasts() -> None:
    bench = Bench(VIP)
    bench.run(60.0)
    assert bench.ask() is not None
    assert bench.take(LeaseExpired) == []


def test_expired_lease_is_not_renewed_only_filled_anew() -> None:
    bench = Bench(VIP)
    bench.run(2.0, renew=False)
    bench.run(1.0, renew=True)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    assert bench.ask() is None, "a command of the table that ended"
    bench.core.receive_command(Renew(1, bench.now), now=bench.now)
    assert bench.ask() is None, "a renewal fills no table"
    bench.core.receive_command(Add(1, bench.now, (VIP,)), now=bench.now)
    assert bench.ask() is not None
    bench.take(Announced)
    bench.step(0.0)
    assert bench.take(Announced) == [Announced(IPv4Address("198.18.1.0"), "eth0", bench.now)]


def test_renewal_sent_after_the_end_does_not_save_the_lease() -> None:
    """The whole machine stalled: the speaker wakes first and renews before the responder looks at the clock."""
    bench = Bench(VIP)
    bench.now += 10.0
    bench.core.observe(bench.now)
    bench.core.receive_command(Renew(0, bench.now), now=bench.now)
    bench.core.resume(bench.now)
    assert bench.ask() is None
    bench.step(0.0)
    assert bench.take(LeaseExpired) == [LeaseExpired(bench.now, 1)]


def test_lease_holds_when_only_the_responder_stood_still() -> None:
    bench = Bench(VIP)
    sent = [START + 0.25 * step for step in range(1, 41)]
    bench.now += 10.0
    bench.core.observe(bench.now)
    for at in sent:
        bench.core.receive_command(Renew(0, at), now=bench.now)
    bench.core.resume(bench.now)
    bench.step(0.0)
    assert bench.take(LeaseExpired) == []
    assert bench.ask() is not None


def test_change_carries_the_lease_from_its_own_time() -> None:
    bench = Bench()
    bench.core.receive_command(Add(0, START - 1.0, (VIP,)), now=START)
    bench.run(0.5, renew=False)
    assert bench.ask() is not None
    bench.step(0.01)
    assert bench.ask() is None


def test_empty_table_needs_no_lease() -> None:
    bench = Bench(VIP)
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    bench.run(10.0, renew=False)
    assert bench.take(LeaseExpired) == []
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    assert bench.ask() is not None


# --- gap


def test_gap_drops_what_queued_up_until_resumed() -> None:
    bench = Bench(VIP)
    bench.sent.clear()
    bench.now += 0.6
    assert bench.ask() is None
    assert bench.ask() is None
    assert bench.core.take_frames(bench.now) == [], "the rounds at 0.1 and 0.3 s are overdue"
    bench.core.resume(bench.now)
    assert bench.ask() is not None
    bench.step(0.0)
    (stalled,) = bench.take(Stalled)
    assert isinstance(stalled, Stalled)
    assert stalled.at == bench.now
    assert stalled.seconds == pytest.approx(0.6)
    assert bench.run_and_count().drops[DropReason.STALLED] == 2


def test_gap_of_a_quarter_second_is_none() -> None:
    bench = Bench(VIP)
    bench.step(0.25)
    assert bench.ask() is not None
    assert bench.take(Stalled) == []


def test_second_gap_while_emptying_the_queues_keeps_dropping() -> None:
    bench = Bench(VIP)
    bench.now += 0.3
    bench.core.observe(bench.now)
    bench.now += 0.3
    bench.core.resume(bench.now)
    assert bench.core.stalled
    assert bench.ask() is None


# --- links


def test_link_that_comes_up_hears_of_every_address() -> None:
    bench = Bench(VIP, OTHER)
    bench.run(6.0)
    bench.take(Announced)
    bench.sent.clear()
    bench.core.set_interfaces((ETH0, ETH1), now=bench.now)
    came_up = bench.now
    bench.step(0.0)
    bench.run(6.0)
    assert bench.take(Announced) == [
        Announced(IPv4Address("198.18.1.0"), "eth1", came_up),
        Announced(IPv4Address("198.18.1.1"), "eth1", came_up),
    ]
    assert {frame.source for frame in bench.sent} == {ETH1.mac}


def test_returning_link_and_changed_mac_are_announced_again() -> None:
    bench = Bench(VIP)
    bench.run(6.0)
    bench.take(Announced)
    bench.core.set_interfaces((), now=bench.now)
    assert bench.ask() is None
    bench.run(1.0)
    bench.core.set_interfaces((ETH0,), now=bench.now)
    bench.run(1.0)
    assert len(bench.take(Announced)) == 1
    changed = ETH0._replace(mac=ETH1.mac)
    bench.sent.clear()
    bench.core.set_interfaces((changed,), now=bench.now)
    bench.run(1.0)
    assert len(bench.take(Announced)) == 1
    assert {frame.source for frame in bench.sent} == {ETH1.mac}


def test_address_of_the_node_is_news_but_no_reason_to_announce() -> None:
    bench = Bench(VIP)
    bench.run(6.0)
    bench.sent.clear()
    bench.take(InterfacesChanged)
    renamed = ETH0._replace(name="data0")
    bench.core.set_interfaces((renamed,), now=bench.now)
    bench.core.set_interfaces((renamed,), now=bench.now)
    bench.run(1.0)
    assert bench.take(InterfacesChanged) == [InterfacesChanged((renamed,))]
    assert bench.sent == []


def test_interfaces_are_bounded_and_it_says_so() -> None:
    bench = Bench()
    many = [InterfaceView(index, f"eth{index}", ETH0.mac) for index in range(MAX_INTERFACES + 1)]
    bench.core.set_interfaces(many, now=bench.now)
    bench.step(0.0)
    bench.core.set_interfaces(many, now=bench.now)
    bench.step(0.0)
    assert [event.interface for event in bench.take(InterfaceFailed)] == [f"eth{MAX_INTERFACES}"]


def test_next_deadline_is_the_earliest_of_all() -> None:
    bench = Bench()
    bench.run(5.0)
    bench.take(Counters)
    assert bench.core.next_deadline() is None
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    assert bench.core.next_deadline() == bench.now, "the first gratuitous frame"
    bench.step(0.0)
    bench.step(0.0)
    assert bench.core.next_deadline() == pytest.approx(bench.now + 0.1)


def test_who_asked_before_is_told_by_a_request_of_its_own_after_a_takeover() -> None:
    bench = Bench(VIP)
    bench.run(6.0)
    bench.ask()
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP, OTHER)), now=bench.now)
    bench.sent.clear()
    bench.run(6.0)
    told = [frame for frame in bench.sent if frame.destination == ASKER]
    assert told == 2 * [Said(ASKER, ETH0.mac, arp.REQUEST, ETH0.mac, VIP, bytes(6), bytes([198, 18, 0, 2]))]
    first = bench.sent.index(told[0])
    assert {frame.sender_ip for frame in bench.sent[:first]} == {VIP, OTHER}


def test_who_answers_that_request_is_not_told_again() -> None:
    bench = Bench(VIP, interfaces=(HOME,))
    bench.ask()
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.sent.clear()
    bench.run(0.5)
    answer = Said(HOME.mac, ASKER, arp.REPLY, ASKER, bytes([198, 18, 0, 2]), HOME.mac, VIP)
    bench.say(arp.encode(answer))
    bench.run(6.0)
    assert sum(frame.destination == ASKER for frame in bench.sent) == 1


def test_a_request_of_its_own_is_no_gratuitous_frame() -> None:
    bench = Bench(VIP)
    bench.ask()
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    before = len(bench.sent)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    counters = bench.run_and_count().addresses[IPv4Address(VIP)]
    assert any(frame.destination == ASKER for frame in bench.sent[before:])
    assert counters.gratuitous_sent == sum(frame.destination == arp.BROADCAST for frame in bench.sent)


@pytest.mark.parametrize("silent", [False, True])
def test_a_gateway_that_answers_after_a_silence_is_told_of_everything_once_more(silent: bool) -> None:
    bench = owner()
    bench.core.set_gateways({HOME.index: Gateway(GATEWAY)}, now=bench.now)
    for second in range(40):
        asked = [arp.parse(data) for _, data in bench.core.take_control_frames()]
        if silent and 10 <= second < 20:
            asked.clear()
        for frame in asked:
            assert isinstance(frame, Said)
            if frame.target_ip == GATEWAY:
                answer = Said(
                    HOME.mac, GATEWAY_MAC, arp.REPLY, GATEWAY_MAC, GATEWAY, HOME.mac, frame.sender_ip
                )
                bench.say(arp.encode(answer))
        if second == 10:
            bench.sent.clear()
        bench.run(1.0)
    told = Counter((frame.destination, frame.sender_ip) for frame in bench.sent)
    assert told[GATEWAY_MAC, VIP] == told[GATEWAY_MAC, OTHER] == (1 if silent else 0)
    assert told[arp.BROADCAST, VIP] == told[arp.BROADCAST, OTHER] == (2 if silent else 0), "in both forms"


def test_what_is_announced_stays_so_under_another_name_of_the_interface() -> None:
    bench = Bench(VIP)
    bench.run(1.0)
    bench.events.clear()
    frames = len(bench.sent)
    bench.core.set_interfaces([ETH0._replace(name="ens3")], now=bench.now)
    bench.step(0.0)
    assert [type(event) for event in bench.events] == [Announced, InterfacesChanged], (
        "never announced on none"
    )
    assert bench.take(Announced) == [Announced(IPv4Address(VIP), "ens3", bench.now)]
    assert len(bench.sent) == frames


def test_the_gateway_is_told_by_itself_on_an_interface_in_place_of_another() -> None:
    bench = Bench(interfaces=(HOME,))
    bench.core.set_gateways({HOME.index: Gateway(GATEWAY, GATEWAY_MAC)}, now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(2.0)
    assert sum(frame.destination == GATEWAY_MAC for frame in bench.sent) == 2
    other = HOME._replace(index=9, name="bond0")
    bench.core.set_gateways({other.index: Gateway(GATEWAY, GATEWAY_MAC)}, now=bench.now)
    bench.core.set_interfaces([other], now=bench.now)
    bench.run(2.0)
    assert sum(frame.destination == GATEWAY_MAC for frame in bench.sent) == 4


def test_who_is_handed_an_address_from_before_the_introduction_gets_it() -> None:
    bench = Bench(VIP)
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    assert bench.ask() is not None
    bench.core.receive_command(HandOver(0, bench.now, Signer("n2", [b"key"]).hash, (VIP,)), now=bench.now)
    assert bench.ask() is None


@pytest.mark.parametrize("ring", [False, True])
def test_a_stall_leaves_no_address_unannounced_that_waits_for_the_pace(ring: bool) -> None:
    bench = Bench(interfaces=(HOME,))
    if ring:
        bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Pace(0, bench.now, 100), now=bench.now)
    addresses = tuple(bytes([198, 18, 1, number]) for number in range(80))
    bench.core.receive_command(Add(0, bench.now, addresses), now=bench.now)
    bench.run(6.0)
    bench.now += 0.4
    bench.core.observe(bench.now)
    bench.core.resume(bench.now)
    told = len(bench.take(Announced))
    assert 0 < told < len(addresses)
    bench.run(30.0)
    assert len(bench.take(Announced)) == (len(addresses) if ring else len(addresses) - told)


def test_who_asked_just_before_a_stall_is_told_after_it() -> None:
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Pace(0, bench.now, 100), now=bench.now)
    addresses = tuple(bytes([198, 18, 1, number]) for number in range(5))
    bench.core.receive_command(Add(0, bench.now, addresses), now=bench.now)
    bench.step(0.0)
    told = {frame.sender_ip for frame in bench.sent}
    waits = next(address for address in addresses if address not in told)
    assert bench.ask(waits) is not None
    bench.now += 0.4
    bench.core.observe(bench.now)
    bench.core.resume(bench.now)
    bench.run(6.0)
    assert [frame.sender_ip for frame in bench.sent if frame.destination == ASKER] == 2 * [waits]


@pytest.mark.parametrize("asked", [True, False])
def test_requests_that_are_answered_tell_that_somebody_is_there(asked: bool) -> None:
    """The gateway went away, and nobody else could prove the link: who hears nothing at all takes nothing more."""
    bench = Bench(interfaces=(HOME,))
    bench.core.set_gateways({HOME.index: Gateway(GATEWAY, GATEWAY_MAC)}, now=bench.now)
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    answer = arp.encode(Said(HOME.mac, GATEWAY_MAC, arp.REPLY, GATEWAY_MAC, GATEWAY, HOME.mac, bytes(4)))
    while bench.ask() is None:
        bench.run(0.05)
        bench.say(answer)
    bench.run(6.0)
    bench.core.receive_command(Add(0, bench.now, (OTHER,)), now=bench.now)
    end = bench.now + 6.0
    while bench.now < end:
        bench.run(0.2)
        if asked:
            assert bench.ask() is not None
    assert (bench.ask(OTHER) is not None) is asked


def test_a_silence_over_a_stall_that_a_request_reveals_means_nothing() -> None:
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    for _ in range(10):
        bench.step(0.01)
    bench.now += 1.2
    assert bench.ask() is None
    bench.core.handle_timer(bench.now)
    assert not bench.core.take_frames(bench.now)
    assert not [event for event in bench.core.take_outputs() if isinstance(event, ClaimChanged)]


def test_requests_from_before_a_stall_tell_nothing_of_now() -> None:
    bench = Bench(VIP)
    bench.ask()
    heard_at = bench.now
    bench.now += 10.0
    bench.core.observe(bench.now)
    bench.core.handle_timer(bench.now)
    neighbours = bench.core._neighbours
    assert neighbours.link_probes.noticed_since(ETH0.index, heard_at)
    assert not neighbours.link_probes.noticed_since(ETH0.index, heard_at + 1.0)


def test_many_addresses_are_made_known_by_turn_and_another_turn_changes_nothing_else() -> None:
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Pace(0, bench.now, 100), now=bench.now)
    groups = [tuple(bytes([198, 18, third, host]) for host in range(5)) for third in range(4)]
    for group, turn in zip(groups, (7, LAST_TURN, -7, 7), strict=True):
        bench.core.receive_command(Add(0, bench.now, group, turn=turn), now=bench.now)
    bench.run(10.0)

    def order() -> list[bytes]:
        return list(dict.fromkeys(frame.sender_ip for frame in bench.sent))

    assert order() == [*groups[2], *groups[0], *groups[3], *groups[1]]
    bench.sent.clear()
    bench.events.clear()
    bench.core.receive_command(Add(0, bench.now, groups[1], turn=-8), now=bench.now)
    bench.core.receive_command(Remove(0, bench.now, groups[0]), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, groups[0]), now=bench.now)
    bench.run(10.0)
    assert set(order()) == set(groups[0]), "nothing is said anew of what has another turn"
    bench.sent.clear()
    bench.core.set_interfaces([HOME._replace(mac=ETH1.mac)], now=bench.now)
    bench.run(10.0)
    assert order() == [*groups[1], *groups[2], *groups[3], *groups[0]]


def test_addresses_are_made_known_first_where_they_are_at_home() -> None:
    bench = Bench(interfaces=(ETH1, HOME))
    bench.core.receive_command(Pace(0, bench.now, 100), now=bench.now)
    preferred, others = ([bytes([198, 18, third, host]) for host in range(10)] for third in range(2))
    bench.core.receive_command(Add(0, bench.now, tuple(preferred), turn=-7), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, tuple(others)), now=bench.now)
    bench.run(10.0)
    macs = [mac for mac, _ in dict.fromkeys((frame.sender_mac, frame.sender_ip) for frame in bench.sent)]
    assert macs == [HOME.mac] * 20 + [ETH1.mac] * 20
