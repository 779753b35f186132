"""What is being handed over when the claims have to ask again: after a stall, a lost link or a missing interface."""

from collections.abc import Callable

import pytest

from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.claims.states import ANYONE, Changed, Reason, State
from announcer.layer2.wire.signed import Kind, name_hash
from tests.unit.announcer.claims_bench import ETH0, OTHER, VIP, Bench, trailer


def lose_the_link(bench: Bench) -> None:
    bench.book.link_lost(2, bench.now)


def stand_still(bench: Bench) -> None:
    bench.book.fence(bench.now)


def pull_the_plug(bench: Bench) -> None:
    for interfaces in ({}, {2: ETH0}):
        bench.neighbours.set_interfaces(interfaces, bench.now)
        bench.book.interfaces_changed(bench.now)


FAULTS = pytest.mark.parametrize("fault", [lose_the_link, stand_still, pull_the_plug])


@FAULTS
def test_what_nobody_has_taken_over_is_answered_for_again(fault: Callable[[Bench], None]) -> None:
    """The new owner may be out of reach of all hosts."""
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.hand_over(VIP, name_hash("n3"), bench.now)
    fault(bench)
    bench.take()
    assert (bench.answering(), bench.last().state) == (False, State.ASKING)
    bench.meet()
    bench.run(0.2)
    assert bench.answering()
    assert bench.last() == Changed(VIP, State.HANDING_OVER, Reason.NOT_OURS, name_hash("n3"))


@FAULTS
def test_who_leaves_lets_go_at_once_of_what_may_be_anothers(fault: Callable[[Bench], None]) -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.hand_over(VIP, ANYONE, bench.now)
    fault(bench)
    bench.take()
    assert (bench.answering(), bench.last().state, len(bench.book)) == (False, State.IDLE, 0)


@pytest.mark.parametrize(
    ("happens", "state", "holder"),
    [
        (lambda book, now: book.handle_answer(VIP, OTHER, now, go=False), State.IDLE, b""),
        (lambda book, now: book.handle_probe(VIP, trailer(Kind.QUESTION), now), State.HANDING_OVER, OTHER),
        (lambda book, now: book.handle_announcement(VIP, trailer(Kind.ANNOUNCEMENT), now), State.IDLE, b""),
        (lambda book, now: book.hand_over(VIP, ANYONE, now), State.IDLE, b""),
        (lambda book, now: book.hand_over(VIP, name_hash("n3"), now), State.HANDING_OVER, name_hash("n3")),
        (lambda book, now: book.want(VIP, now, known=True), State.ANNOUNCING, b""),
    ],
    ids=["answered for", "asked for by the successor", "announced", "leaving", "another successor", "wanted"],
)
def test_what_is_to_be_handed_over_after_a_stall(
    happens: Callable[[ClaimBook, float], object], state: State, holder: bytes
) -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.hand_over(VIP, OTHER, bench.now)
    bench.book.fence(bench.now)
    happens(bench.book, bench.now)
    bench.run(0.2)
    assert (bench.last().state, bench.last().holder) == (state, holder)


def test_a_successor_that_may_have_given_way_is_offered_the_address_first() -> None:
    """After a cut both announce.

    The elected owner ranks second on the wire: by weights, or for a Service's second address.
    """
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.hand_over(VIP, OTHER, bench.now)
    for answering in (True, False):
        bench.book.handle_announcement(VIP, trailer(Kind.ANNOUNCEMENT), bench.now)
        bench.run(0.01)
        assert (bench.answering(), bench.offers) == (answering, 1)


def test_an_owner_does_not_give_way_to_a_member_that_has_just_offered_the_address() -> None:
    bench = Bench()
    bench.meet()
    bench.own()
    bench.book.handle_offer(VIP, trailer(Kind.OFFER, first=True), bench.now)
    bench.book.handle_announcement(VIP, trailer(Kind.ANNOUNCEMENT, first=True), bench.now)
    bench.take()
    assert bench.answering()
