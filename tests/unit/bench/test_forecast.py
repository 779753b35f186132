"""How forecasts are judged."""

import pytest

from bench.forecast.results import Measured, Run, complaints
from chaos.website import forecasts
from chaos.website.clients import Outage
from chaos.website.results import Time
from vipring.forecast.outages import LIMITS_S


def measured(promised, seconds, wait_s=0.0, *, site=False, recovered=True):
    row = forecasts.Row("a", forecasts.Case(promised, "", ""), None)
    return Measured(row, Outage(seconds, 1, {}, {}, wait_s), site, recovered)


def test_the_lab_has_the_commands_classes():
    assert forecasts.LIMITS_S == LIMITS_S


@pytest.mark.parametrize(
    ("found", "verdict"),
    [
        (measured("10s", 10), "fits"),
        (measured("10s", 10.1), "worse"),
        (measured("10s", 2), "better"),
        (measured("10s", 3, 30, site=True), "worse"),
        (measured("7m", 120, recovered=False), "worse"),
    ],
)
def test_verdicts(found, verdict):
    assert found.verdict == verdict


@pytest.mark.parametrize(
    ("run", "words"),
    [
        ({"cuts": [{"a": measured("2s", 3)}]}, "a is worse"),
        ({"cuts": [dict.fromkeys("abc", measured("10s", 1))]}, "3 shapes are better"),
        ({"cuts": [{"wiki": measured("7m", 350)}] * 2, "steps": ["replicas"]}, "replicas has not helped"),
        ({"verbs": {"list": 3, "create": 1}}, "sent create"),
        ({"seconds": {"doctor": [1], "forecast": [2.1]}}, "twice"),
    ],
)
def test_a_broken_promise_is_named(run, words):
    assert words in next(complaints([Run("steps", "abc", **run)]))


def test_ci_sees_a_site_that_exceeds_its_class():
    outages = {"a": Outage(4, 1, {}, {}, 5), "b": Outage(4, 1, {}, {}, 5.5)}
    assert forecasts.compared({"a": "10s", "b": "2s"}, outages) == {
        Time.FORECAST: 10,
        Time.BEYOND_FORECAST: 3.5,
    }
