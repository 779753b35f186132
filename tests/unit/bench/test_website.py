"""What the website's bench judges, records and shows."""

import contextlib
from dataclasses import replace

import anyio
import pytest

from bench import website, website_runs
from bench.pages import website as page
from bench.series import Facts
from bench.website_runs import Run, complaints
from chaos.errors import ChaosError
from chaos.website.cases import CASES, failing_for, labs_for
from chaos.website.results import Count, Result, Time
from chaos.website.site import Layout

OWNER_DIES = CASES["owner-dies"]
FAILED = Run("0123456789ab", "v1.34.3", 1.0, Result(error="the cluster does not settle"))


def run(traefik_s, cluster_ip_s=1.0, counts=None):
    ordinary = dict.fromkeys(website.ONCE.at_most, 0.5) | {Time.SITES: traefik_s, Time.BEYOND_FORECAST: 0.0}
    result = Result(failing_for(traefik_s, cluster_ip_s) | ordinary, dict.fromkeys(Count, 0) | (counts or {}))
    return Run("0123456789ab", "v1.34.3", 1.0, result)


def broken(case, *runs):
    return complaints([case], {case.name: runs})


def test_the_median_may_be_a_fifth_above_its_limit():
    assert broken(OWNER_DIES, run(1.0), run(1.75), run(30.0)) == []
    (line,) = broken(OWNER_DIES, run(1.0), run(1.85), run(1.9))
    assert "Traefik" in line


@pytest.mark.parametrize("count", [Count.WRONGED, Count.UNMARKED, Count.CUT_SHORT])
def test_one_count_in_one_run_breaks_the_promise(count):
    (line,) = broken(OWNER_DIES, run(1.0), run(1.0), run(1.0, counts={count: 1}))
    assert count in line


def test_a_run_that_failed_is_no_measurement():
    assert broken(OWNER_DIES, run(1.0), run(1.0), FAILED) == ["owner-dies: 2 of 3 runs were measured"]
    assert broken(OWNER_DIES) == ["owner-dies: 0 of 3 runs were measured"]


def test_a_full_node_is_judged_by_its_last_endpoint_too():
    (line,) = broken(CASES["full-node"], run(1.0), run(1.0), run(1.0))
    assert "last endpoint" in line


def test_the_baseline_must_show_the_outage():
    assert broken(CASES["no-reporter"], run(48.0, 48.0)) == []
    assert len(broken(CASES["no-reporter"], run(1.0, 48.0))) == 1


@pytest.mark.parametrize(
    ("times", "status"), [([1.0], 0), ([9.0, 1.0, 1.2], 0), ([9.0, 9.0, 9.0], 1), ([40.0], 1)]
)
@pytest.mark.parametrize("arguments", [["--once"], ["--trial", "owner-dies"]])
def test_a_trial_repeats_a_slow_run_and_judges_the_median(arguments, times, status, monkeypatch):
    due = list(times)

    async def play(series, _image, _logs, done):
        done(series[1][0], run(due.pop(0)).result)

    monkeypatch.setattr(website, "play", play)
    monkeypatch.setattr(website.services, "fresh_facts", lambda: Facts("0123456789ab", "v1.34.3", ()))
    args = website.parse(arguments)
    assert website.measure(args, labs_for(args.cases, args.runs), None) == status
    assert due == []


def test_a_trial_repeats_only_the_slow_case_and_keeps_the_reporter_off(monkeypatch):
    played = []

    async def play(series, _image, _logs, done):
        for case in series[1]:
            played.append((case.name, series[0].reporters))
            done(case, run(9.0 if len(played) == 1 else 1.0).result)

    monkeypatch.setattr(website, "play", play)
    monkeypatch.setattr(website, "build_image", anyio.lowlevel.checkpoint)
    monkeypatch.setattr(website, "end_as_interrupted", lambda: None)
    monkeypatch.setattr(website.services, "fresh_facts", lambda: Facts("0123456789ab", "v1.34.3", ()))
    assert website.main(["--trial", "--reporter-off", "owner-dies", "rollout-one-node"]) == 0
    assert played == [(name, ()) for name in ("owner-dies", "rollout-one-node", "owner-dies", "owner-dies")]


def test_a_failure_is_the_result_of_its_case_and_the_later_cases_get_a_new_lab(monkeypatch):
    async def well(_):
        return Result()

    async def failing(_):
        raise ExceptionGroup("", [ExceptionGroup("", [ChaosError("no speaker")])])

    labs = []

    def running_site(*_):
        labs.append(1)
        return contextlib.nullcontext()

    monkeypatch.setattr(website, "running_site", running_site)
    cases = tuple(replace(OWNER_DIES, act=act) for act in (well, failing, well))
    results = []
    anyio.run(website.play, (Layout(), cases), None, None, lambda _, result: results.append(result))
    assert (results, len(labs)) == ([Result(), Result(error="no speaker"), Result()], 2)


def test_a_lab_that_does_not_start_is_tried_once(monkeypatch):
    def refusing(*_):
        raise ChaosError("gRPC is missing")

    monkeypatch.setattr(website, "running_site", refusing)
    results = []
    anyio.run(
        website.play, (Layout(), (OWNER_DIES,) * 3), None, None, lambda _, result: results.append(result)
    )
    assert results == [Result(error="gRPC is missing")]


def test_a_count_that_was_not_taken_keeps_no_promise():
    uncounted = Run("0123456789ab", "v1.34.3", 1.0, Result(counts={Count.WRONGED: 0}))
    assert broken(CASES["drain"], uncounted) == ["drain: a run lacks some of the counts"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["nothing"], "allowed are worst-death"),
        (["--reporter-off"], "needs --trial"),
        (["--once", "drain"], "--trial"),
    ],
)
def test_bad_arguments_get_one_line(words, said, capsys):
    with pytest.raises(SystemExit, match="2"):
        website.parse(words)
    assert said in capsys.readouterr().err.splitlines()[-1]


def test_a_pause_may_break_nothing():
    counts = {Count.OPEN: 204, Count.BROKEN: 1, Count.MARKED: 3, Count.UNMARKED: 0, Count.WRONGED: 0}
    found = {"long-grace-pause": [Run("0123456789ab", "v1.34.3", 1.0, Result(counts=counts))]}
    (line,) = complaints([CASES["long-grace-pause"]], found)
    assert Count.BROKEN in line


def test_the_published_table_keeps_slow_and_failed_runs(tmp_path, monkeypatch):
    due = [run(1.0), FAILED, run(150.0, counts={Count.CUT_SHORT: 1}), run(1.2)]

    async def play(series, _image, _logs, done):
        while due:
            done(series[1][0], due.pop(0).result)

    file = tmp_path / "website.json"
    monkeypatch.setattr(website, "play", play)
    monkeypatch.setattr(website.services, "fresh_facts", lambda: Facts("0123456789ab", "v1.34.3", ()))
    monkeypatch.setattr(website_runs, "record", lambda *_: None)
    monkeypatch.setattr(page.marks, "RESULTS", tmp_path)
    args = website.parse(["--published", f"--json={file}"])
    assert website.measure(args, labs_for(args.cases), None) == 1
    text = "\n".join(page.TABLES["website"]())
    assert "| The sites fail | 3 | 1.2 (150.0) |" in text
    assert "run 2: the cluster does not settle" in text
    assert "run 3: it ended before the recovery" in text
    assert "sticky-death: 0 of 3 runs were measured" in text
