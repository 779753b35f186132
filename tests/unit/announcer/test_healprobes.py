"""Who was given up is asked on the wire, and only the end of a silence tells of the end of a cut."""

from collections import Counter

import pytest

from announcer.layer2.claims.healprobes import (
    JOINS_WITHIN_S,
    KEPT_S,
    MAX_LEFT,
    MEMBERS_PER_ROUND,
    PROBE_S,
    REBOOTED_S,
    RESTARTED_S,
    SILENT,
)
from announcer.layer2.wire.signed import name_hash
from tests.unit.announcer.claims_bench import ETH0, ETH1
from tests.unit.announcer.healprobes_bench import NAMES, Bench, mac

N2 = NAMES[0]


@pytest.fixture
def bench() -> Bench:
    return Bench()


def test_the_first_answer_and_the_first_after_a_silence_tell(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    assert bench.run_rounds(1) == [mac(2)]
    assert bench.reunion.handle_answer(N2, bench.now)
    bench.run_rounds(1)
    assert not bench.reunion.handle_answer(N2, bench.now), "its ring is cut, not its wire"
    bench.run_rounds(2)
    assert not bench.reunion.handle_answer(N2, bench.now), "one frame was lost"
    bench.run_rounds(3)
    assert bench.reunion.handle_answer(N2, bench.now)


def test_who_says_goodbye_and_goes_on_answering_was_not_cut_off(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now, left=True)
    bench.run_rounds(1)
    assert not bench.reunion.handle_answer(N2, bench.now), "it hands over"
    bench.run_rounds(3)
    assert not bench.reunion.handle_answer(N2, bench.now), "it was restarted"
    bench.now += RESTARTED_S
    bench.run_rounds(1)
    assert bench.reunion.handle_answer(N2, bench.now), "it started anew behind a cut, perhaps"


def test_who_comes_back_after_a_goodbye_was_behind_no_cut(bench: Bench) -> None:
    """Else all would announce everything again for each speaker that is restarted."""
    assert bench.reunion.handle_joins([N2], bench.now), "we may have been cut off from each other"
    bench.reunion.start_probing([N2], bench.now, left=True)
    assert not bench.reunion.handle_joins([N2], bench.now)
    bench.reunion.start_probing([N2], bench.now)
    assert bench.reunion.handle_joins([N2], bench.now)
    bench.reunion.start_probing([N2], bench.now, left=True)
    assert bench.reunion.handle_joins([N2], bench.now + REBOOTED_S + 1.0), "who knows what was cut meanwhile"
    bench.reunion.start_probing(NAMES[:2], bench.now, left=True)
    bench.reunion.start_probing(NAMES[:1], bench.now)
    assert bench.reunion.handle_joins(NAMES[:2], bench.now)


def test_only_who_was_asked_has_a_nonce(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    assert bench.reunion.nonce(N2) is None
    bench.run_rounds(1)
    first = bench.reunion.nonce(N2)
    bench.run_rounds(1)
    assert first is not None
    assert bench.reunion.nonce(N2) not in (None, first)
    assert bench.reunion.nonce(NAMES[1]) is None
    assert not bench.reunion.handle_answer(NAMES[1], bench.now)


def test_many_are_asked_in_turn(bench: Bench) -> None:
    bench.reunion.start_probing(NAMES, bench.now)
    assert len(bench.run_rounds(1)) == MEMBERS_PER_ROUND
    asked = Counter(bench.run_rounds(5 * len(NAMES)))
    assert set(asked.values()) == {5 * MEMBERS_PER_ROUND}


def test_who_is_back_and_who_stayed_away_too_long_is_asked_no_more(bench: Bench) -> None:
    bench.reunion.start_probing(NAMES[:2], bench.now)
    bench.reunion.handle_joins([N2], bench.now)
    assert bench.run_rounds(1) == [mac(3)]
    bench.now += KEPT_S + 1.0
    assert bench.run_rounds(2) == []
    assert bench.reunion.next_deadline() is None


@pytest.mark.parametrize("living", [0, 1, 9])
def test_all_who_live_ask_together_as_often_as_one_alone(bench: Bench, living: int) -> None:
    bench.neighbours.ring.set_alive(NAMES[1 : 1 + living], alive=True)
    bench.reunion.start_probing([N2], bench.now)
    bench.run_rounds(1)
    begun = bench.now
    asked = len(bench.run_rounds(100))
    assert asked * (1 + living) == pytest.approx((bench.now - begun) / PROBE_S, rel=0.15)


def test_a_stranger_is_not_asked(bench: Bench) -> None:
    bench.reunion.start_probing([name_hash("n99")], bench.now)
    assert bench.reunion.next_deadline() is None


def test_questions_keep_their_distance(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    bench.reunion.handle_timer(bench.now)
    bench.reunion.handle_timer(bench.now + PROBE_S / 2)
    assert len(bench.neighbours.sender.frames) == 1


@pytest.mark.parametrize(
    ("history", "healed"),
    [
        (["starts", 1.0, "another starts"], False),
        (["starts", JOINS_WITHIN_S + 1, "starts"], False),
        (["another starts", JOINS_WITHIN_S - 1, "starts", 2.0, "another starts"], False),
        (["starts", "dies"], True),
        (["dies", "another dies", "starts"], True),
        (["dies", KEPT_S + 1, "another dies", "starts"], False),
        (["dies", "joins", "starts"], False),
        (["leaves", REBOOTED_S + 1, "starts"], False),
    ],
)
def test_whether_the_join_of_an_unheard_member_shows_a_healed_partition(
    bench: Bench, history: list[str | float], healed: bool
) -> None:
    probes = bench.reunion
    name = name_hash("n99")
    events = {
        "starts": lambda: probes.record_start(name, bench.now),
        "dies": lambda: probes.start_probing([name], bench.now),
        "leaves": lambda: probes.start_probing([name], bench.now, left=True),
        "joins": lambda: probes.handle_joins([N2, name], bench.now),
        "another starts": lambda: probes.record_start(N2, bench.now),
        "another dies": lambda: probes.start_probing([N2], bench.now),
    }
    for event in history:
        if isinstance(event, str):
            events[event]()
        else:
            bench.now += event
    assert probes.handle_joins([name], bench.now) == healed


def test_a_member_that_left_long_ago_and_is_still_probed_does_not_count_as_new(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now, left=True)
    bench.now += REBOOTED_S + 1
    bench.reunion.record_start(N2, bench.now)
    assert bench.reunion.handle_joins([N2], bench.now)


def test_the_records_of_leaves_starts_and_deaths_are_bounded(bench: Bench) -> None:
    probes = bench.reunion
    names = [number.to_bytes(4, "big") for number in range(MAX_LEFT + 1)]
    probes.start_probing(names, bench.now, left=True)
    assert [probes.handle_joins([name], bench.now) for name in names[-2:]] == [False, True]
    for name in names:
        probes.record_start(name, bench.now)
    assert [probes.handle_joins([name], bench.now) for name in names[-2:]] == [False, True]
    probes.start_probing(names, bench.now)
    for name in names[:2]:
        probes.record_start(name, bench.now)
    assert [probes.handle_joins([name], bench.now) for name in names[:2]] == [False, True]


@pytest.mark.parametrize("replies", [0, 2])
def test_single_lost_probes_after_a_leave_are_no_silence(bench: Bench, replies: int) -> None:
    bench.reunion.start_probing([N2], bench.now, left=True)
    for pause in (*[0.0] * replies, RESTARTED_S):
        bench.run_rounds(SILENT)
        assert not bench.reunion.handle_answer(N2, bench.now + pause)


def test_a_hello_ends_a_silence_again_after_a_real_reply(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    for _ in range(2):
        bench.run_rounds(SILENT + 1)
        assert bench.reunion.handle_hello(N2, bench.now)
        bench.reunion.handle_answer(N2, bench.now)


def test_the_first_probe_has_jitter_and_a_further_death_does_not_postpone_it(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    due = bench.reunion.next_deadline()
    assert bench.now < due < bench.now + PROBE_S
    bench.reunion.start_probing(NAMES, due)
    assert bench.reunion.next_deadline() == due


def test_a_lone_node_probes_each_of_a_few_members_in_every_round_on_every_interface(bench: Bench) -> None:
    members = bench.neighbours.members
    bench.neighbours.set_interfaces({2: ETH0, 3: ETH1}, bench.now)
    members.record(3, N2, members.on(2)[N2]._replace(mac=mac(99)), welcome=False)
    bench.neighbours.sender.frames.clear()
    for _ in range(2):
        bench.reunion.start_probing(NAMES[:2], bench.now)
        assert sorted(bench.run_rounds(1)) == [mac(2), mac(3), mac(99)]
        assert bench.reunion.next_deadline() == pytest.approx(bench.now + PROBE_S)


def test_a_member_that_stayed_away_too_long_is_forgotten_without_delaying_others(bench: Bench) -> None:
    bench.reunion.start_probing([N2], bench.now)
    bench.now += KEPT_S + 1
    bench.reunion.start_probing(NAMES[1:2], bench.now)
    assert bench.run_rounds(1) == [mac(3)]
    assert not bench.reunion.handle_hello(N2, bench.now)
