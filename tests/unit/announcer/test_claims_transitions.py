"""The table of transitions lists exactly what claims do, whatever the order of commands, frames and timers."""

import random

import pytest

from announcer.layer2.claims.book import HANDOVER_S
from announcer.layer2.claims.machine import ClaimMachine
from announcer.layer2.claims.states import ANYONE, Reason, State
from announcer.layer2.claims.transitions import TRANSITIONS
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said
from announcer.layer2.wire.signed import Kind, Notice
from tests.seed import chosen_seed
from tests.unit.announcer.claims_bench import (
    ETH0,
    ETH1,
    OTHER,
    OTHER_MAC,
    STRANGER_MAC,
    THIRD,
    VIP,
    Bench,
    trailer,
)

STANDBY_MAC = bytes.fromhex("0200000000ab")
LISTED = {(old, new, reason) for old, row in TRANSITIONS.items() for new in row for reason in row[new]}


def play(rng, inputs):
    """Give one claim random inputs, and return the bench."""
    bench = Bench()
    book = bench.book
    neighbours = bench.neighbours

    def flip():
        return rng.random() < 0.5

    def sender(kind):
        return trailer(kind, first=flip())._replace(name=rng.choice((OTHER, THIRD)))

    def wait(*seconds):
        bench.now += rng.choice(seconds)
        book.handle_timer(bench.now)

    def change_links():
        neighbours.set_interfaces(rng.choice(({}, {2: ETH0}, {2: ETH0}, {2: ETH0, 3: ETH1})), bench.now)
        book.interfaces_changed(bench.now)

    def meet_on_both():
        if len(neighbours.selection.interfaces) == 2:
            bench.meet()
            neighbours.hellos.receive(3, OTHER, bench.reply(OTHER_MAC), welcome=False, now=bench.now)

    def wait_and_hear_standby():
        wait(1.0)
        book.handle_unsigned_answer(bench.reply(STANDBY_MAC), bench.now)

    def wait_in_steps():
        for _ in range(6):
            wait(0.3)

    stranger = Said(BROADCAST, STRANGER_MAC, REQUEST, STRANGER_MAC, VIP, bytes(6), VIP)
    weights = {
        lambda: book.want(VIP, bench.now, known=flip()): 3,
        lambda: book.hand_over(VIP, rng.choice((OTHER, THIRD, THIRD, ANYONE)), bench.now): 3,
        lambda: book.drop(VIP): 0.5,
        lambda: book.forget_history([VIP]): 3,
        lambda: book.strangers.handle_notice(2, VIP, OTHER, rng.choice(list(Notice)), bench.now): 1,
        lambda: book.fence(bench.now): 2,
        lambda: book.link_lost(2, bench.now): 1,
        lambda: book.retry_conflicted(bench.now): 0.5,
        lambda: book.handle_probe(VIP, sender(Kind.QUESTION), bench.now): 3,
        lambda: book.record_unknown_speaker(2, bench.now): 0.5,
        lambda: book.handle_answer(VIP, OTHER, bench.now, go=flip()): 2,
        lambda: book.handle_offer(VIP, sender(Kind.OFFER), bench.now): 2,
        lambda: book.handle_offer_elsewhere(3, VIP, OTHER, bench.now): 0.5,
        lambda: book.handle_announcement(VIP, sender(Kind.ANNOUNCEMENT), bench.now): 1,
        lambda: book.handle_second_owner(VIP, sender(Kind.ANSWER), bench.now): 0.5,
        lambda: book.handle_unsigned_answer(bench.reply(STRANGER_MAC), bench.now, marked=flip()): 2,
        lambda: book.handle_unsigned_announcement(stranger, bench.now): 0.5,
        wait_and_hear_standby: 1,
        lambda: wait(0.0, 0.03, 0.3, 1.0, HANDOVER_S): 6,
        wait_in_steps: 1,
        lambda: neighbours.ring.set_alive([OTHER], alive=False): 0.5,
        meet_on_both: 1,
        lambda: neighbours.link_probes.prove(2, bench.reply(OTHER_MAC), bench.now + 1.0): 1,
        change_links: 2,
    }
    for happen in rng.choices(list(weights), list(weights.values()), k=inputs):
        happen()
        bench.take()
    return bench


@pytest.fixture
def made(monkeypatch):
    """The transitions that claims have made."""
    seen = set()
    set_state = ClaimMachine.set_state

    def record(machine, address, claim, state, reason, **details):
        seen.add((claim.state, state, reason))
        set_state(machine, address, claim, state, reason, **details)

    monkeypatch.setattr(ClaimMachine, "set_state", record)
    return seen


def test_claims_make_only_listed_transitions(made):
    play(random.Random(chosen_seed()), 20_000)
    assert made
    assert made <= LISTED


def test_every_listed_transition_is_made(made):
    """The seed is fixed, because another may miss the rarest transitions."""
    play(random.Random(1), 60_000)
    assert made == LISTED


def test_the_table_has_every_state_and_reason():
    assert set(TRANSITIONS) == set(State)
    assert {reason for _, _, reason in LISTED} == set(Reason)


def test_a_transition_that_is_not_listed_fails(monkeypatch):
    monkeypatch.setitem(TRANSITIONS, State.IDLE, {})
    with pytest.raises(AssertionError, match="ASKING"):
        Bench().want()
