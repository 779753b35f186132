"""Limits that are kept and broken, and what a reading of a process says."""

import os
import time

import pytest

from bench import speaker_rest
from bench.limits import Limit, report_limits
from bench.processes import Reading, Usage, peak_mb, usage
from chaos.family import Family

pytestmark = pytest.mark.slow(seconds=1)


def test_one_broken_limit_is_told_and_ends_with_one(capsys: pytest.CaptureFixture[str]) -> None:
    kept = Limit("p50", 150.0, 150.0, "us")
    broken = Limit("not answered", 1.0, 0.0, "")
    assert report_limits([kept]) == 0
    assert report_limits([kept, broken]) == 1
    lines = capsys.readouterr().out.splitlines()[1:]
    assert lines == ["kept    p50: 150 us, at most 150", "BROKEN  not answered: 1, at most 0"]


def test_memory_counts_for_the_worst_and_time_for_the_middle() -> None:
    speakers = [
        Usage(rss, 30.0, 20.0, core, 70.0) for rss, core in ((67.0, 0.01), (69.0, 0.03), (66.0, 0.015))
    ]
    responders = [Usage(13.0, 9.0, 8.0, 0.002, 12.0)] * 3
    found = {limit.what: limit.kept for limit in speaker_rest.limits(10, speakers, responders)}
    assert list(found.values()) == [False, True, True]


def test_the_relays_share_is_its_process_and_what_the_speaker_gains() -> None:
    def five(pss_mb: float, core: float) -> tuple[Usage, ...]:
        return (Usage(50.0, pss_mb, 8.0, core, 1.0),) * 5

    responders = five(7, 0.001)
    on = speaker_rest.Processes(five(48, 0.0105), responders, responders, five(7, 0.001))
    row = speaker_rest.Row(10, five(40, 0.01), responders, (), ndp=responders, with_relay=on)
    memory, core = speaker_rest.relay_limits(row)
    assert (memory.found, memory.kept) == (15, False)
    assert (core.found, core.kept) == (pytest.approx(0.125), True)


def nodes(*, mb=50.0, core=0.01):
    return speaker_rest.Processes((Usage(60.0, 50.0, mb, core, 1.0),) * 5, (), ())


@pytest.mark.parametrize("speed", [0.5, 1, 2])
@pytest.mark.parametrize(("added", "status"), [(0.0022, 0), (0.0044, 1)])
def test_the_relay_may_not_double_its_cpu_time_on_any_machine(speed, added, status) -> None:
    off = nodes(core=0.0125 / speed)
    on = nodes(core=(0.0125 + added) / speed)
    assert (
        report_limits(speaker_rest.relay_limits(speaker_rest.Row(10, off.speakers, (), (), with_relay=on)))
        == status
    )


@pytest.mark.parametrize(
    ("today", "failed"),
    [({"mb": 52.0, "core": 0.011}, []), ({"mb": 53.0}, ["memory"]), ({"core": 0.0125}, ["CPU time"])],
)
def test_growth_since_the_last_release_fails_below_the_absolute_limits(today, failed) -> None:
    row = speaker_rest.Row(10, (), (), (), with_relay=nodes(**today), release=nodes())
    assert [one.what.partition(",")[0] for one in speaker_rest.release_limits(row) if one.failed] == failed


def test_one_family_does_not_get_the_memory_of_two() -> None:
    five = [Usage(90.0, 9.0, 8.0, 0.001, 12.0)] * 5
    found = (speaker_rest.limits(2000, five, five, family=each)[0] for each in (Family.IPV4, Family.DUAL))
    assert [limit.kept for limit in found] == [False, True]


@pytest.mark.parametrize(
    ("found", "unit", "status"), [(115, "ms", 0), (125, "ms", 1), (float("nan"), "ms", 1), (101, "MB", 1)]
)
def test_only_times_and_cpu_use_may_exceed_their_limit_by_a_fifth(found, unit, status) -> None:
    limit = Limit("figure", found, 100, unit)
    assert (limit.kept, report_limits([limit])) == (False, status)


def test_a_time_without_a_margin_fails_just_above_its_limit() -> None:
    assert [report_limits([Limit("figure", found, 100, "ms", margin=False)]) for found in (100, 101)] == [
        0,
        1,
    ]


def test_a_reading_of_this_process_moves_with_it() -> None:
    before = Reading.of(os.getpid())
    deadline = time.monotonic() + 10
    # The kernel brings the count of a running process up to date at its ticks.
    while (after := Reading.of(os.getpid())).cpu_s == before.cpu_s:
        assert time.monotonic() < deadline
    assert usage(os.getpid(), before, after).rss_mb > 1
    assert peak_mb(os.getpid()) > 1


def test_the_second_responder_counts() -> None:
    speakers, arps, ndps = ([Usage(rss, 9.0, 8.0, 0.008, 12.0)] * 5 for rss in (74.0, 13.0, 17.0))
    found = speaker_rest.limits(2000, speakers, arps, ndps, Family.DUAL)
    assert [limit.kept for limit in found] == [True, True, False, False]
    row = speaker_rest.Row(2000, tuple(speakers), tuple(arps), found, Family.DUAL, tuple(ndps))
    assert row.name == "2000 of each family"
    assert row.without_relay.by_node("core") == [pytest.approx(0.024)] * 5
