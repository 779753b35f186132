"""The whole measurement of the relay: every broken promise and every gap is named, and the tables say what was counted."""

import itertools

import msgspec
import pytest

from bench import nodes, series, services
from bench.pages import services as page
from bench.series import MAIN, OFF, PAIRWISE, SERIES, Facts
from chaos.relay.cases import CASES
from chaos.relay.play import Figures, Result
from chaos.relay.site import Variant


def result(variant, case, *, failed=0, last_s=0.0, hung=None):
    lost = "dies" in case
    figures = (
        Figures("requests", "cluster", 200, int(bool(last_s)), last_failure_s=last_s),
        Figures("connections", "cluster", 100, failed, needless=failed, hung=hung),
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


def test_every_case_but_the_releases_is_also_played_in_another_variant():
    played = {case for variant in PAIRWISE for case in SERIES[str(variant)].cases}
    assert played == CASES.keys() - set(series.RELEASES)


def test_good_results_raise_no_complaint():
    assert not series.SUITE.complaints(found())


@pytest.mark.parametrize(
    ("variant", "case", "figures", "words"),
    [
        (PAIRWISE[0], "restart", {"failed": 1}, "restart: connections to cluster: 1 of 100 failed"),
        (MAIN, "owner-dies", {"last_s": 0.8}, "after 0.80 s at the median"),
        (PAIRWISE[0], "other-dies", {"last_s": 0.8}, "after 0.80 s at the median"),
        (PAIRWISE[1], "owner-dies", {"last_s": 3.8}, "after 3.80 s at the median"),
        (PAIRWISE[3], "owner-dies", {"last_s": 0.8}, "after 0.80 s at the median"),
        (MAIN, "other-dies", {"hung": 11}, "11 connections hung at the median"),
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
        f"{first}: not played: upgrade",
        f"{second}: not played: all cases",
    ]


def test_the_tables_add_up_the_runs_beside_the_baseline():
    assert (
        "| the owner goes into maintenance | 0 of 600; 0 of 300 | 0 of 600; 150 of 300 | 0 of 1000; 0 of 500 |"
        in (page.moves(found()))
    )


def test_a_series_is_played_in_its_variant():
    assert services.command(PAIRWISE[-1], [])[2:6] == [
        "--relay=auto", "--announce=next-hops", "--family=ipv6", "--proxy-mode=iptables",
    ]  # fmt: skip


@pytest.fixture
def recorded(tmp_path, monkeypatch):
    """Writes results as those of an earlier commit. Returns what is played from then on, always with the usual figures."""
    played = []

    def play(name, variant, cases):
        played.extend((name, case) for case in cases)
        return [usual(variant, case) for case in cases]

    def write(some):
        for name, facts in some.items():
            series.SUITE.write(name, facts, facts, facts.results)
        return played

    monkeypatch.setattr(series.SUITE, "directory", tmp_path)
    monkeypatch.setattr(services, "play", play)
    monkeypatch.setattr(services, "fresh_facts", lambda: Facts("fedcba987654", "v1.35.4", ()))
    monkeypatch.setattr(page, "write", lambda: None)
    return write


def test_a_run_that_is_played_again_stays_in_the_tables(recorded):
    variant = PAIRWISE[0]
    played = recorded(found(variant, "restart", failed=1))
    assert services.main(["--again"]) == services.main(["--again"]) == 0
    assert played == [(str(variant), "restart")]
    lines = page.measured(series.SUITE.measured())
    (row,) = (line for line in lines if line.startswith(f"| {CASES['restart'].summary}"))
    assert row.endswith("; 1 of 600 |")
    cases = len(SERIES[str(variant)].cases)
    assert f"| {variant} | {cases} of {cases} | {cases + 1} | 0123456, fedcba9 | 1 |" in lines
    assert lines[-1] == f"* {variant}, restart: connections to cluster: 1 of 100 failed"


def test_a_failed_run_counts_until_it_is_played_again(recorded, monkeypatch):
    played = recorded(found(PAIRWISE[0], "restart", failed=1))
    assert services.main(["--case=restart", str(PAIRWISE[0])]) == 1
    assert played == [(str(PAIRWISE[0]), "restart")]
    monkeypatch.setattr(services, "play", lambda *_: [])
    assert services.main(["--again"]) == 1


def test_the_short_form_plays_every_case_once_and_is_not_mixed_with_older_runs(recorded):
    played = recorded(found(PAIRWISE[0], "restart", failed=1))
    assert services.main(["--short"]) == 0
    assert [case for name, case in played if name != f"{OFF}-1"] == list(CASES)
    after = series.SUITE.measured()
    lines = page.measured(after)
    assert f"| {MAIN}-2 | 0 of 6 | 0 | - | - |" in lines
    cases = len(SERIES[str(PAIRWISE[0])].cases)
    assert f"| {PAIRWISE[0]} | {cases} of {cases} | {cases} | 0123456 | 1 |" in lines
    assert lines[-1].startswith(f"* {PAIRWISE[0]}, restart")


def test_hung_and_reset_connections_are_shown_apart():
    counted = found(MAIN, "owner-dies", failed=100, hung=4)
    assert "| the owner loses power | 300 of 300 (288 reset, 12 hung) |" in "".join(page.losses(counted))


@pytest.mark.parametrize("case", ["owner-dies", "filtered-maintenance"])
@pytest.mark.parametrize(
    ("announce", "hung", "kept"),
    [("layer2", 0, True), ("layer2", 1, False), ("bgp", 10, True), ("bgp", 49, False)],
)
def test_only_by_bgp_may_some_connections_hang(case, announce, hung, kept):
    errors = {"timeout (idle)": hung} if hung else {}
    seen = Figures("connections", "cluster", 100, 50, errors, hung=hung)
    run = Result(case, "", 1.0, 20.0, "dies" in case, (seen,))
    assert (not series.broken(Variant(announce=announce), run)) == kept


@pytest.mark.parametrize(("case", "most"), [("owner-dies", 10), ("filtered-maintenance", 40)])
def test_by_bgp_resets_excuse_only_so_many_hangs(case, most):
    def broken(hung):
        seen = Figures("connections", "cluster", 100, 50, {"timeout (idle)": hung}, hung=hung)
        return series.broken(Variant(announce="bgp"), Result(case, "", 1.0, 20.0, "dies" in case, (seen,)))

    assert [bool(broken(hung)) for hung in (most, most + 1)] == [False, True]


@pytest.mark.parametrize(
    ("times", "status"),
    [
        ([0.5], 0),
        ([2.0, 0.5, 0.5], 0),
        ([2.0, 2.0, 0.5, 0.5, 0.5], 0),
        ([0.8, 0.5, 0.8, 0.8], 1),
        ([2.9, 2.9, 2.9], 1),
        ([42.0], 1),
    ],
)
def test_ci_repeats_a_slow_death_in_new_labs_and_judges_the_median(times, status, monkeypatch):
    labs = []

    def play(_name, variant, cases):
        labs.append(list(cases))
        return [result(variant, case, last_s=times[len(labs) - 1] * (case == "owner-dies")) for case in cases]

    monkeypatch.setattr(services, "play", play)
    assert nodes.check() == status
    assert labs[1:] == [["owner-dies"]] * (len(times) - 1)


def test_a_result_without_a_count_of_hangs_shows_no_zero():
    old = msgspec.json.decode(
        b'{"mode":"connections","service":"cluster","total":100,"failed":9}', type=Figures
    )
    new = msgspec.json.decode(msgspec.json.encode(msgspec.structs.replace(old, hung=0)), type=Figures)
    assert [page.fates(each) for each in ([old], [new], [old, new])] == [
        "9 of 100", "9 of 100 (9 reset, 0 hung)", "18 of 200",
    ]  # fmt: skip
