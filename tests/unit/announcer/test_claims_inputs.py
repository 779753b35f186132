"""Which inputs change a claim in which state, with two addresses on two interfaces."""

import pytest

from announcer.layer2.claims.silence import ALONE_S, LONELY_S
from announcer.layer2.claims.states import ANSWERING, ANYONE, Announce, Changed, Reason, Silence, State
from announcer.layer2.claims.unanswered import RETRY_S
from announcer.layer2.segment.evidence import APART_S
from announcer.layer2.segment.membertable import UNHEARD_S
from announcer.layer2.wire.signed import Kind
from tests.unit.announcer.claims_bench import (
    ETH0,
    ETH1,
    OTHER,
    OTHER_MAC,
    SECOND,
    STRANGER_MAC,
    THIRD,
    VIP,
    TwoLinks,
    trailer,
)

BOTH = (VIP, SECOND)
CLAIMED = set(State) - {State.IDLE}
AUDIT = b"12345678"
HIGHER = trailer(Kind.ANNOUNCEMENT, first=True)

INPUTS = {
    "no link changes": (lambda b: b.book.interfaces_changed(b.now), set()),
    "one of two links is lost": (lambda b: b.book.link_lost(2, b.now), set()),
    "a member is identified": (lambda b: b.book.retry_conflicted(b.now), {State.CONFLICTED}),
    "a cache replies": (lambda b: b.book.probe_at(VIP, OTHER_MAC), {State.ASKING}),
    "a cache replies to an audit": (
        lambda b: b.book.probe_at(VIP, OTHER_MAC, AUDIT),
        {State.ASKING, State.ANNOUNCING},
    ),
    "n2 replies to an audit": (
        lambda b: b.book.handle_second_owner(VIP, HIGHER, b.now),
        CLAIMED - {State.HELD, State.HANDING_OVER},
    ),
    "n2 announces": (lambda b: b.book.handle_announcement(VIP, HIGHER, b.now), CLAIMED - {State.HELD}),
    "n3 announces": (lambda b: b.book.handle_announcement(VIP, HIGHER._replace(name=THIRD), b.now), CLAIMED),
    "n3 offers on another segment": (lambda b: b.book.handle_offer_elsewhere(4, VIP, THIRD, b.now), set()),
    "a partition heals": (lambda b: b.book.partition_healed(b.now), set(ANSWERING)),
    "a repeat is requested": (lambda b: b.book.repeat([VIP], b.now), {State.ANNOUNCING}),
}
"""Each input, with the states in which it has an effect."""


@pytest.mark.parametrize("state", State, ids=lambda state: state.name)
def test_an_input_has_an_effect_only_in_its_states(state):
    def future(happen):
        bench = TwoLinks().enter(state)
        happen(bench)
        kinds = bench.watch(0.4)
        return kinds, bench.outputs, bench.sent

    undisturbed = future(lambda _: None)
    for name, (happen, states) in INPUTS.items():
        assert (future(happen) != undisturbed) == (state in states), name


def lose_the_only_link(bench):
    bench.plug(ETH0)
    bench.book.link_lost(2, bench.now)


@pytest.mark.parametrize(
    ("happen", "states", "reason"),
    [
        (lambda b: b.book.fence(b.now), CLAIMED - {State.CONFLICTED}, Reason.FENCED),
        (lambda b: b.plug(), CLAIMED, Reason.LINK_DOWN),
        (lose_the_only_link, ANSWERING, Reason.LINK_NOT_PROVEN),
        (lambda b: b.book.retry_conflicted(b.now), {State.CONFLICTED}, Reason.WANTED),
    ],
)
def test_an_event_of_the_node_sends_all_affected_claims_back_to_probing(happen, states, reason):
    for state in State:
        bench = TwoLinks().enter(state, BOTH)
        happen(bench)
        changes = [output for output in bench.book.take_outputs() if isinstance(output, Changed)]
        assert changes == [Changed(address, State.ASKING, reason, b"") for address in BOTH if state in states]


@pytest.mark.parametrize("down", [False, True], ids=["silent", "down"])
@pytest.mark.parametrize(("failed", "other"), [(ETH0, ETH1), (ETH1, ETH0)], ids=["eth0", "eth1"])
def test_an_address_on_two_interfaces_stays_announced_when_one_fails(failed, other, down):
    bench = TwoLinks().enter(State.ANNOUNCING)
    bench.working = {other.index}
    if down:
        bench.plug(other)
    bench.book.link_lost(failed.index, bench.now)
    assert bench.watch(2 * LONELY_S) == []
    assert bench.book.announces(VIP)
    assert bench.book.sole_homes() == ({other.index} if down else set())
    bench.plug()
    assert Silence in bench.watch()


