"""Replies and timers that come late, and commands that come too often."""

import random

import pytest

from announcer.layer2.claims.claim import LATE_WINDOWS
from announcer.layer2.claims.machine import OFFER_S
from announcer.layer2.claims.reannouncements import REANNOUNCE_S
from announcer.layer2.claims.states import State
from announcer.layer2.messages import Add, ClaimChanged, ForeignAnswer, Introduce, Repeat
from announcer.layer2.responder import GAP_S, ResponderCore
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import BROADCAST, REPLY, Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer import bench as responder
from tests.unit.announcer.bench import ASKER, HOME
from tests.unit.announcer.claims_bench import OTHER, VIP, Bench, trailer


def rounds(bench: responder.Bench, address: bytes) -> float:
    """How often the address was announced to all hosts, each time in both forms."""
    return sum((each.destination, each.sender_ip) == (BROADCAST, address) for each in bench.sent) / 2


def test_refutations_obey_the_limit_on_reannouncements_and_the_last_is_not_lost() -> None:
    bench = responder.owner()
    bench.sent.clear()
    for _ in range(20):
        bench.run(0.1)
        bench.core.receive_command(Repeat(0, bench.now, (VIP,)), now=bench.now)
    before = rounds(bench, VIP)
    bench.run(1.0)
    assert 1 < before < rounds(bench, VIP) <= 2.0 / REANNOUNCE_S + 1
    assert rounds(bench, responder.OTHER) == 0


def test_a_first_refutation_is_announced_at_once() -> None:
    bench = responder.owner()
    bench.sent.clear()
    bench.core.receive_command(Repeat(0, bench.now, (VIP,)), now=bench.now)
    assert bench.core.next_deadline() == bench.now
    bench.step(0.0)
    assert rounds(bench, VIP) == 1


def test_a_frame_between_the_deadline_and_the_timer_causes_one_defence() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    rival = trailer(Kind.ANNOUNCEMENT)
    start = bench.now + 1
    bench.book.handle_announcement(VIP, rival, start)
    bench.book.handle_announcement(VIP, rival, start + 0.1)
    bench.take()
    before = bench.reannounced()
    late = start + REANNOUNCE_S + 0.001
    bench.book.handle_announcement(VIP, rival, late)
    bench.book.handle_timer(late)
    bench.take()
    assert bench.reannounced() - before == 1


def test_a_defence_during_a_handover_does_not_stop_the_offers() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.hand_over(VIP, OTHER, bench.now)
    bench.run(0.01)
    bench.book.handle_announcement(
        VIP, trailer(Kind.ANNOUNCEMENT)._replace(name=signed.name_hash("n3")), bench.now
    )
    bench.run(2 * OFFER_S + 0.05)
    assert (bench.reannounced(), bench.offers) == (1, 3)


@pytest.mark.parametrize("stalls", [1, LATE_WINDOWS])
@pytest.mark.parametrize(("key", "foreign"), [(b"key", False), (b"another key", True)])
def test_a_reply_to_a_probe_before_a_stall_is_foreign_only_with_another_secret(
    stalls: int, key: bytes, foreign: bool
) -> None:
    """The member's hello has not arrived, so only the signature identifies it."""
    bench = responder.Bench()
    core = ResponderCore(entropy=random.Random(1).randbytes, now=bench.now)
    bench.core = core
    core.set_interfaces((HOME,), now=bench.now)
    core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    core.receive_command(Add(0, bench.now, (VIP,), known=True), now=bench.now)
    bench.step(0.0)
    sent = [signed.read(arp.trailer(frame)) for _, frame in core.take_control_frames()]
    nonce = next(each.proof for each in sent if each is not None and each.kind is Kind.QUESTION)
    for _ in range(stalls):
        bench.now += GAP_S + 0.01
        assert core.observe(bench.now)
        core.resume(bench.now)
        bench.step(0.0)
    reply = Said(HOME.mac, ASKER, REPLY, ASKER, VIP, HOME.mac, bytes(4))
    bench.say(Signer("n2", (key,)).sign(reply, Kind.ANSWER, nonce=nonce))
    bench.run(3.0)
    assert bool(bench.take(ForeignAnswer)) is foreign
    assert State.HELD not in {each.state for each in bench.take(ClaimChanged)}, "it decides nothing"
