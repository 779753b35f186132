"""Random schedules of faults never make a reporter break a rule (`referee.py`), and leave no mark behind.

VIPRING_SEED=N begins with schedule N.
"""

import pytest

from reporter import planner, publisher
from reporter.core import ReporterCore
from reporter.delivery import RetryDecision
from reporter.detector import Detector
from reporter.probes import Probes
from reporter.selection import removable
from reporter.speakers import Speakers
from reporter.view import ClusterView
from tests.seed import chosen_seed
from tests.simulation.reporter.schedule import FAULTS, partition, play


def first_fault(seeds, faults, rule=""):
    for seed in seeds:
        if broken := [each for each in play(seed, faults).referee.faults if rule in each]:
            return f"VIPRING_SEED={seed}: {broken[0]}"
    return ""


@pytest.mark.heavy
@pytest.mark.timeout(900)
@pytest.mark.parametrize("schedules", [200, pytest.param(2000, marks=pytest.mark.slow(seconds=150))])
def test_no_rule_is_broken(schedules):
    first = chosen_seed()
    marking = 0
    removing = 0
    publishing = 0
    for seed in range(first, first + schedules):
        referee = play(seed).referee
        assert not referee.faults, f"VIPRING_SEED={seed}"
        marking += bool(referee.marks)
        removing += bool(referee.removals)
        publishing += bool(referee.publication.versions)
    assert marking > schedules / 4, "a reporter that never acts breaks no rule"
    assert publishing > schedules / 5
    assert removing > schedules / 10


@pytest.mark.heavy
@pytest.mark.timeout(300)
def test_no_rule_is_broken_by_partitions_alone():
    """Among all faults, the races between two sides are too rare for the short run."""
    first = chosen_seed()
    assert not first_fault(range(first, first + 100), [partition])


def _only_new_marks(self, new, old, now, original=publisher.Publisher.pod_changed):
    if new is not None and new.mark is not None:
        original(self, new, old, now)


def _without_lock(*arguments, two_nodes, original=planner.for_dead):
    return original(*arguments, two_nodes=False)


@pytest.mark.heavy
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("owner", "name", "broken", "rule"),
    [
        (Probes, "_known_pods", lambda *_: {"default": []}, "a firewall's silence"),
        (Speakers, "needed", 1, "majority of the speakers"),
        (Detector, "_hears_majority", lambda *_: True, "has the majority"),
        (
            Detector,
            "receive_answer",
            lambda self, *arguments: self.probes.receive_answer(*arguments),
            "silent",
        ),
        (planner, "for_dead", _without_lock, "keeps a ready endpoint"),
        (
            planner,
            "removable",
            lambda view, pod, _: pod.mark and removable(view, pod, pod.mark.boot),
            "same boot",
        ),
        (ClusterView, "holders", lambda *_: (1, set()), "a marked Pod's own address"),
        (publisher.Publisher, "pod_changed", _only_new_marks, "left published"),
        (publisher, "APART_S", 0.0, "versions are paced"),
        (ReporterCore, "decide_retry", lambda *_: RetryDecision.WANTED, "a majority of the speakers"),
    ],
    ids=[
        "firewall",
        "votes",
        "majority",
        "own probes",
        "two nodes",
        "boot",
        "rival",
        "removal",
        "pace",
        "repeat",
    ],
)
def test_the_referee_notices_a_missing_safeguard(monkeypatch, owner, name, broken, rule):
    monkeypatch.setattr(owner, name, broken)
    of_partitions = name in ("_hears_majority", "for_dead")
    assert first_fault(range(1, 1000), [partition] if of_partitions else FAULTS, rule)
