"""How the timeline words its beginning, and the steps of a death."""

import pytest

from vipring.history.incidents import JOINING_S, incidents
from vipring.history.model import Gap, JournalSource, Move, Phase, Timeline

BEGINS = "the record begins, with the start of the oldest speaker"


@pytest.mark.parametrize(
    ("started", "end", "reason", "lines"),
    [
        (3540, 3545, "notRunning", [(3540, BEGINS)]),
        (3000, 3000 + JOINING_S, "notRunning", [(3000, BEGINS), (3000, "no record for 60 s")]),
        (-10, 30, "notRunning", [(0, "no record for 30 s")]),
        (10, 30, "dropped", [(0, "no record for 30 s")]),
    ],
    ids=["new", "alone for long", "cut off", "full"],
)
def test_the_time_before_the_first_speaker_is_no_gap(started, end, reason, lines):
    timeline = Timeline(
        since=0,
        until=3600,
        speakers=(JournalSource(node="n1", started=started),),
        unwitnessed=(Gap(start=0, end=end, node=None, reason=reason),),
    )
    assert [(line.at, line.text.partition(":")[0]) for line in incidents(timeline)] == lines


@pytest.mark.parametrize(
    ("elected", "steps"),
    [
        (0.519, "suspected +0.52 s, declared dead +0.52 s, elected +0.52 s"),
        (0.1, "elected +0.10 s, suspected +0.52 s, declared dead +0.53 s"),
    ],
    ids=["by another clock", "really earlier"],
)
def test_the_steps_of_a_death_read_in_their_order(elected, steps):
    times = {"lastHeard": 0, "elected": elected, "suspected": 0.521, "declaredDead": 0.53, "announced": 0.6}
    move = Move(
        at=0.6,
        address="198.18.1.0",
        services=(),
        previous="n1",
        owner="n2",
        cause="nodeDead",
        phases=tuple(Phase(name, at) for name, at in times.items()),
        ownerless_s=0.6,
    )
    (line,) = incidents(Timeline(since=0, until=1, moves=(move,)))
    assert line.detail == f"last heard, {steps}, announced +0.60 s"
