"""The measurement of pauses and deaths: what is judged."""

import pytest

from bench import interruption_series, services
from bench.interruption_series import SERIES, SUITE
from bench.series import Facts
from chaos.relay.__main__ import parse
from chaos.relay.interruptions import CASES
from chaos.relay.play import Figures, Result
from chaos.relay.surveys import Growth


def found(name, *, last_s=0.5, broken=0, surveys=()):
    """Good results of all series, but for one."""

    def results(series, last_s=0.5, broken=0, surveys=()):
        figures = (
            Figures("requests", "cluster", 200, 25, last_failure_s=last_s),
            Figures("connections", "local", 100, broken, needless=broken, hung=0),
        )
        return tuple(
            Result(
                case, str(series.variant), 1.0, 30.0, False, figures[not CASES[case].pauses :], {}, surveys
            )
            for case in series.cases
        )

    every = {each: results(series) for each, series in SERIES.items()}
    every[name] = results(SERIES[name], last_s, broken, surveys)
    return {each: Facts("0123456789ab", "v1", runs) for each, runs in every.items()}


@pytest.mark.parametrize(
    ("name", "figures", "words"),
    [
        ("pauses", {}, ""),
        ("pauses-release", {"broken": 50}, ""),
        ("switch", {"broken": 1}, "switch-restarts: connections to local: 1 of 100 failed"),
        ("pauses", {"last_s": 0.7}, "0.70 s at the median, and for 0.50 s with the release"),
        ("pauses-spread", {"last_s": 21.0}, "the last after 21.00 s"),
        ("flood", {"surveys": (Growth(120_000, 60.0, 9, 4, 65_535),)}, ""),
        ("flood", {"surveys": (Growth(120_000, 60.0, 9, 900, 65_535),)}, "grew by 900 kB"),
        ("flood", {"surveys": (Growth(120_000, 60.0, 9, 4, 100),)}, "left 100 clients"),
    ],
)
def test_what_is_judged(name, figures, words):
    complaints = SUITE.complaints(found(name, **figures))
    assert bool(complaints) == bool(words)
    assert all(words in line for line in complaints)


def test_the_long_grace_period_reaches_the_speakers():
    variant, cases = SERIES["long-grace"]
    assert parse(services.command(variant, cases)[2:]).grace_period == interruption_series.LONG_GRACE_S
    assert "--connection-grace-period=30s" in variant.manifest
