"""The whole measurement of the relay: every broken promise and every gap is named, and the tables say what was counted."""

import itertools

import pytest

from bench import series, services
from bench.pages import services as page
from bench.series import MAIN, OFF, PAIRWISE, SERIES, Facts
from chaos.relay.play import Figures, Result


def result(variant, case, *, failed=0, last_s=0.0):
    lost = "dies" in case
    figures = (
        Figures("requests", "cluster", 200, int(bool(last_s)), last_failure_s=last_s),
        Figures("connections", "cluster", 100, failed, needless=failed),
    )
    return Result(case, str(variant), 1.0, 20.0, lost, figures)


def usual(variant, case):
    if "dies" in case:
        return result(variant, case, last_s=42.0 if variant == OFF else 0.5)
    return result(variant, case, failed=50 if variant == OFF else 0)


def found(variant=None, case=None, **other):
    """Results for all series; every run of one case in one variant has other figures."""
    return {
        name: Facts(
            "0123456789ab",
            "v1.35.4",
            tuple(
                result(each, one, **other) if (each, one) == (variant, case) else usual(each, one)
                for one in cases
            ),
        )
        for name, (each, cases) in SERIES.items()
    }


def test_the_variants_cover_every_pair_of_settings():
    settings = {"announce": 3, "family": 2, "proxy_mode": 2}
    for first, second in itertools.combinations(settings, 2):
        pairs = {(getattr(each, first), getattr(each, second)) for each in (MAIN, *PAIRWISE)}
        assert len(pairs) == settings[first] * settings[second]


def test_good_results_raise_no_complaint():
    assert not series.SUITE.complaints(found())


@pytest.mark.parametrize(
    ("variant", "case", "figures", "words"),
    [
        (PAIRWISE[0], "restart", {"failed": 1}, "restart: connections to cluster: 1 of 100 failed"),
        (MAIN, "owner-dies", {"last_s": 0.8}, "after 0.80 s at the median"),
        (MAIN, "upgrade", {"failed": 51}, "51 connections broke, and only 50"),
        (OFF, "other-dies", {"last_s": 0.5}, "miss the failures"),
        (OFF, "maintenance", {}, "miss the resets"),
    ],
)
def test_a_broken_promise_is_named_on_the_page(variant, case, figures, words):
    (line,) = series.SUITE.complaints(found(variant, case, **figures))
    assert words in line
    assert page.measured(found(variant, case, **figures))[-1] == f"* {line}"


def test_a_series_that_ended_early_or_is_missing_is_named():
    some = found()
    first, second, *_ = some
    some[first] = Facts("0123456789ab", "v1.35.4", some[first].results[:-1])
    del some[second]
    assert series.SUITE.complaints(some) == [
        f"{first}: not played: downgrade",
        f"{second}: not played: all cases",
    ]


def test_the_tables_add_up_the_runs_beside_the_baseline():
    assert (
        "| the owner goes into maintenance | 0 of 2000; 0 of 1000 | 0 of 200; 50 of 100 | 0 of 1000; 0 of 500 |"
        in (page.moves(found()))
    )
    lines = page.headline(found())
    assert lines[2] == "| the announcing node loses power | requests fail for | 0.5 s | 42 s |"
    assert lines[-1] == "| a node returns | broken connections, of 100 | 0 | 50 |"


def test_a_series_is_played_in_its_variant():
    assert services.command(PAIRWISE[-1], [])[2:6] == [
        "--relay=auto", "--announce=next-hops", "--family=ipv6", "--proxy-mode=iptables",
    ]  # fmt: skip


def test_a_run_that_is_played_again_stays_on_the_page(tmp_path, monkeypatch):
    variant, asked = PAIRWISE[0], []
    monkeypatch.setattr(series.SUITE, "directory", tmp_path)
    monkeypatch.setattr(
        services, "play", lambda _, __, cases: asked.extend(cases) or [usual(variant, "restart")]
    )
    fresh = Facts("fedcba987654", "v1.35.4", ())
    services.measure(str(variant), fresh=fresh, earlier=found(variant, "restart", failed=1))
    assert asked == ["restart"]
    after = found() | series.SUITE.measured()
    assert not series.SUITE.complaints(after)
    lines = page.measured(after)
    assert lines[-1] == f"* {variant}, restart: connections to cluster: 1 of 100 failed"
    assert "Commit 0123456, fedcba9." in lines[-5]
