"""Who holds addresses that this node should own is asked for them, at a rate that the segment can bear."""

import random
from ipaddress import IPv4Interface

import pytest

from announcer.layer2.claims.holders import EMPTY_POLLS, POLL_ADDRESSES, POLL_S, POLLED_AT_ONCE, Holders
from announcer.layer2.claims.states import Changed, Reason, State
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Signer, name_hash
from tests.unit.announcer.claims_bench import OTHER, SECOND, THIRD, VIP, TwoLinks

ETH0 = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (IPv4Interface("198.18.0.11/16"),))


def holding(count: int) -> tuple[Neighbours, Holders]:
    """So many members that hold 50 addresses each."""
    now = 100.0
    neighbours = Neighbours()
    neighbours.hellos.introduce(Signer("n0", [b"key"]), now)
    neighbours.set_interfaces({2: ETH0}, now)
    holders = Holders(neighbours.selection, neighbours.members, neighbours.sender, random.Random(1).randbytes)
    for number in range(count):
        mac = bytes([2, 0, 0, 0, 1, number])
        hello = Said(arp.BROADCAST, mac, arp.REQUEST, mac, bytes([198, 18, 0, number]), bytes(6), bytes(4))
        neighbours.hellos.receive(2, name_hash(f"n{number + 1}"), hello, welcome=False, now=now)
        for address in range(50):
            holders.hold(name_hash(f"n{number + 1}"), bytes([198, 18, 1 + number, address]), now)
    neighbours.sender.frames.clear()
    return neighbours, holders


def run(holders: Holders, seconds: float, *, silent: bytes = b"", count: int) -> float | None:
    """Let all but one answer; when what that one held was missed."""
    end = 100.0 + seconds
    while (due := holders.next_deadline()) is not None and due < end:
        if len(holders.handle_timer(due)) == 50:
            return due - 100.0
        for number in range(count):
            name = name_hash(f"n{number + 1}")
            for address in range(50 if name != silent else 0):
                holders.record_answer(bytes([198, 18, 1 + number, address]), name)
    return None


@pytest.mark.parametrize("count", [1, POLLED_AT_ONCE, 200])
def test_however_many_hold_addresses_so_many_questions_a_second_are_the_most(count: int) -> None:
    """Each node of a large ring whose network is gone holds all others for dead, and wants everything."""
    neighbours, holders = holding(count)
    run(holders, 20.0, count=count)
    most = min(count, POLLED_AT_ONCE) * POLL_ADDRESSES / POLL_S
    assert len(neighbours.sender.frames) / 20.0 == pytest.approx(most, rel=0.05)
    assert len({frame[:6] for _, frame in neighbours.sender.frames}) == count, "each in its turn"


def test_who_fell_silent_among_many_is_asked_before_the_others() -> None:
    _, holders = holding(40)
    missed = run(holders, 20.0, silent=name_hash("n3"), count=40)
    assert missed is not None
    assert missed < 40 / POLLED_AT_ONCE * POLL_S + 4 * POLL_S


def test_each_period_polls_as_many_holders_as_allowed_whenever_the_timer_runs() -> None:
    neighbours, holders = holding(POLLED_AT_ONCE + 2)
    holders.hold(name_hash("late"), VIP, 100.0 + POLL_S / 2)
    assert holders.next_deadline() == 100.0 + POLL_S
    for periods, polled in ((1, POLLED_AT_ONCE), (1.5, 0), (3, POLLED_AT_ONCE)):
        now = 100.0 + periods * POLL_S
        holders.handle_timer(now)
        assert len({frame[:6] for _, frame in neighbours.sender.frames}) == polled
        assert not any(holders.nonces(VIP, name_hash("late")))
        assert holders.next_deadline() > now
        neighbours.sender.frames.clear()


def test_a_poll_accepts_replies_for_its_addresses_until_it_ends_and_reports_the_missing() -> None:
    _, holders = holding(0)
    addresses = [bytes([198, 18, 1, number]) for number in range(2 * POLL_ADDRESSES)]
    for address in addresses:
        holders.hold(OTHER, address, 100.0)
    holders.hold(THIRD, VIP, 200.0)
    for batch in (addresses[:POLL_ADDRESSES], addresses[POLL_ADDRESSES:]):
        answered, released, *missing = batch
        holders.handle_timer(holders.next_deadline())
        assert [address for address in addresses if any(holders.nonces(address, OTHER))] == batch
        holders.record_answer(answered, OTHER)
        holders.release(OTHER, released)
        assert holders.handle_timer(holders.next_deadline()) == missing
        assert not any(holders.nonces(answered, OTHER))
        assert (holders.holds(OTHER, answered), holders.holds(OTHER, released)) == (True, False)
    assert holders.next_deadline() < 200.0


@pytest.mark.parametrize("polls", [0, EMPTY_POLLS + 1])
def test_a_holder_loses_all_addresses_after_the_same_silence_however_long_it_replied(polls: int) -> None:
    bench = TwoLinks().enter(State.HELD, (VIP, SECOND))
    assert bench.watch((polls + 0.5) * POLL_S) == []
    bench.held.clear()
    assert bench.watch((EMPTY_POLLS - 1) * POLL_S) == []
    bench.run(POLL_S)
    for address in (VIP, SECOND):
        assert Changed(address, State.ASKING, Reason.HOLDER_SILENT, b"") in bench.outputs
