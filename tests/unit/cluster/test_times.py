"""Go's durations, which flags, resources and the ConfigMap share."""

import pytest

from cluster.config import values
from cluster.times import go_duration
from vipring import times

VALID = {"0": 0, "+0": 0, "5s": 5, "+5s": 5, "5.s": 5, ".5m": 30, "1h30m": 5400, "2000000µs": 2, "1s1s": 2}
INVALID = ["", "+", "5", "s", ".s", "-5s", "++5s", "1m+5s", "1d+5s", "5S", "5s\n", "1e3s", "\uff15s"]


@pytest.mark.parametrize("parse", [go_duration, values.duration, times.duration])
def test_all_callers_read_a_duration_as_go_does(parse):
    assert {text: parse(text) for text in VALID} == VALID
    assert [text for text in INVALID if parse(text) is not None] == []


def test_a_fraction_is_the_nearest_float():
    assert (go_duration("350ms"), go_duration("0.1s200ms")) == (0.35, 0.3)


def test_days_may_have_a_sign_too():
    assert times.duration("+1d12h") == 129_600
