"""What is announced once more: when a cut may have ended, when the gateway is back."""

from ipaddress import IPv4Interface

import pytest

from announcer.layer2.claims.reannouncements import (
    GATEWAY_BACK_ALONE_S,
    GATEWAY_BACK_AT_ONCE,
    GATEWAY_BACK_S,
    REANNOUNCE_S,
    REANNOUNCED_AT_ONCE,
)
from announcer.layer2.claims.states import Reannounce, State
from announcer.layer2.messages import Add, Introduce, Members
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import ASKER, HOME, VIP
from tests.unit.announcer.bench import Bench as Responder
from tests.unit.announcer.claims_bench import ETH0, OTHER, SECOND, STEP_S, Bench, TwoLinks


def test_everything_is_announced_again_when_a_cut_may_have_ended_four_times_a_second_at_most() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    end = bench.now + 2.5 * REANNOUNCE_S
    while bench.now < end:
        bench.book.partition_healed(bench.now)
        bench.run(STEP_S)
    assert bench.reannounced() == 3


def test_thousands_are_announced_again_in_parts_that_keep_no_request_waiting() -> None:
    bench = Bench()
    bench.meet()
    addresses = {
        bytes([198, 18, 2 + number // 250, number % 250]) for number in range(2 * REANNOUNCED_AT_ONCE + 1)
    }
    for address in addresses:
        bench.book.want(address, bench.now, known=True)
    bench.run(1.0)
    bench.outputs.clear()
    bench.book.partition_healed(bench.now)
    again = []
    while (deadline := bench.book.next_deadline()) is not None and deadline <= bench.now:
        bench.book.handle_timer(bench.now)
        part = [output.address for output in bench.book.take_outputs() if isinstance(output, Reannounce)]
        assert len(part) <= REANNOUNCED_AT_ONCE
        again += part
    assert (len(again), set(again)) == (len(addresses), addresses)


def test_a_gateway_that_comes_and_goes_is_followed_some_times_at_once_and_then_once_in_ten_minutes() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    for second in range(int(5.5 * GATEWAY_BACK_S)):
        bench.book.handle_gateway_return(2, bench.now)
        bench.run(STEP_S)
        if second < GATEWAY_BACK_AT_ONCE:
            assert bench.reannounced() == second + 1
        bench.now += 1.0
    assert bench.reannounced() == GATEWAY_BACK_AT_ONCE + 5
    bench.book.handle_gateway_return(2, bench.now)
    bench.book.partition_healed(bench.now)
    bench.run(STEP_S)
    assert bench.reannounced() == GATEWAY_BACK_AT_ONCE + 6, "what members tell waits for no gateway"


def test_the_last_return_of_a_gateway_that_came_and_went_is_announced_in_the_end() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    for _ in range(GATEWAY_BACK_AT_ONCE + 1):
        bench.book.handle_gateway_return(2, bench.now)
        bench.run(2 * REANNOUNCE_S)
    assert bench.reannounced() == GATEWAY_BACK_AT_ONCE
    bench.run(GATEWAY_BACK_S)
    assert bench.reannounced() == GATEWAY_BACK_AT_ONCE + 1


@pytest.mark.parametrize("alone", [True, False])
def test_where_no_member_lives_the_return_of_a_gateway_waits_for_the_first_of_them(alone: bool) -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.neighbours.ring.set_alive([OTHER], alive=not alone)
    bench.book.handle_gateway_return(2, bench.now)
    bench.run(GATEWAY_BACK_ALONE_S / 2)
    assert bench.reannounced() == (not alone)
    bench.run(GATEWAY_BACK_ALONE_S)
    assert bench.reannounced() == 1


def test_the_first_member_that_answers_is_told_for_a_gateway_too() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.neighbours.ring.set_alive([OTHER], alive=False)
    bench.book.handle_gateway_return(2, bench.now)
    bench.run(10 * STEP_S)
    assert bench.reannounced() == 0
    bench.book.partition_healed(bench.now)
    bench.run(STEP_S)
    assert bench.reannounced() == 1
    bench.run(2 * GATEWAY_BACK_ALONE_S)
    assert bench.reannounced() == 1


def test_a_gateway_behind_another_interface_and_one_that_finds_nothing_announced_change_nothing() -> None:
    bench = Bench()
    bench.meet()
    eth1 = InterfaceView(3, "eth1", bytes.fromhex("020000000003"), (IPv4Interface("198.19.0.11/24"),))
    bench.neighbours.set_interfaces({2: ETH0, 3: eth1}, bench.now)
    bench.want()
    bench.book.handle_gateway_return(2, bench.now)
    bench.own()
    bench.book.handle_gateway_return(3, bench.now)
    bench.run(1.0)
    assert bench.reannounced() == 0
    bench.book.handle_gateway_return(2, bench.now)
    bench.run(1.0)
    assert bench.reannounced() == 1


@pytest.mark.parametrize("alive", [True, False])
def test_a_member_heard_for_the_first_time_is_told_if_the_ring_held_it_alive_before(alive: bool) -> None:
    bench = Responder(interfaces=(HOME,))
    n2 = Signer("n2", [b"key"])
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Members(0, bench.now, alive, (n2.hash,)), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(8.0)
    assert bench.sent
    bench.sent.clear()
    address = bytes([198, 18, 0, 12])
    hello = n2.sign(Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, address, bytes(6), address), Kind.HELLO)
    for _ in range(2):
        bench.say(hello)
        bench.step(REANNOUNCE_S)
    assert [frame.sender_ip for frame in bench.sent] == ([VIP] * 2 if alive else []), "one round"


def test_the_return_of_a_gateway_counts_once_any_address_is_announced() -> None:
    bench = TwoLinks().enter(State.CONFLICTED)
    bench.book.handle_gateway_return(2, bench.now)
    bench.book.repeat([], bench.now)
    assert bench.book.next_deadline() > bench.now
    bench.enter(State.ANNOUNCING, (SECOND,)).book.handle_gateway_return(2, bench.now)
    assert bench.watch() == [Reannounce]


def test_a_repeat_does_not_wait_for_the_delay_of_a_gateway() -> None:
    bench = TwoLinks().enter(State.ANNOUNCING, (SECOND,))
    bench.neighbours.ring.set_alive([OTHER], alive=False)
    bench.book.handle_gateway_return(2, bench.now)
    bench.book.repeat([SECOND], bench.now)
    assert bench.watch() == [Reannounce]


@pytest.mark.parametrize("stop", [lambda b: b.book.drop(SECOND), lambda b: b.book.fence(b.now)])
def test_a_pending_repeat_ends_when_the_address_is_no_longer_answered_for(stop) -> None:
    bench = TwoLinks().enter(State.ANNOUNCING, (SECOND,))
    bench.book.repeat([SECOND], bench.now)
    stop(bench)
    assert Reannounce not in bench.watch()


def test_a_second_healed_partition_does_not_postpone_the_announcement() -> None:
    bench = TwoLinks()
    bench.book.partition_healed(bench.now)
    bench.book.partition_healed(bench.now + STEP_S)
    assert bench.book.next_deadline() == bench.now
