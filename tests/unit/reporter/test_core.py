"""Which writes the core hands out and repeats, and what it tells about them."""

from http import HTTPStatus

import pytest

from reporter import throttle
from reporter.core import (
    CATCH_UP_S,
    IDLE_S,
    QUIET_S,
    REPLAN_S,
    URGENT,
    Ended,
    Marked,
    ObstacleGone,
    Refused,
    Reported,
    Unmarked,
)
from reporter.delivery import RetryDecision
from reporter.detector import FAST_S
from reporter.objects import Meta, Pod, Service
from reporter.obstacles import FAILING_S, GRACE_S
from reporter.probes import Probe
from reporter.reports import PAUSE_S, NodeReport
from reporter.speakers import Ask
from reporter.status import Ending, Obstacle, ObstacleStatus, ReportStatus, Spared
from reporter.writes import unmark
from tests.unit.reporter.core_bench import MARKED, RESTORED, Bench


@pytest.fixture
def bench():
    """n3 has just been declared dead."""
    return cut_until_reported(Bench(), "n3")


def cut_until_reported(bench, *nodes):
    assert bench.start().cut(*nodes).run(1, lambda: bench.seen(Reported))
    return bench


def end(bench, write, status=HTTPStatus.OK, **options):
    bench.core.write_ended(write, status, bench.now, **options)


def drain(bench):
    """All writes that are due now. Each succeeds, but no watch shows that."""
    found = []
    while write := bench.run_and_take_write(0):
        end(bench, write)
        found.append((write.kind, *sorted(write.pods)))
    return found


def spend(bench, *namespaces):
    for name in namespaces:
        write = unmark(Pod(Meta("other", name)))
        for _ in range(throttle.BURST + 1):
            bench.core.write_repeated(write, bench.now)


def remove_speaker(bench):
    bench.core.set_speaker(None, Pod(Meta(uid="n3"), "n3"), bench.now)


def test_before_its_start_the_core_only_shows_the_apis_error():
    bench = Bench()
    bench.change("p3", **MARKED)
    bench.run(2 * GRACE_S)
    assert bench.outputs == []
    bench.allow_writes()
    bench.core.api_error = "refused"
    assert not bench.run(2 * GRACE_S, lambda: bench.core.take_publication(bench.now))
    assert bench.seen(object) == [ObstacleStatus(Obstacle.API, "refused")]
    bench.core.api_error = ""
    assert bench.start().seen(ObstacleGone) == [ObstacleGone(Obstacle.API)]


def test_an_idle_core_sleeps():
    bench = Bench().start()
    bench.run(bench.core.next_deadline() - bench.now)
    assert bench.core.next_deadline() == bench.now + IDLE_S


INPUTS = {
    "policy": (lambda bench: bench.core.set_policy("", bench.now), True),
    "second policy": (lambda bench: bench.core.set_publication_policy("", bench.now), True),
    "mark": (lambda bench: bench.change("p3", **MARKED), True),
    "watch": (lambda bench: bench.core.set_watching(URGENT[0], True, bench.now), False),
    "node": (lambda bench: bench.change("n2"), False),
    "speaker": (remove_speaker, False),
    "failure": (lambda bench: bench.core.ask_failed(Ask("n2", "n2", 0.0), "no", bench.now), False),
    "answer": (lambda bench: bench.core.receive_answer(Probe("n2", "n2", 1), bench.now), False),
}


@pytest.mark.parametrize(("give", "always"), INPUTS.values(), ids=INPUTS)
def test_most_inputs_wake_the_core_only_during_a_failure(bench, give, always):
    for each, wakes, interval_s in (bench, True, FAST_S), (Bench().start(), always, IDLE_S):
        each.run(2)
        assert each.core.next_deadline() <= each.now + interval_s
        give(each)
        assert (each.core.next_deadline() <= each.now) == wakes


@pytest.mark.parametrize("kind", URGENT)
def test_writes_wait_until_each_watch_has_caught_up(bench, kind):
    bench.core.set_watching(kind, False, bench.now)
    assert not bench.run_and_take_write()
    began = bench.now
    bench.core.set_watching(kind, True, began)
    write = bench.run_and_take_write()
    assert (write.pods, bench.now) == ({"p3"}, began + CATCH_UP_S)


