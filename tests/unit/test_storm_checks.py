"""The comparison of a timeline with the packet record, where a storm seldom leads it."""

import pytest

from chaos.instruments.recorder_figures import Frame, FrameRecord
from tests.lab.storm_checks import compare, wire_moves

ADDRESS = "198.18.1.15"
WRONG = "wrong former owner"


def frame(at, node, kind="announcement", address=ADDRESS):
    return Frame(kind, node, "ff:ff:ff:ff:ff:ff", address, address, at)


def move(at, previous, owner, address=ADDRESS):
    return {"at": at, "address": address, "from": previous, "to": owner, "uncertainty_s": 0.01}


def problems(frames, moves, periods=(), unwitnessed=()):
    """Compare after n1 has handed the address over to n2 at 1 s."""
    record = FrameRecord((frame(0, "n1"), frame(1, "n2"), *frames))
    wire = wire_moves(record, {each.mac: each.mac for each in record.frames}, 0.0)
    moves = [move(0, None, "n1"), move(1, "n1", "n2"), *moves]
    addresses = [{"address": ADDRESS, "periods": periods}]
    timeline = {"until": 10, "unwitnessed": unwitnessed, "moves": moves, "addresses": addresses}
    return [each.partition(":")[0] for each in compare(timeline, wire).problems]


@pytest.mark.parametrize(
    ("moves", "expected"),
    [
        ([move(1.02, "n2", "n3")], []),
        ([move(1.01, "n2", "n1"), move(1.02, "n1", "n3")], []),
        ([move(1.02, "n4", "n3")], [WRONG]),
        ([move(1.02, "n1", "n3")], [WRONG]),
        ([move(1.01, "n2", "n1"), move(1.02, "n2", "n3")], [WRONG]),
        ([], ["missing"]),
    ],
)
def test_a_third_node_takes_over_from_either_owner_after_their_frames_have_crossed(moves, expected):
    assert problems([frame(1.01, "n1"), frame(1.02, "n3")], moves) == expected


@pytest.mark.parametrize(
    "frames",
    [
        pytest.param([frame(1.005, "n1", "probe"), frame(1.01, "n1"), frame(1.02, "n3")], id="probed"),
        pytest.param([frame(1.5, "n1"), frame(1.51, "n3")], id="late-return"),
        pytest.param([frame(1.01, "n1"), frame(1.5, "n3")], id="late-takeover"),
        pytest.param([frame(1.01, "n1"), frame(1.1, "n2", "probe"), frame(1.2, "n2")], id="no-third-node"),
    ],
)
def test_any_other_return_to_the_former_owner_is_a_move(frames):
    assert problems(frames, [move(frames[-1].at, "n2", frames[-1].mac)]) == ["missing", WRONG]


def test_the_takeover_of_another_address_changes_nothing():
    other = "198.18.1.16"
    frames = [frame(1.01, "n1"), frame(1.02, "n3", address=other)]
    moves = [move(1.02, None, "n3", other)]
    assert problems(frames, moves) == ["missing"]
    assert problems([*frames, frame(1.03, "n3")], [*moves, move(1.03, "n2", "n3")]) == []


@pytest.mark.parametrize(("former", "expected"), [("n1", []), ("n2", []), ("n4", [WRONG])])
def test_where_the_timeline_shows_two_owners_it_may_name_either(former, expected):
    periods = [{"start": 0.5, "end": 1.02, "owners": ["n1", "n2"]}]
    assert problems([frame(1.002, "n1"), frame(1.05, "n3")], [move(1.05, former, "n3")], periods) == expected


def test_a_crossing_frame_may_come_from_the_owner_before_last():
    frames = [frame(1.02, "n3"), frame(1.03, "n1")]
    assert problems([*frames, frame(1.12, "n3")], [move(1.02, "n2", "n3")]) == []
    assert problems(frames, [move(1.02, "n2", "n3")]) == ["missing"]


def test_an_unwitnessed_move_does_not_take_the_entry_of_a_later_one():
    frames = [frame(5, "n3"), frame(5.085, "n4"), frame(5.09, "n3")]
    moves = [move(5.085, "n2", "n4"), move(5.09, "n4", "n3")]
    assert problems(frames, moves, unwitnessed=[{"start": 4, "end": 6, "node": None}]) == []
    assert problems(frames, moves)


def test_entries_that_are_all_late_keep_their_order():
    frames = [frame(5, "n3"), frame(5.04, "n4"), frame(5.05, "n3", "probe"), frame(5.08, "n3")]
    moves = [move(5.045, "n2", "n3"), move(5.085, "n3", "n4"), move(5.125, "n4", "n3")]
    assert problems(frames, moves, unwitnessed=[{"start": 4, "end": 6, "node": None}]) == []
    assert "invented" in problems(frames, [*moves, moves[0]])


def test_a_quick_return_may_be_missing_only_without_the_successors_journal():
    def lost(node):
        return [{"start": 0, "end": 6, "node": node}]

    assert problems([frame(1.1, "n1")], [], unwitnessed=lost("n2")) == []
    assert problems([frame(1.1, "n1")], [move(3, "n2", "n1")], unwitnessed=lost("n2")) == []
    assert problems([frame(1.1, "n1")], [], unwitnessed=lost("n1")) == ["missing"]
    assert problems([frame(1.3, "n1")], [], unwitnessed=lost("n2")) == ["missing"]