@pytest.mark.parametrize(
    ("state", "happen", "sender"),
    [
        (State.ASKING, lambda _: None, ETH0.addresses[0].packed),
        (State.HELD, lambda _: None, bytes(4)),
        (State.ANNOUNCING, lambda b: b.book.probe_at(VIP, OTHER_MAC, AUDIT), bytes(4)),
        (State.ANNOUNCING, lambda b: b.book.hand_over(VIP, ANYONE, b.now), bytes(4)),
    ],
)
def test_probes_have_their_sender_and_use_exactly_the_interfaces_of_the_address(state, happen, sender):
    for names, indexes in ((), {2, 3}), (["eth1"], {3}):
        bench = TwoLinks()
        bench.neighbours.selection.confine(VIP, frozenset(names))
        happen(bench.enter(state))
        bench.watch(0.4)
        assert {probe.interface for probe in bench.probes()} == indexes
        assert {probe.frame.sender_ip for probe in bench.probes()} == {sender}


def test_a_reply_to_the_first_link_probe_is_enough():
    bench = TwoLinks().enter(State.ASKING)
    bench.working.clear()
    assert Announce in bench.watch(ALONE_S / 2)


def backing_off():
    """Two claims, on one interface each, that have just begun to back off because no neighbour replies."""
    bench = TwoLinks()
    bench.working.clear()
    for address, view in zip(BOTH, (ETH0, ETH1), strict=True):
        bench.neighbours.selection.confine(address, frozenset([view.name]))
    bench.enter(State.ASKING, BOTH).run(ALONE_S + 2 * APART_S)
    assert bench.last().reason is Reason.LINK_NOT_PROVEN
    return bench


@pytest.mark.parametrize("clear", [False, True], ids=["dropped", "cleared"])
def test_an_ended_claim_leaves_no_trace(clear):
    for bench in (backing_off(), *(TwoLinks().enter(state, BOTH) for state in State)):
        if clear:
            bench.book.partition_healed(bench.now)
            bench.book.clear()
        for address in BOTH:
            bench.book.drop(address)
        bench.book.interfaces_changed(bench.now)
        assert bench.book.next_deadline() is None
        assert bench.book.recent_nonces(VIP) == []
        assert not bench.book.handle_probe(VIP, HIGHER, bench.now)


@pytest.mark.parametrize("end", [lambda book: book.drop(VIP), lambda book: book.clear()])
def test_the_watched_interfaces_follow_a_claim_that_replaces_another(end):
    bench = backing_off()
    bench.book.drop(SECOND)
    assert bench.book.sole_homes() == {2}
    end(bench.book)
    assert bench.enter(State.ASKING, (SECOND,)).book.sole_homes() == {3}


def test_a_change_of_links_ends_every_back_off_but_hurries_no_running_probes():
    bench = backing_off()
    for index in (2, 3):
        bench.neighbours.link_probes.record_hello(index, bench.now)
    bench.now += 1e-6
    for probing in (True, False):
        bench.book.interfaces_changed(bench.now)
        bench.watch()
        assert [bool(bench.probes(address)) for address in BOTH] == [probing, probing]
        assert bench.watch(2.5 * APART_S + RETRY_S) == [], "an unchanged state is not reported again"


@pytest.mark.parametrize("go", [False, True])
def test_a_reply_for_another_address_ends_the_back_off_on_its_interface(go):
    bench = backing_off()
    another = bytes([198, 18, 1, 2])
    bench.neighbours.selection.confine(another, frozenset(["eth0"]))
    bench.enter(State.ASKING, (another,))
    for index in (2, 3):
        bench.neighbours.link_probes.record_hello(index, bench.now)
    bench.book.handle_answer(another, OTHER, bench.now, go=go)
    bench.watch()
    assert bench.probes(VIP)
    assert not bench.probes(SECOND)


def test_a_claim_without_a_link_needs_no_timer():
    bench = TwoLinks().enter(State.ANNOUNCING)
    bench.plug()
    assert bench.book.next_deadline() is None


@pytest.mark.parametrize("member", [False, True])
def test_a_host_on_one_interface_proves_the_link_unless_a_member_is_heard_on_any(member):
    bench = TwoLinks()
    bench.working.clear()
    bench.run(UNHEARD_S)
    if member:
        bench.meet(3)
    bench.run(1.0)
    bench.enter(State.ASKING).run(LONELY_S / 2)
    bench.neighbours.link_probes.notice(2, bench.reply(STRANGER_MAC), bench.now)
    assert bench.watch(LONELY_S / 2 - APART_S) == []
    assert (Announce in bench.watch(1.0)) != member