CHANGES = {
    "nothing": (lambda _: None, "WANTED"),
    "new versions": (lambda bench: [bench.change(name) for name in ("p3", "s")], "REPLACED"),
    "no Pod": (lambda bench: bench.delete("p3"), "REPLACED"),
    "NotReady": (lambda bench: bench.change("n3", ready_since=None), "WITHDRAWN"),
    "no speaker": (remove_speaker, "WITHDRAWN"),
    "no policy": (lambda bench: bench.core.set_policy("gone", bench.now), "HELD"),
    "last endpoint": (lambda bench: [bench.delete(name) for name in ("p1", "p2")], "HELD"),
    "the namespace's limit": (lambda bench: spend(bench, "d"), "HELD"),
    "the overall limit": (lambda bench: spend(bench, *map(str, range(throttle.SHARES))), "HELD"),
}


@pytest.mark.parametrize(("change", "decision"), CHANGES.values(), ids=CHANGES)
@pytest.mark.parametrize("fields", [{}, MARKED], ids=["pod", "slice"])
def test_a_write_is_repeated_only_if_it_would_be_sent_now(bench, fields, change, decision):
    unsent = cut_until_reported(Bench(), "n3")
    for each in bench, unsent:
        each.add_slice("t", "p1", "p3")
        each.change("p3", **fields)
    write = bench.run_and_take_write()
    for each in bench, unsent:
        change(each)
    assert bench.core.decide_retry(write, bench.now).name == decision
    assert (unsent.core.take_write(unsent.now) == write) == (decision == "WANTED")


def test_each_death_and_return_withdraws_the_last_write_and_ends_all_backoff(bench):
    bench.change("p3", **MARKED)
    for nodes in [(), ("n3",)] * 2:
        write = bench.run_and_take_write(0)
        assert bench.core.decide_retry(write, bench.now) is RetryDecision.WANTED
        bench.cut(*nodes).run(3)
        assert bench.core.decide_retry(write, bench.now) is RetryDecision.WITHDRAWN
        for _ in range(10):
            end(bench, write, throttle.NO_ANSWER)


def test_a_return_is_told_after_the_answer_to_its_last_removal(bench):
    bench.change("p3", **MARKED)
    bench.add_pod("other", "n3", **MARKED)
    late = bench.run_and_take_write(0)
    bench.cut().run(1)
    writes = [late, bench.run_and_take_write(0), bench.run_and_take_write(0)]
    for name in "p3", "other":
        bench.change(name, **RESTORED)
    for write in writes:
        end(bench, write)
        bench.run(IDLE_S)
    assert bench.seen(Unmarked) == [Unmarked("n3", 2)]


def test_a_mark_from_before_the_death_returns_after_a_pause_if_a_reporter_removes_it():
    bench = Bench()
    bench.change("p3", **MARKED)
    cut_until_reported(bench, "n3").change("p3", **RESTORED, unmarked=True)
    assert not bench.run_and_take_write(PAUSE_S[0] - FAST_S)
    assert bench.run_and_take_write().kind == "pod"


def test_the_endpoints_of_a_marked_pod_do_not_wait_for_sticky_sessions(bench):
    bench.core.set_service(Service(Meta("s", "d"), publishes_unready=False, sticky=True), None, bench.now)
    assert drain(bench) == []
    bench.change("p3", **MARKED)
    assert drain(bench) == [("slice", "p3")]


def test_replicas_mark_in_different_orders():
    orders = set()
    for seed in range(3):
        bench = cut_until_reported(Bench(seed=seed), "n3")
        bench.add_slice("t", "p1", *(bench.add_pod(name, "n3") for name in "abcdefgh"))
        orders.add(tuple(drain(bench)))
    assert len(orders) == 3


def test_the_configmaps_limits_delay_no_mark_but_a_429_of_a_mark_pauses_everything(bench):
    bench.change("p3", **MARKED)
    core = bench.core
    publication = bench.run(1, lambda: core.take_publication(bench.now))
    core.write_throttled(publication, FAST_S, bench.now)
    for _ in range(2 * throttle.BURST):
        core.write_repeated(publication, bench.now)
    assert core.repeat_count == 2 * throttle.BURST
    write = bench.run_and_take_write(0)
    core.write_throttled(write, 2.0, bench.now)
    bench.run(1)
    assert {core.decide_retry(each, bench.now) for each in (write, publication)} == {RetryDecision.HELD}


