"""The state machine and the timers of RFC 5880 section 6."""

from itertools import pairwise

import pytest

from announcer.bfd.config import SessionConfig
from announcer.bfd.packet import State
from announcer.bfd.session import FAREWELLS, Changed, Path
from tests.seed import chosen_seed
from tests.unit.announcer.bfd.pair import BOTH_UP, START, UP, Pair, Side, packet

_A, _D, _I, _U = State
WAY = {_A: [], _D: [], _I: [_D], _U: [_D, _U]}


def in_state(state, config=None):
    """A side in this state, nothing of its way there left to look at."""
    side = Side(1, config)
    for told in WAY[state]:
        side.session.receive(packet(told), START)
    if state is _A:
        side.session.stop()
    assert side.session.state is state
    side.session.take_outputs()
    return side


LATER = START + 0.1
EVENTS = {
    "admin down": lambda session: session.receive(packet(_A, diagnostic=7), LATER),
    "down": lambda session: session.receive(packet(_D, diagnostic=1), LATER),
    "init": lambda session: session.receive(packet(_I), LATER),
    "up": lambda session: session.receive(packet(_U), LATER),
    "silence": lambda session: session.handle_timer(START + 10),
    "stop": lambda session: session.stop(),
}
TABLE = {
    # event: the state after it, from adminDown, down, init and up
    "admin down": (_A, _D, _D, _D),
    "down": (_A, _I, _I, _D),
    "init": (_A, _U, _U, _U),
    "up": (_A, _D, _U, _U),
    "silence": (_A, _D, _D, _D),
    "stop": (_A, _A, _A, _A),
}
DIAGNOSTICS = {
    ("admin down", _I): 3,
    ("admin down", _U): 3,
    ("down", _U): 3,
    ("silence", _I): 1,
    ("silence", _U): 1,
}
FAILURES = {
    "down": "the peer said: control detection time expired",
    "silence": "no packet from the peer for 10.00 s",
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("state", State)
def test_every_event_in_every_state(state, event):
    side = in_state(state)
    EVENTS[event](side.session)
    sent = side.pump(LATER)
    after = TABLE[event][state]
    assert side.session.state is after
    if event == "stop":
        told = [] if state is _A else [(_A, 7)] * FAREWELLS
        assert [(one.state, one.diagnostic) for one in sent] == told
    elif after is not state:
        assert {(one.state, one.diagnostic) for one in sent} == {(after, DIAGNOSTICS.get((event, state), 0))}
    failed = [change for change in side.changes if change.path is Path.DOWN]
    assert failed == ([Changed(Path.DOWN, FAILURES[event])] if state is _U and event in FAILURES else [])


def test_two_sides_meet_and_stay_together():
    pair = Pair().run(0.1)
    assert (pair.states, pair.paths) == (UP, BOTH_UP)
    pair.run(1000)
    assert [side.paths for side in pair.sides] == [[Path.UP]] * 2
    for side in pair.sides:
        periodic = [time for time, one in side.sent if time > START + 3 and not one.final]
        pauses = [later - earlier for earlier, later in pairwise(periodic)]
        assert min(pauses) >= 0.225 - 1e-6
        assert max(pauses) <= 0.3 + 1e-6
        assert max(pauses) - min(pauses) > 0.05


def test_a_peer_that_is_gone_is_missed_within_the_detection_time():
    pair = Pair().run(10)
    pair.cut = {pair.left, pair.right}
    pair.run(0.59)
    assert pair.paths == BOTH_UP
    pair.run(0.32)
    assert pair.paths == (Path.DOWN, Path.DOWN)
    assert all(side.changes[-1].reason == "no packet from the peer for 0.90 s" for side in pair.sides)
    pair.cut = set()
    pair.run(2)
    assert pair.paths == BOTH_UP


def test_a_way_that_is_cut_in_one_direction_is_down_for_both():
    pair = Pair().run(10)
    pair.cut = {pair.left}
    pair.run(0.91)
    assert pair.paths == (Path.DOWN, Path.DOWN)
    assert pair.right.changes[-1].reason == "the peer said: control detection time expired"


def test_an_orderly_end_is_no_failure():
    pair = Pair().run(10)
    pair.left.session.stop()
    pair.run(100)
    assert pair.right.paths == [Path.UP, Path.ADMIN_DOWN]
    assert pair.right.changes[-1].reason == "the peer has ended the session: administratively down"
    assert pair.left.session.next_deadline() is None
    assert len([one for _, one in pair.left.sent if one.state is State.ADMIN_DOWN]) == FAREWELLS


def test_until_it_is_up_a_session_sends_about_once_a_second():
    side = Side(1, SessionConfig(transmit_interval_ms=10))
    now = START
    while now < START + 100:
        now = side.session.next_deadline()
        side.session.handle_timer(now)
        assert [one.desired_tx_us for one in side.pump(now)] == [1_000_000]
    assert all(0.75 <= later - earlier <= 1.0 for (earlier, _), (later, _) in pairwise(side.sent))


def test_a_passive_side_waits_for_the_other():
    passive = SessionConfig(passive_mode=True)
    pair = Pair(passive, passive).run(100)
    assert [side.sent for side in pair.sides] == [[], []]
    pair = Pair(passive).run(0.1)
    assert pair.paths == BOTH_UP
    pair.cut = {pair.left, pair.right}
    pair.run(1)
    before = len(pair.left.sent)
    pair.run(100)
    assert len(pair.left.sent) == before


@pytest.mark.parametrize(
    ("ours", "theirs", "interval_s", "detection_s"),
    [
        ((300, 300, 3), (300, 300, 3), 0.3, 0.9),
        ((50, 300, 3), (300, 100, 5), 0.1, 1.5),
        ((1000, 50, 3), (20, 10, 2), 1.0, 0.1),
        ((10, 10, 2), (10, 2000, 3), 2.0, 0.03),
    ],
)
def test_the_slower_wish_counts_and_the_multiplier_of_the_sender(ours, theirs, interval_s, detection_s):
    configs = [
        SessionConfig(transmit_interval_ms=tx, receive_interval_ms=rx, detect_multiplier=n)
        for tx, rx, n in (ours, theirs)
    ]
    pair = Pair(*configs).run(20)
    assert pair.paths == BOTH_UP
    assert pair.left.session.detection_time_s() == pytest.approx(detection_s)
    times = [time for time, one in pair.left.sent if time > START + 10 and not one.final]
    assert 0.75 * interval_s - 1e-6 <= max(b - a for a, b in pairwise(times)) <= interval_s + 1e-6


@pytest.mark.parametrize(("multiplier", "longest_s"), [(1, 0.27), (2, 0.3)])
def test_only_with_a_multiplier_of_one_a_packet_never_comes_at_the_last_moment(multiplier, longest_s):
    pair = Pair(SessionConfig(detect_multiplier=multiplier)).run(100)
    times = [time for time, one in pair.left.sent if time > START + 10 and not one.final]
    assert longest_s - 0.01 < max(later - earlier for earlier, later in pairwise(times)) <= longest_s + 1e-6
    assert pair.right.paths == [Path.UP]


def test_other_intervals_are_confirmed_before_anybody_waits_longer_or_less():
    pair = Pair().run(10)
    left, right = pair.left.session, pair.right.session
    begin = len(pair.left.sent)
    pair.cut = {pair.left}
    left.configure(SessionConfig(transmit_interval_ms=2000, receive_interval_ms=100))
    pair.run(0.31)
    # The peer has not confirmed: packets go at the old pace, and the old detection time counts.
    polls = [one for _, one in pair.left.sent[begin:]]
    assert polls
    assert all(one.poll and one.desired_tx_us == 2_000_000 for one in polls)
    assert left.next_deadline() < pair.now + 0.31
    assert left.detection_time_s() == pytest.approx(0.9)
    pair.cut = set()
    pair.run(5)
    assert left.detection_time_s() == pytest.approx(0.9), "the peer sends every 300 ms"
    assert right.detection_time_s() == pytest.approx(6.0)
    assert not pair.left.sent[-1][1].poll
    assert [side.paths for side in pair.sides] == [[Path.UP]] * 2


def test_a_change_during_a_poll_sequence_gets_one_of_its_own():
    side = in_state(State.UP)
    session = side.session
    now = START

    def next_packet():
        nonlocal now
        session.receive(packet(State.UP), now)
        now = session.next_deadline()
        session.handle_timer(now)
        return side.pump(now)[-1]

    session.configure(SessionConfig(transmit_interval_ms=400))
    assert next_packet().poll
    session.configure(SessionConfig(transmit_interval_ms=500))
    assert next_packet().poll
    session.receive(packet(State.UP, final=True), now)
    assert not next_packet().poll
    assert next_packet().poll
    session.receive(packet(State.UP, final=True), now)
    assert [next_packet().poll for _ in range(5)] == [False] * 5


def test_a_poll_is_answered_at_once_and_does_not_delay_the_next_packet():
    side = in_state(State.UP)
    due = side.session.next_deadline()
    side.session.receive(packet(State.UP, poll=True), LATER)
    (answer,) = side.pump(LATER)
    assert (answer.final, answer.poll) == (True, False)
    assert side.session.next_deadline() == due


def test_a_peer_that_wants_no_packets_gets_none():
    for fields in ({"required_rx_us": 0}, {"demand": True}):
        side = in_state(State.UP)
        side.session.receive(packet(State.UP, final=True), LATER)
        side.session.handle_timer(START + 0.5)
        side.session.receive(packet(State.UP, final=True, **fields), START + 0.5)
        side.pump(LATER)
        side.session.handle_timer(START + 1.3)
        assert (side.pump(START + 1.3), side.session.state) == ([], State.UP)


def test_a_late_shell_sends_one_packet_for_all_that_it_missed():
    side = Side(1)
    side.session.handle_timer(START + 100)
    assert len(side.pump(START + 100)) == 1


@pytest.mark.parametrize("seed", range(20))
def test_on_a_bad_network_it_comes_up_and_only_silence_ends_it(seed):
    seed += chosen_seed() * 1000
    print(f"seed {seed}")
    pair = Pair(seed=seed, loss=0.3, delay_s=0.05).run(60)
    for side in pair.sides:
        assert Path.UP in side.paths
        assert set(side.paths) <= {Path.UP, Path.DOWN}
    pair.loss = 0.0
    pair.run(5)
    assert pair.paths == BOTH_UP
    changes = [len(side.changes) for side in pair.sides]
    pair.run(60)
    assert changes == [len(side.changes) for side in pair.sides]


def sent_until(side, end):
    """Wake a side at each deadline before `end`, and return its packets."""
    sent = []
    while (now := side.session.next_deadline()) is not None and now < end:
        side.session.handle_timer(now)
        sent += side.pump(now)
    return sent


@pytest.mark.parametrize("ending", [None, "admin down", "down", "silence"])
def test_a_session_polls_for_its_fast_interval_each_time_it_comes_up(ending):
    side = in_state(_U if ending else _D, SessionConfig(passive_mode=True))
    if ending:
        side.session.receive(packet(_U, final=True), START)
        EVENTS[ending](side.session)
        assert bool(side.pump(LATER)) == (ending != "silence"), "a passive side only answers"
    side.session.receive(packet(_I), START + 20)
    assert [(one.state, one.poll) for one in side.pump(START + 20)] == [(_U, True)]
    assert sent_until(side, START + 20.5)


def test_a_session_that_is_down_takes_new_intervals_at_once():
    slow = SessionConfig(transmit_interval_ms=5000)
    edited = Side(1)
    edited.session.configure(slow)
    assert sent_until(edited, START + 20) == sent_until(Side(1, slow), START + 20)


def test_a_longer_receive_interval_counts_before_the_peer_confirms_it():
    session = in_state(_U).session
    session.configure(SessionConfig(receive_interval_ms=2000))
    assert session.detection_time_s() == pytest.approx(6.0)


def test_a_peer_that_is_disabled_for_a_while_changes_no_diagnostic_of_a_session_that_is_down():
    side = in_state(_D)
    side.session.receive(packet(_A), START)
    assert {one.diagnostic for one in sent_until(side, START + 5)} == {0}
    side.session.receive(packet(_D), START + 5)
    side.pump(START + 5)
    assert side.paths == [Path.ADMIN_DOWN, Path.WAITING]


@pytest.mark.parametrize(("ours", "theirs", "confirmed"), [(_D, _U, True), (_U, _I, True), (_U, _U, False)])
def test_demand_mode_waits_until_both_sides_are_up_and_the_poll_has_ended(ours, theirs, confirmed):
    side = in_state(ours)
    side.session.receive(packet(theirs, demand=True, final=confirmed), START)
    assert sent_until(side, START + 0.5)


@pytest.mark.parametrize("theirs", [_D, _I])
def test_frr_gets_no_f_bit_before_the_session_is_up_or_beside_a_poll(theirs):
    side = in_state(_D)
    side.session.receive(packet(theirs, required_echo_rx_us=50_000), START)
    assert [one.final for one in side.pump(START)] == [False]
