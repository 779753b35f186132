"""The measurement of spread Services: each way to miss a promise is named."""

import pytest

from bench import services, spread, spread_series
from bench.series import Facts
from chaos.relay.play import Figures, Result
from chaos.relay.site import Variant
from chaos.relay.spread import CASES
from chaos.relay.surveys import Affinity, PacketCost, Shares, Throughput

SPREAD = Variant(spread=True)


def census(counts, *, failed=0, masqueraded=0):
    return Shares("connections", "local", failed, counts, {"a": 500.0, "b": 500.0}, 0.2, masqueraded)


def surveyed(*surveys):
    return Result("spread-shares", str(SPREAD), 1.0, 10.0, False, (), surveys=surveys)


def death(*, last_s=0.5, doomed=25, needless=0):
    figures = (
        Figures("requests", "local", 100, 25, last_failure_s=last_s),
        Figures("connections", "local", 100, doomed + needless, doomed=doomed, needless=needless),
    )
    return Result("spread-owner-dies", str(SPREAD), 1.0, 10.0, True, figures)


@pytest.mark.parametrize(
    ("result", "words"),
    [
        (surveyed(census({"a": 601, "b": 399})), "20% from a share"),
        (surveyed(census({"a": 500, "b": 499, "in maintenance": 1})), "in maintenance 1"),
        (surveyed(census({"a": 500, "b": 499}, failed=1)), "1 failed"),
        (surveyed(census({"a": 500, "b": 500}, masqueraded=1)), "1 masqueraded"),
        (surveyed(Affinity("local", 0, 32, 1, 4)), "1 of 32 clients"),
        (surveyed(Affinity("local", 0, 32, 0, 1)), "1 nodes"),
        (surveyed(Throughput("local", True, 50, 149.0)), "2.98 links"),
        (surveyed(Throughput("local", False, 50, 100.0)), "without the annotation"),
        (surveyed(PacketCost(True, 20.0, None)), "a packet with"),
        (death(last_s=0.71), "after 0.71 s"),
        (death(needless=1), "26 of 100 failed"),
        (death(doomed=100), "100 of 100 failed"),
    ],
)
def test_a_broken_promise_is_named(result, words):
    (line,) = spread_series.broken(SPREAD, result)
    assert words in line
    assert not spread_series.broken(Variant(), result)


@pytest.mark.parametrize("result", [surveyed(census({"a": 590, "b": 410})), death()])
def test_only_the_baseline_must_not_pass(result):
    assert not spread_series.broken(SPREAD, result)
    assert spread_series.broken(Variant(), result) == [
        f"{result.case}: the case passes without the annotation"
    ]


def test_more_nodes_get_time_for_the_new_owners_probes():
    six = Variant(spread=True, nodes=6)
    assert [bool(spread_series.broken(six, death(last_s=each))) for each in (0.8, 1.0)] == [False, True]


def test_a_trial_is_judged_and_records_nothing(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(spread_series.SUITE, "directory", tmp_path)
    monkeypatch.setattr(services, "play", lambda *_: [death(last_s=0.9)])
    monkeypatch.setattr(services, "fresh_facts", lambda: Facts("fedcba987654", "v1.35.4", ()))
    assert spread.main(["--trial", "--short"]) == 1
    assert "25 of 100 failed, the last after 0.90 s" in capsys.readouterr().out
    assert list(tmp_path.iterdir()) == []


def test_the_short_form_has_every_case_and_every_baseline():
    short = spread_series.SHORT
    assert {case for one in short.values() if one.variant.spread for case in one.cases} == set(CASES)
    assert all(short[name] == one for name, one in spread_series.SERIES.items() if not one.variant.spread)
