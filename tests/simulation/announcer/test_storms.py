"""After a storm of faults in virtual time, the timeline agrees with the simulator's truth.

VIPRING_STORMS=1000 plays more of them; VIPRING_SEED=N begins with storm N.
"""

import os
from collections import Counter

import pytest

from speaker.journal.journal import Journal
from tests.seed import chosen_seed
from tests.simulation.announcer.storm import EPOCH, Storm
from tests.timeline_judge import Judge
from vipring.history import interruptions, merge, moves, sources, tenures
from vipring.history.model import Gap, Move

STORMS = int(os.environ.get("VIPRING_STORMS", "12"))
WITHIN_S = 0.02
"""Each way of a request for a journal takes up to 0.01 s."""


def play(seeds):
    """Fails at the first storm in which the timeline is wrong. Returns the judge's counts."""
    counts = Counter()
    for seed in seeds:
        storm = Storm(seed)
        judge = Judge(storm.play(), storm.truth, WITHIN_S)
        if problems := list(judge.compare()):
            faults = (line for line in storm.segment.story if " -- " in line)
            pytest.fail("\n".join([f"VIPRING_SEED={seed}", *problems, *faults]), pytrace=False)
        counts += judge.counts
    # A single storm may have no witness, or no death.
    if len(seeds) >= 10:
        # A quarter is excused on average, but up to 46 % of ten storms.
        excused = counts["unwitnessed"] + counts["contested"]
        most = 0.3 if len(seeds) >= 300 else 0.5
        assert excused < most * (excused + counts["compared"]), f"too few compared: {counts}"
        assert counts["deaths"], f"no time without an owner was compared: {counts}"
    return counts


@pytest.mark.heavy
@pytest.mark.timeout(120 + 5 * STORMS)
def test_the_timeline_tells_what_happened():
    first = chosen_seed()
    print(f"{STORMS} storms: {dict(play(range(first, first + STORMS)))}")


RARE = {
    "an owner stays": 61,
    "a new owner's ring is cut": 119,
    "the loser is elected later": 138,
    "a hung loser elects the winner later": 269,
    "the loser is heard last": 308,
    "a speaker hangs": 382,
    "a frame crosses a handover": 535,
    "an unseen restart": 597,
    "a repetition is no rival": 950,
    "two nodes are cut off together": 957,
}


@pytest.mark.parametrize("name", RARE)
def test_a_rare_storm(name):
    play([RARE[name]])


def test_a_seed_replays():
    assert Storm(3).play() == Storm(3).play()


def shifted(function, seconds):
    return lambda *arguments: None if (at := function(*arguments)) is None else at + seconds


def loss(history, _index, now):
    return Move(at=now, address=history._address, services=(), previous="n1", owner=None, cause="nodeDead")


GAP = Gap(start=EPOCH + 1010, end=EPOCH + 1014, node=None, reason="notRunning")
BREAKS = {
    "missing": (Journal, "record_sighting", lambda *_: None),
    "invented": (Journal, "_time", shifted(Journal._time, -0.05)),
    "wrong former owner": (moves.History, "_follows_unwitnessed", lambda *_: True),
    "wrong time without an owner": (moves, "_silent", shifted(moves._silent, 0.2)),
    "not called contested": (tenures, "CONTESTED_S", 0.0),
    "wrongly called contested": (tenures, "CONTESTED_S", 2.0),
    "invented gap": (merge, "gaps", lambda *arguments: [*sources.gaps(*arguments), GAP]),
    "invented interruption": (interruptions, "stalls", lambda _: []),
    "wrong cause": (moves.History, "_cause", lambda *_: "released"),
    "invented outage": (moves.History, "_loss", loss),
    "wrong period": (moves.History, "_owners", lambda *_: ()),
}


@pytest.mark.heavy
@pytest.mark.timeout(300)
@pytest.mark.parametrize("complaint", BREAKS)
def test_the_judge_notices_a_broken_timeline(complaint, monkeypatch):
    monkeypatch.setattr(*BREAKS[complaint])
    for seed in range(1, 11):
        try:
            play([seed])
        except pytest.fail.Exception as failure:
            if f"\n{complaint}: " in str(failure):
                return
    pytest.fail(f"no storm was judged as {complaint}")


@pytest.mark.heavy
@pytest.mark.timeout(300)
def test_a_judge_that_excuses_everything_fails(monkeypatch):
    monkeypatch.setattr(Judge, "_unwitnessed", lambda *_: True)
    with pytest.raises(AssertionError, match="too few compared"):
        play(range(1, 11))
