"""The steps in which a change of the ring's members reaches the election."""

from ipaddress import ip_network

import pytest

from election.election import Election
from election.order import Order
from speaker.decide.membersteps import MemberSteps

A, B = (frozenset({ip_network(f"198.18.{number}.0/24")}) for number in (1, 2))
NONE = frozenset()


def started(members=None):
    election = Election(Order.V09)
    steps = MemberSteps(election, lambda _addresses, _cause: None)
    if members is not None:
        steps.want(members, "joined")
        steps.advance(len(members))
    return steps, election


def test_without_a_ring_there_is_no_step():
    steps, _ = started()
    steps.advance(1)
    assert (steps.counted, steps.pending) == (None, False)


def test_the_first_member_may_arrive_alone():
    steps, election = started()
    steps.want_one("n1", NONE, "joined")
    steps.advance(1)
    assert election.eligible == {"n1"}


def test_switching_the_ring_off_drops_the_steps_that_are_left():
    steps, _ = started({"n1": NONE})
    steps.want(["n2"], "joined")
    steps.ring_off("ringOff")
    assert not steps.pending


@pytest.mark.parametrize(
    ("name", "lost", "removes"),
    [("n1", None, True), ("n1", NONE, False), ("n1", A, False), ("n2", None, False)],
)
def test_only_the_departure_of_a_member_is_reported_as_a_removal(name, lost, removes):
    assert started({"n1": NONE})[0].want_one(name, lost, "memberUpdated") is removes


def test_the_lost_segments_of_a_member_leave_with_it():
    steps, election = started({"n1": A})
    assert election.lost("n1") == A
    steps.want([], "memberDead")
    steps.advance(1)
    assert election.lost("n1") == NONE


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        pytest.param({"n1": A}, {"n1": B}, [{"n1": A | B}, {"n1": B}], id="one segment for another"),
        pytest.param(
            {"n1": A, "n2": A},
            {"n1": NONE, "n2": A | B},
            [{"n1": A, "n2": A | B}, {"n1": NONE, "n2": A | B}],
            id="a loss beside a gain",
        ),
        pytest.param(
            {"n1": A, "n2": A},
            {"n1": NONE, "n2": B},
            [{"n1": A, "n2": A | B}, {"n1": NONE, "n2": A | B}, {"n1": NONE, "n2": B}],
            id="an exchange beside a gain",
        ),
    ],
)
def test_segments_are_lost_before_any_are_regained(before, after, expected):
    steps, _ = started(before)
    steps.want(after, "memberUpdated")
    for counted in expected:
        assert steps.pending
        steps.advance(1)
        assert steps.counted == counted
    assert not steps.pending
