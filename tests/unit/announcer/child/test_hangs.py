"""When a silent child counts as hung."""

import os

import pytest

from announcer.child import hangs
from announcer.child.hangs import SILENT_CHECKS, SPINNING_S, Activity, HangDetector, activity_of

SILENCE_S = 6.0


class Watched:
    def __init__(self, monkeypatch):
        self.now = 1000.0
        self.activity = Activity(waits_for_node=False, cpu_s=50.0)
        monkeypatch.setattr(hangs, "activity_of", lambda _pid: self.activity)
        self.detector = HangDetector(1, SILENCE_S, self.now)

    def run_checks(self, checks, *, apart_s=SILENCE_S, cpu_s=0.0):
        for _ in range(checks):
            self.now += apart_s
            self.activity = self.activity and self.activity._replace(cpu_s=self.activity.cpu_s + cpu_s)
            self.detector.check(self.now)
        return self.detector.found


@pytest.fixture
def child(monkeypatch):
    return Watched(monkeypatch)


def test_a_child_that_sleeps_or_is_stopped_hangs_after_three_checks(child):
    assert child.run_checks(SILENT_CHECKS - 1) is False
    assert child.run_checks(1) is True


def test_early_checks_do_not_count(child):
    assert not child.run_checks(100, apart_s=SILENCE_S / 50)


def test_pauses_of_the_whole_node_count_once_each_and_a_message_clears_them(child):
    for _ in range(10):
        assert not child.run_checks(SILENT_CHECKS - 1, apart_s=3600)
        child.detector.record_message(child.now)


def test_a_child_that_waits_for_the_cpu_or_the_disk_never_hangs(child):
    child.activity = child.activity._replace(waits_for_node=True)
    assert not child.run_checks(100, cpu_s=SPINNING_S / 10)


def test_a_child_in_an_endless_loop_hangs(child):
    child.activity = child.activity._replace(waits_for_node=True)
    assert child.run_checks(SILENT_CHECKS + 1, cpu_s=SPINNING_S)


def test_without_evidence_nothing_counts(child):
    child.activity = None
    assert not child.run_checks(100)


def test_the_activity_is_read_from_the_kernel():
    before = os.times().user
    own = activity_of(os.getpid())
    assert own.waits_for_node
    assert before - 0.02 <= own.cpu_s <= os.times().user + 0.02
    assert activity_of(2**30) is None
