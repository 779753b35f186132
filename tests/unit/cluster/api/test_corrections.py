"""Which objects are corrected when, beside another program that changes them."""

import math
import random

import pytest

from cluster.api.corrections import Corrections
from tests.seed import chosen_seed

HOUR = 3600


class Writer:
    """Searches every 5 s. The other program undoes each correction of the keys in `fought` after `lag_s`."""

    def __init__(self, fought=(), lag_s=0):
        self.corrections = Corrections(random.Random(chosen_seed()))
        self.fought = set(fought)
        self.lag_s = lag_s
        self.now = 0
        self.wrong_from = dict.fromkeys(fought, 0)

    def run(self, seconds):
        """Return the corrections of this period, each with the seconds since its start."""
        writes = []
        for passed in range(5, seconds + 1, 5):
            self.now += 5
            wrong = {key for key, at in self.wrong_from.items() if at <= self.now}
            for key in self.corrections.select(wrong, self.now):
                self.wrong_from[key] = self.now + self.lag_s if key in self.fought else math.inf
                writes.append((passed, key))
        return writes

    def overwrite(self, *keys):
        self.wrong_from |= dict.fromkeys(keys, self.now)


@pytest.mark.parametrize("objects", [1, 6, 200])
@pytest.mark.parametrize("lag_s", [0, 30, 100])
def test_a_lasting_conflict_is_named_and_costs_a_few_writes_an_hour_at_any_size(objects, lag_s):
    keys = sorted(map(str, range(objects)))
    writer = Writer(keys, lag_s)
    writer.run(900 if lag_s else 600)
    for _ in range(3):
        writes = writer.run(HOUR)
        assert 1 <= len(writes) <= 3
        assert writer.corrections.undone == keys


def test_all_objects_return_after_the_other_program_has_stopped():
    writer = Writer("abcdef")
    writer.run(5 * HOUR)
    writer.fought.clear()
    assert sorted(key for _, key in writer.run(33 * 60)) == list("abcdef")
    assert writer.corrections.undone == []
    writer.overwrite(*"abcdef")
    assert [at for at, _ in writer.run(60)] == [5] * 6


def test_single_overwrites_are_corrected_at_once_for_ever_and_beside_a_conflict():
    writer = Writer("a")
    writer.run(HOUR)
    for _ in range(50):
        writer.overwrite("b")
        assert [at for at, key in writer.run(180) if key == "b"] == [5]
        assert writer.corrections.undone == ["a"]


def test_a_conflict_over_one_object_does_not_keep_another_waiting_for_ever():
    writer = Writer("ab")
    writer.run(HOUR)
    writer.fought.remove("b")
    writer.run(2 * HOUR)
    assert (writer.wrong_from["b"], writer.corrections.undone) == (math.inf, ["a"])


def test_a_conflict_ends_when_its_object_is_right_again():
    writer = Writer("a")
    writer.run(900)
    writer.wrong_from.clear()
    assert writer.run(5) == []
    assert writer.corrections.undone == []