@pytest.mark.parametrize("cost", ["pods", "endpoints"])
def test_a_namespace_is_charged_for_its_own_planning(bench, monkeypatch, cost):
    monkeypatch.setattr(throttle, "STEPS", 100)
    bench.core.view.steps += 1000
    bench.add_slice("t", "p3", service="d/s")
    bench.change("p3", **MARKED)
    write = bench.run_and_take_write(0)
    assert {bench.core.decide_retry(write, bench.now) for _ in range(2)} == {RetryDecision.WANTED}
    if cost == "pods":
        for number in range(100):
            bench.add_pod(f"job{number}", "n3")
        assert bench.core.decide_retry(write, bench.now) is RetryDecision.WANTED
    else:
        bench.change("t", states=bytes([1] * 1000))
        assert bench.run_and_take_write(0)
    assert bench.core.decide_retry(write, bench.now) is RetryDecision.HELD


@pytest.mark.parametrize(
    ("status", "result", "obstacle"),
    [
        (HTTPStatus.OK, "ok", None),
        (HTTPStatus.NOT_FOUND, "conflict", None),
        (HTTPStatus.TOO_MANY_REQUESTS, "throttled", Obstacle.WRITES_FAIL),
        (HTTPStatus.INTERNAL_SERVER_ERROR, "failed", Obstacle.WRITES_FAIL),
        (throttle.NO_ANSWER, "failed", Obstacle.WRITES_FAIL),
        (HTTPStatus.FORBIDDEN, "refused", Obstacle.WRITES_REFUSED),
    ],
)
def test_each_result_is_counted_and_a_repeated_error_is_shown_until_a_success(
    bench, status, result, obstacle
):
    write = bench.run_and_take_write()
    for seconds in FAILING_S, FAST_S:
        assert not bench.core.obstacles.shown
        end(bench, write, status, error="why")
        bench.run(seconds)
    assert bench.core.write_counts == {("pod", result): 2}
    bench.add_pod("listed", "n3", **MARKED)
    bench.run(FAST_S)
    shown = [code for code, each in bench.core.obstacles.shown.items() if "why" in each.message]
    assert shown == ([obstacle] if obstacle else [])
    end(bench, write)
    bench.run(FAST_S)
    assert not bench.core.obstacles.shown


@pytest.mark.parametrize("status", [HTTPStatus.CONFLICT, HTTPStatus.FORBIDDEN])
def test_a_failure_that_is_over_leaves_no_trace_in_the_next(bench, status):
    for _ in range(2):
        end(bench, bench.cut("n3").run_and_take_write(), status)
        bench.cut().run(1)
        assert not bench.seen(Refused)


@pytest.mark.parametrize("name", ["p3", "s"])
def test_a_namespace_without_work_is_planned_again_when_it_changes(name):
    bench = Bench()
    bench.add_slice("only", bench.add_pod("last", "n3"))
    before = bench.stored[name]
    cut_until_reported(bench, "n3").delete(name)
    assert not bench.core.take_write(bench.now)
    bench.change("n2")
    bench.run(0)
    steps = bench.core.view.steps
    assert bench.core.take_write(bench.now) is None
    assert bench.core.view.steps == steps
    bench.put(before)
    assert bench.run_and_take_write(0)


def test_a_namespace_without_work_is_planned_again_when_another_node_dies():
    bench = cut_until_reported(Bench(5), "n3")
    assert drain(bench) == [("pod", "p3")]
    bench.cut("n3", "n4").run(2 * FAST_S)
    assert bench.run_and_take_write(REPLAN_S / 2).node == "n4"


def test_two_nodes_with_two_namespaces_and_services_leave_and_return_together():
    bench = Bench(5)
    pods = [bench.add_pod(name, "n3", "e") for name in "ab"]
    for name in "tu":
        bench.add_slice(name, *pods, bench.add_pod("c", "n1", "e"))
    marks = [("pod", name) for name in ("a", "b", "p3", "p4")]
    cut_until_reported(bench, "n3", "n4")
    assert len(bench.seen(Reported)) == bench.core.report_count == 2
    assert sorted(drain(bench)) == marks
    for _, name in marks:
        bench.change(name, **MARKED)
    assert sorted(drain(bench)) == [("slice", "a", "b"), ("slice", "a", "b"), ("slice", "p3")]
    bench.cut().run(1)
    for name in "tu":
        bench.change(name, states=bytes([0, 0, 1]))
    assert sorted(drain(bench)) == [*marks[2:], ("slice", "a", "b"), ("slice", "a", "b")]
    for name in "tu":
        bench.change(name, states=bytes([1, 1, 1]))
    assert sorted(drain(bench)) == marks[:2]
    bench.run(FAST_S)
    assert not bench.seen(Unmarked)
    for _, name in marks:
        bench.change(name, **RESTORED)
    bench.run(1, lambda: bench.seen(Unmarked))
    assert bench.seen(Unmarked) == [Unmarked("n3", 3), Unmarked("n4", 1)]


