"""How long a claim waits for a successor, a rival or a conflicting host."""

import pytest

from announcer.layer2.claims.book import (
    CONTEST_S,
    HANDOVER_S,
    LET_GO_S,
)
from announcer.layer2.claims.hostpolls import SILENCE_S
from announcer.layer2.claims.machine import OFFER_S
from announcer.layer2.claims.reannouncements import REANNOUNCE_S
from announcer.layer2.claims.states import ANYONE, Announce, Reannounce, Reason, Silence, State
from announcer.layer2.claims.strangers import BACK_OFF_S, EXCHANGED_S, UNKNOWN_S
from announcer.layer2.segment.membertable import UNHEARD_S
from announcer.layer2.wire.frame import REQUEST, gratuitous
from announcer.layer2.wire.signed import Kind
from tests.unit.announcer.claims_bench import (
    ETH0,
    ETH1,
    OTHER,
    SECOND,
    STRANGER_MAC,
    THIRD,
    VIP,
    Bench,
    TwoLinks,
    trailer,
)

MARGIN_S = 0.001
PROBE = trailer(Kind.QUESTION)
LOWER = trailer(Kind.ANNOUNCEMENT)
HIGHER = trailer(Kind.ANNOUNCEMENT, first=True)


def wait_for_outputs(bench, seconds):
    """The types of the outputs at a later moment, before which there must be none."""
    bench.take()
    assert bench.watch(seconds - MARGIN_S) == []
    return bench.watch(2 * MARGIN_S)


@pytest.mark.parametrize("links", [(ETH0,), ()], ids=["up", "down"])
def test_a_handover_times_out_from_its_first_request(links):
    bench = TwoLinks().enter(State.ANNOUNCING)
    bench.book.hand_over(VIP, THIRD, bench.now, waited_s=HANDOVER_S - 2.0)
    bench.plug(*links)
    bench.book.record_unknown_speaker(3, bench.now)
    bench.run(1.0)
    bench.book.hand_over(VIP, THIRD, bench.now)
    bench.run(1.0 - MARGIN_S)
    assert VIP in bench.book
    bench.run(OFFER_S + MARGIN_S)
    assert bench.last().reason is Reason.SUCCESSOR_UNHEARD
    assert sum(isinstance(output, Announce) for output in bench.outputs) == 1
    assert not bench.answering()


def test_a_new_successor_extends_the_timeout_while_the_links_are_down():
    bench = TwoLinks().enter(State.HANDING_OVER)
    bench.plug()
    bench.run(HANDOVER_S - 1.0)
    bench.book.hand_over(VIP, THIRD, bench.now)
    assert wait_for_outputs(bench, HANDOVER_S)
    assert VIP not in bench.book


def test_a_hello_on_any_interface_of_the_address_postpones_the_timeout():
    bench = TwoLinks().enter(State.HANDING_OVER)
    bench.now += HANDOVER_S
    bench.meet(3)
    bench.now += UNHEARD_S - 1.0
    assert bench.watch(1.0 - MARGIN_S) == []
    assert Silence in bench.watch(OFFER_S + MARGIN_S)


def test_the_successor_has_its_time_from_its_first_probe_even_beyond_the_timeout():
    bench = TwoLinks().enter(State.HANDING_OVER)
    bench.now += UNHEARD_S
    assert bench.book.handle_probe(VIP, PROBE, bench.now)
    bench.watch(LET_GO_S / 2)
    assert {sent.kind for sent in bench.sent} == {Kind.OFFER}
    assert bench.book.handle_probe(VIP, PROBE, bench.now)
    assert Silence in wait_for_outputs(bench, LET_GO_S / 2)
    assert bench.last().reason is Reason.NOT_TAKEN
    assert bench.sent == []


@pytest.mark.parametrize(("stall_s", "state"), [(0.0, State.HANDING_OVER), (UNHEARD_S, State.IDLE)])
def test_a_stall_withdraws_the_permission_to_take_over(stall_s, state):
    bench = TwoLinks().enter(State.HANDING_OVER)
    assert bench.book.handle_probe(VIP, PROBE, bench.now)
    bench.now += stall_s
    bench.book.fence(bench.now)
    assert not bench.book.handle_probe(VIP, PROBE, bench.now)
    bench.watch(2 * LET_GO_S)
    assert bench.states() == [State.ASKING, state]


def test_a_probe_during_a_shutdown_has_a_new_nonce():
    bench = TwoLinks().enter(State.ANNOUNCING)
    earlier = bench.book.recent_nonces(VIP)
    bench.book.hand_over(VIP, ANYONE, bench.now)
    bench.run(0.0)
    [nonce] = bench.book.nonces(VIP, OTHER)
    assert nonce not in earlier


@pytest.mark.parametrize("state", [State.ASKING, State.HELD, State.CONFLICTED])
def test_an_address_that_is_not_answered_for_needs_no_handover(state):
    bench = TwoLinks().enter(state)
    bench.book.hand_over(VIP, OTHER, bench.now)
    assert VIP not in bench.book


def probe_and_announce(book, now):
    book.handle_probe(VIP, PROBE, now)
    book.handle_announcement(VIP, LOWER, now)


@pytest.mark.parametrize(
    ("successor", "happen"),
    [
        (ANYONE, lambda book, now: book.handle_offer(VIP, trailer(Kind.OFFER), now)),
        (OTHER, lambda book, now: book.handle_announcement(VIP, HIGHER, now)),
        (THIRD, lambda book, now: book.handle_announcement(VIP, HIGHER, now)),
        (OTHER, probe_and_announce),
    ],
)
def test_an_address_that_was_just_received_can_be_taken_over_before_the_first_offer(successor, happen):
    bench = TwoLinks().enter(State.ASKING)
    bench.book.handle_answer(VIP, OTHER, bench.now, go=True)
    bench.book.hand_over(VIP, successor, bench.now)
    happen(bench.book, bench.now)
    bench.take()
    assert bench.last().reason is Reason.TAKEN_OVER


