"""The comparison of a timeline with the packet record, where a storm seldom leads it."""

import pytest

from tests.lab.storm import WireMove, compare

ADDRESS = "198.18.1.15"


@pytest.mark.parametrize(
    ("former", "at", "right"), [("n1", 1.05, True), ("n2", 1.05, True), ("n3", 1.05, False), ("n2", 2, False)]
)
def test_a_third_node_takes_over_from_either_of_two_owners_that_have_just_met(former, at, right):
    wire = [
        WireMove(1.005, ADDRESS, "n1", "n2"),
        WireMove(1.007, ADDRESS, "n2", "n1"),
        WireMove(at, ADDRESS, "n1", "n5"),
    ]
    timeline = {
        "until": 10,
        "unwitnessed": [],
        "moves": [{"at": at, "address": ADDRESS, "from": former, "to": "n5"}],
        "addresses": [{"address": ADDRESS, "periods": [{"start": 0, "end": 1.01, "owners": ["n1", "n2"]}]}],
    }
    problems = [each.partition(":")[0] for each in compare(timeline, wire).problems]
    assert problems == ([] if right else ["wrong former owner"])
