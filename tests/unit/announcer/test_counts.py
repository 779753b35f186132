"""What the responder counts of frames, and when it tells it, on a virtual clock."""

from ipaddress import IPv4Address

import pytest

from announcer.layer2.answered import SETTLE_S
from announcer.layer2.counts import MAX_REPORTED
from announcer.layer2.messages import (
    Add,
    AddressCounters,
    Counters,
    Introduce,
    LimitArp,
    Remove,
    Renew,
)
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import DropReason, Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import ASKER, ETH0, ETH1, OTHER, VIP, Bench


def test_counters_of_an_address() -> None:
    bench = Bench(VIP)
    bench.ask()
    bench.ask()
    counted = bench.run_and_count().addresses[IPv4Address("198.18.1.0")]
    assert counted == AddressCounters(requests_received=2, responses_sent=2, gratuitous_sent=2 + 6)


def test_failed_reply_is_received_but_not_sent() -> None:
    bench = Bench(VIP)
    frame = arp.encode(Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, bytes(4), bytes(6), VIP))
    reply = bench.core.receive_frame(2, frame, now=bench.now)
    assert reply is not None
    bench.core.reply_sent(2, frame, success=False)
    counters = bench.run_and_count()
    counted = counters.addresses[IPv4Address("198.18.1.0")]
    assert (counted.requests_received, counted.responses_sent) == (1, 0)
    assert counters.drops[DropReason.ERROR] == 1


def test_counting_a_request_waits_for_the_timer_but_not_for_long() -> None:
    bench = Bench(VIP)
    bench.run(8.0)
    bench.take(Counters)
    bench.ask()
    assert not bench.core.busy
    deadline = bench.core.next_deadline()
    assert deadline is not None
    assert deadline <= bench.now + SETTLE_S
    bench.step(SETTLE_S)
    assert bench.take(Counters)


def test_a_flood_is_counted_before_it_takes_much_memory() -> None:
    bench = Bench(VIP)
    asked = 0
    for _ in range(1_000):
        bench.ask()
        asked += 1
        if bench.core.busy:
            break
    bench.step(0.0)
    assert not bench.core.busy
    assert bench.run_and_count().addresses[IPv4Address("198.18.1.0")].requests_received == asked


def test_every_drop_reason_is_counted() -> None:
    bench = Bench(VIP)
    good = Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, bytes(4), bytes(6), VIP)
    for frame in (
        arp.encode(good._replace(operation=arp.REPLY)),
        arp.encode(good._replace(destination=ASKER)),
        arp.encode(good._replace(target_ip=OTHER)),
        arp.encode(good)[:30],
        arp.encode(good._replace(sender_mac=arp.BROADCAST)),
        arp.encode(good._replace(source=ETH0.mac)),
    ):
        assert bench.core.receive_frame(2, frame, now=bench.now) is None
    assert bench.ask(interface=ETH1) is None
    assert bench.ask(foreign=True) is None
    bench.core.read_failed(bench.now)
    bench.now += 1.0
    assert bench.ask() is None
    bench.core.resume(bench.now)
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    hello = Signer("n2", [b"key"]).sign(good, Kind.HELLO)
    assert bench.core.receive_frame(2, hello, now=bench.now) is None
    bench.core.receive_command(LimitArp(0, bench.now, 10), now=bench.now)
    for _ in range(10):
        if not bench.ask():
            break
    else:
        pytest.fail("the limit has dropped no request")
    assert bench.run_and_count().drops == dict.fromkeys(DropReason, 1)


def test_counters_come_once_a_second_and_only_when_they_moved() -> None:
    bench = Bench(VIP)
    for _ in range(60):
        bench.core.receive_command(Renew(0, bench.now), now=bench.now)
        bench.ask()
        bench.step(0.1)
    assert len(bench.take(Counters)) == 6
    bench.run(1.0)
    assert len(bench.take(Counters)) == 1, "what moved since the last report"
    bench.run(5.0)
    assert bench.take(Counters) == []


def test_what_was_only_dropped_is_told_every_fifteen_seconds() -> None:
    bench = Bench()
    for _ in range(301):
        bench.ask(OTHER)
        bench.step(0.1)
    assert len(bench.take(Counters)) == 2
    assert bench.run_and_count().drops[DropReason.NOT_ANNOUNCED] == 301


def test_counters_survive_withdrawal() -> None:
    bench = Bench(VIP)
    bench.ask()
    bench.core.receive_command(Remove(0, bench.now, (VIP,)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.ask()
    assert bench.run_and_count().addresses[IPv4Address("198.18.1.0")].requests_received == 2


def test_long_reports_are_cut_and_finished_later() -> None:
    addresses = tuple(number.to_bytes(4, "big") for number in range(MAX_REPORTED + 500))
    bench = Bench(*addresses)
    for address in addresses:
        bench.ask(address)
    bench.run(6.0)
    reports = [event for event in bench.events if isinstance(event, Counters)]
    assert max(len(report.addresses) for report in reports) == MAX_REPORTED
    told = {address.packed for report in reports for address in report.addresses}
    assert told == set(addresses)


def test_of_many_addresses_that_are_asked_for_all_the_time_each_has_its_turn() -> None:
    addresses = tuple(number.to_bytes(4, "big") for number in range(2 * MAX_REPORTED))
    bench = Bench(*addresses)
    bench.run(8.0)
    bench.take(Counters)
    for _ in range(20):
        for address in addresses:
            bench.ask(address)
        bench.run(0.1)
    reports = [event for event in bench.events if isinstance(event, Counters)]
    assert {address.packed for report in reports for address in report.addresses} == set(addresses)


def test_reports_wait_for_a_reader_without_piling_up() -> None:
    bench = Bench(VIP)
    for _ in range(100):
        bench.now += 0.1
        bench.core.receive_command(Renew(0, bench.now), now=bench.now)
        bench.ask()
        bench.core.handle_timer(bench.now)
    assert len(bench.core.take_outputs()) == 1