def test_an_unsigned_frame_ends_no_handover_while_signatures_arrive_on_one_interface():
    bench = TwoLinks().enter(State.HANDING_OVER)
    bench.plug(ETH0, ETH1._replace(index=4, name="eth2"))
    bench.book.handle_unsigned_announcement(gratuitous(REQUEST, mac=STRANGER_MAC, address=VIP), bench.now)
    assert bench.watch() == []


def test_each_periodic_offer_of_a_second_owner_is_answered():
    bench = TwoLinks().enter(State.ANNOUNCING)
    for _ in range(2):
        bench.book.handle_offer(VIP, trailer(Kind.OFFER), bench.now)
        assert bench.watch(OFFER_S) == [Reannounce]


def test_a_claim_pauses_for_a_higher_ranked_prober_whatever_other_timers_run():
    bench = TwoLinks().enter(State.HELD, (SECOND,)).enter(State.ASKING)
    bench.book.handle_probe(VIP, trailer(Kind.QUESTION, first=True), bench.now)
    assert wait_for_outputs(bench, CONTEST_S)
    assert bench.probes()


def test_a_rival_that_announces_twice_gets_a_second_defence_after_a_pause():
    bench = TwoLinks().enter(State.ANNOUNCING)
    for _ in range(2):
        bench.book.handle_announcement(VIP, LOWER, bench.now)
    assert wait_for_outputs(bench, REANNOUNCE_S) == [Reannounce]


def test_a_rival_does_not_delay_an_offer():
    bench = TwoLinks().enter(State.HANDING_OVER)
    bench.run(OFFER_S - MARGIN_S)
    for _ in range(2):
        bench.book.handle_announcement(VIP, LOWER._replace(name=THIRD), bench.now)
    bench.watch(2 * MARGIN_S)
    assert {sent.kind for sent in bench.sent} == {Kind.OFFER}


def run_conflict(bench, *, marked=False):
    """Let a foreign host reply, and run until the next probe. Return the pause."""
    bench.book.handle_unsigned_answer(bench.reply(STRANGER_MAC), bench.now, marked=marked)
    pause = bench.book.next_deadline() - bench.now
    bench.watch(pause + MARGIN_S)
    return pause


def test_a_speaker_with_another_secret_loses_its_address_at_its_first_silence():
    bench = TwoLinks().enter(State.ASKING)
    pauses = [run_conflict(bench, marked=True) for _ in range(3)]
    assert pauses == pytest.approx([BACK_OFF_S[0], BACK_OFF_S[1], BACK_OFF_S[1]])
    bench.watch(0.1)
    assert bench.answering()


def test_after_an_hour_a_speaker_with_another_secret_is_polled_like_any_host():
    bench = TwoLinks().enter(State.ASKING)
    run_conflict(bench, marked=True)
    bench.now += EXCHANGED_S
    run_conflict(bench, marked=True)
    assert bench.probes()[-1].frame.destination == STRANGER_MAC
    bench.watch(SILENCE_S - 0.1)
    assert bench.states() == []
    bench.watch(0.3)
    assert bench.answering()


def test_a_member_on_another_segment_does_not_shorten_the_wait_for_a_host():
    bench = TwoLinks().enter(State.CONFLICTED)
    bench.neighbours.ring.set_alive([THIRD], alive=True)
    run_conflict(bench)
    bench.watch(SILENCE_S - 0.1)
    assert bench.states() == []


def test_a_stall_does_not_restart_the_count_of_a_hosts_silence():
    bench = TwoLinks().enter(State.CONFLICTED)
    bench.watch(SILENCE_S)
    bench.book.fence(bench.now)
    bench.watch(1.2)
    assert bench.answering()


@pytest.mark.parametrize("marked", [False, True])
def test_only_the_first_unmarked_conflict_waits_for_the_mac_of_an_unheard_member(marked):
    bench = TwoLinks().enter(State.ASKING)
    bench.neighbours.ring.set_alive([THIRD], alive=True)
    end = bench.now + (0.0 if marked else UNKNOWN_S)
    while bench.now < end:
        pause = run_conflict(bench)
        assert 0 < pause < UNKNOWN_S
        assert bench.states() == []
    run_conflict(bench, marked=marked)
    assert State.CONFLICTED in bench.states()
    assert {sent.interface for sent in bench.sent if sent.kind is Kind.HELLO} == {2, 3}
    bench.book.retry_conflicted(bench.now)
    run_conflict(bench)
    assert State.CONFLICTED in bench.states()


def test_a_foreign_host_cannot_block_an_address_that_was_announced_before_a_stall():
    bench = TwoLinks().enter(State.ANNOUNCING)
    bench.book.fence(bench.now)
    run_conflict(bench)
    assert State.CONFLICTED not in bench.states()


@pytest.mark.parametrize(("marked", "misses_member"), [(False, False), (True, False), (False, True)])
def test_an_inherited_address_is_left_only_to_what_may_be_a_speaker(marked, misses_member):
    bench = Bench()
    bench.neighbours.ring.set_alive([THIRD], alive=misses_member)
    bench.book.want(VIP, bench.now, known=False, inherited=True)
    for _ in range(100):
        bench.book.handle_unsigned_answer(bench.reply(STRANGER_MAC), bench.now, marked=marked)
        bench.run(0.02)
    assert bench.answering() is not (marked or misses_member)
