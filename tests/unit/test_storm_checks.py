"""The comparison of a timeline with the packet record, where a storm seldom leads it."""

import pytest

from chaos.instruments.recorder_figures import Frame, FrameRecord
from tests.lab.storm_checks import compare, wire_moves

ADDRESS = "198.18.1.15"
WRONG, WRONG_RESULT = "wrong former owner", "wrong result"
BLIND = [{"start": 4, "end": 6, "node": None}]


def frame(at, node, kind="announcement", address=ADDRESS):
    return Frame(kind, node, "ff:ff:ff:ff:ff:ff", address, address, at)


def move(at, previous, owner, address=ADDRESS):
    return {
        "at": at,
        "address": address,
        "from": previous,
        "to": owner,
        "uncertainty_s": 0.01,
        "cause": "unknown",
    }


def stays(at, node):
    """A new owner's first three frames."""
    return frame(at, node), frame(at + 0.1, node), frame(at + 0.3, node)


def problems(frames, moves, unwitnessed=()):
    """Compare after n1 has handed the address over to n2 at 1 s."""
    record = FrameRecord((*stays(0, "n1"), *stays(1, "n2"), *frames))
    wire = wire_moves(record, {each.mac: each.mac for each in record.frames}, 0.0)
    moves = [move(0, None, "n1"), move(1, "n1", "n2"), *moves]
    timeline = {"until": 10, "unwitnessed": unwitnessed, "moves": moves}
    return [each.partition(":")[0] for each in compare(timeline, wire).problems]


@pytest.mark.parametrize(
    ("moves", "expected"),
    [
        ([move(5.05, "n2", "n3")], []),
        ([], ["missing", WRONG_RESULT]),
        ([move(5.15, "n2", "n3")], ["missing", "invented"]),
        ([move(5, "n1", "n3")], [WRONG]),
        ([move(5, "n2", "n3"), move(5.01, "n2", "n3")], ["invented"]),
        ([move(5, "n2", "n3")] * 2, ["invented"]),
        ([move(5, "n2", "n3"), move(7, "n3", "n4")], ["invented"]),
        ([move(5, "n2", "n3"), move(7, None, "n3", "198.18.1.16")], ["invented"]),
    ],
)
def test_a_single_move_has_exactly_one_entry(moves, expected):
    assert problems(stays(5, "n3"), moves) == expected


@pytest.mark.parametrize(
    ("moves", "expected"),
    [
        ([move(5, "n2", "n3")], []),
        ([move(5, "n2", "n3"), move(5.01, "n3", "n2"), move(5.1, "n2", "n3")], []),
        ([], [WRONG_RESULT]),
        ([move(5, "n2", "n3"), move(5.01, "n3", "n2")], [WRONG_RESULT]),
        ([move(5, "n4", "n3")], [WRONG]),
        ([move(5, "n2", "n3"), move(5.01, "n3", "n4"), move(5.1, "n2", "n3")], ["invented"]),
        ([move(5, "n2", "n3"), move(6, "n3", "n2")], ["invented"]),
        ([move(5, "n2", "n3"), move(5.2, "n4", "n3")], ["invented"]),
        ([move(5, "n2", "n3")] * 5, ["invented"]),
    ],
)
def test_a_contest_ends_with_the_node_that_goes_on_announcing(moves, expected):
    assert problems([frame(5, "n3"), frame(5.01, "n2"), *stays(5.1, "n3")], moves) == expected


@pytest.mark.parametrize(("former", "expected"), [("n2", []), ("n3", []), ("n1", [WRONG])])
def test_if_neither_goes_on_a_third_node_takes_over_from_either(former, expected):
    frames = [frame(5, "n3"), frame(5.01, "n2"), *stays(7, "n4")]
    assert problems(frames, [move(5, "n2", "n3"), move(7, former, "n4")]) == expected


@pytest.mark.parametrize(("at", "expected"), [(4.6, []), (4.4, ["missing", "invented"])])
def test_one_of_two_owners_may_give_way_shortly_before_the_other_announces(at, expected):
    assert problems(stays(5, "n3"), [move(at, "n2", "n3") | {"cause": "twoOwners"}]) == expected


def test_a_return_that_lasts_is_a_move():
    frames = [frame(5, "n3"), *stays(5.2, "n2"), *stays(5.7, "n3")]
    assert problems(frames, [move(5, "n2", "n3")]) == [WRONG_RESULT, "missing"]


def test_a_successor_may_give_way_to_a_frame_that_it_reads_late():
    moves = [move(5, "n2", "n3"), move(5.07, "n3", "n2"), move(5.9, "n2", "n3")]
    assert problems([frame(4.99, "n2"), frame(5, "n3"), *stays(5.9, "n3")], moves) == []
    assert "invented" in problems([frame(5, "n3"), *stays(5.9, "n3")], moves)
    assert problems([frame(4.99, "n2"), frame(5, "n3"), *stays(5.9, "n3")], moves[:2]) == [WRONG_RESULT]


def test_an_unwitnessed_move_may_be_missing_or_late_but_not_invented():
    assert problems(stays(5, "n3"), [], BLIND) == []
    assert problems(stays(5, "n3"), [move(5.3, "n2", "n3") | {"uncertainty_s": 1.0}], BLIND) == []
    assert problems(stays(5, "n3"), [move(5.3, "n2", "n3")], BLIND) == ["invented"]
    assert problems(stays(5, "n3"), [move(5, "n2", "n4")], BLIND) == ["invented"]
    assert "missing" in problems(stays(5, "n3"), [], [BLIND[0] | {"node": "n3"}])


@pytest.mark.parametrize(("former", "expected"), [("n2", []), ("n3", []), (None, []), ("n1", [WRONG])])
def test_after_an_unwitnessed_move_the_former_owner_may_be_the_one_before(former, expected):
    assert problems([*stays(5, "n3"), *stays(8, "n4")], [move(8, former, "n4")], BLIND) == expected


def test_a_series_that_outlasts_an_unwitnessed_period_needs_its_result():
    assert problems([frame(5.9, "n3"), *stays(6.2, "n4")], [], BLIND) == [WRONG_RESULT]


def test_an_unwitnessed_move_does_not_take_the_entry_of_a_later_one():
    frames = [frame(5, "n3"), frame(5.085, "n4"), frame(5.09, "n3")]
    assert problems(frames, [move(5.085, "n2", "n4"), move(5.09, "n4", "n3")], BLIND) == []