def test_of_two_nodes_the_pod_is_marked_after_all_its_endpoints():
    bench = cut_until_reported(Bench(2), "n2")
    bench.add_slice("t", "p1", "p2", states=bytes([1, 0]))
    assert drain(bench) == [("slice", "p2")]
    bench.change("s", states=bytes([1, 0]))
    assert drain(bench) == [("pod", "p2")]


def test_a_report_counts_the_serving_pods_and_its_marks():
    bench = Bench()
    kinds = {
        "old": MARKED,
        "older": MARKED,
        "database": {"exempt": Spared.VOLUME},
        "unready": {"ready": False},
    }
    bench.start().cut("n3").add_pod("job", "n3")
    pods = [bench.add_pod(name, "n3", **fields) for name, fields in kinds.items()]
    bench.add_slice("t", "p1", *pods, states=bytes([1, 0, 0, 1, 1]))
    bench.run(1, lambda: bench.seen(Reported))
    (news,) = bench.seen(Reported)
    began = bench.now
    assert (news.pods, news.endpoints) == (3, 4)
    assert drain(bench) == [("pod", "p3")]
    bench.run(QUIET_S / 2)
    bench.change("p3", **MARKED)
    bench.run(QUIET_S - FAST_S)
    bench.change("p3")
    bench.run(3 * FAST_S)
    assert bench.seen(Marked) == [Marked("n3", 3, pytest.approx(QUIET_S / 2))]
    assert bench.core.reports() == (ReportStatus("n3", str(began), 3, str(began), {Spared.VOLUME: 1}),)


@pytest.mark.parametrize("marks", [0, 1])
def test_the_end_of_a_report_is_told_at_once_with_its_marks(bench, marks):
    bench.change("p3", **(MARKED if marks else {}))
    bench.delete("n3")
    bench.run(0)
    assert bench.seen(Marked | Ended) == [Marked("n3", 1, 0.0)] * marks + [Ended("n3", Ending.CONFIRMED)]
    at = str(bench.now)
    assert bench.core.reports() == (ReportStatus("n3", at, marks, at * marks, {}, Ending.CONFIRMED, at),)


@pytest.mark.parametrize(
    ("size", "changes", "overruled"),
    [
        (3, [("p2", MARKED), ("p2", RESTORED | {"unmarked": True})], True),
        (3, [("p2", MARKED), ("p2", RESTORED)], False),
        (3, [("p2", MARKED), ("p2", {"mark": None, "unmarked": True})], False),
        (3, [("p2", {"unmarked": True})], False),
        (3, [("job", MARKED)], False),
        (2, [("job", MARKED), ("p2", MARKED)], True),
        (2, [("job", MARKED | {"node": "n9"}), ("p2", MARKED)], False),
    ],
)
def test_only_the_other_replicas_dissent_stops_the_marks(size, changes, overruled):
    bench = cut_until_reported(Bench(size), "n2")
    bench.add_pod("job", "n1")
    bench.add_slice("t", "p1", bench.add_pod("next", "n2"))
    for name, fields in changes:
        bench.change(name, **fields)
    writes = drain(bench)
    assert any("next" in write for write in writes) != overruled
    bench.run(QUIET_S - FAST_S)
    bench.run(3 * FAST_S)
    assert bench.seen(Ended) == [Ended("n2", Ending.OVERRULED)] * overruled


def test_each_undone_mark_doubles_the_pause_of_its_pod():
    report = NodeReport("n1", 0.0, "", {})
    (first_s, longest_s) = PAUSE_S
    for times in range(10):
        now = 1000.0 * times
        report.mark_removed("a", now, by_reporter=False)
        pause_s = min(longest_s, first_s * 2**times)
        assert [report.may_mark("a", now + share * pause_s) for share in (0.99, 1)] == [False, True]
        assert report.may_mark("b", now)


def test_the_removal_of_an_inherited_mark_overrules_only_once_it_was_renewed():
    report = NodeReport("n1", 0.0, "", {}, inherited={"a"})
    for now in 1.0, 2.0:
        report.mark_removed("a", now, by_reporter=True)
        report.mark_seen("a", now)
    assert report.overruled_at == 2.0
