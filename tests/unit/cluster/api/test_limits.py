"""The exact edges of the limits on requests, Events, corrections and log lines."""

import random

import pytest

from cluster.api.aggregation import Create, EventQueue, EventSource, ObjectReference, Patch
from cluster.api.corrections import Corrections
from cluster.api.errorlog import ErrorLogFilter
from cluster.api.pace import Rate, RequestThrottle
from tests.unit.cluster.api.longest import Longest


@pytest.mark.parametrize(
    ("full_at", "then_full_at", "wait_s"),
    [(90, 100.25, 0), (100, 100.25, 0), (100.5, 100.75, 0), (100.625, None, 0.125), (100.75, None, 0.25)],
)
def test_a_bucket_of_three_tokens_that_gains_four_a_second(full_at, then_full_at, wait_s):
    rate = Rate(per_s=4, burst=3)
    assert (rate.taken(full_at, now=100), rate.wait_s(full_at, now=100)) == (then_full_at, wait_s)


@pytest.mark.parametrize(("answers", "apart_s"), [(0, 0.05), (3, 0.0256), (4, 0)])
def test_requests_are_no_longer_kept_apart_four_answers_after_a_429(answers, apart_s):
    throttle = RequestThrottle()
    throttle.slow_down(0, 0, 0)
    for _ in range(answers):
        throttle.speed_up()
    assert [throttle.reserve(10), throttle.reserve(10)] == pytest.approx([0, apart_s])


@pytest.fixture
def queue():
    return EventQueue(EventSource("speaker"), rng=random.Random(1), now=0)


def add(queue, name, message="m", *, kind="Normal", reason="why", now=0):
    return queue.add(ObjectReference("Service", name, "d"), kind, reason, message, wall="t", now=now)


def post(queue, name, now):
    """Add and post an Event. Returns whether that took a Create or a Patch."""
    add(queue, name, now=now)
    request = queue.take(now)
    queue.record_success(request, now)
    return type(request)


def use_up_burst(queue, name):
    for number in range(25):
        assert add(queue, name, str(number))


def test_an_object_gets_25_events_of_any_type_and_then_one_in_five_minutes(queue):
    use_up_burst(queue, "web")
    kept = [add(queue, "web", f"at {now}", kind="Warning", now=now) for now in (0, 299, 300, 301, 600)]
    assert kept == [False, False, True, False, True]


@pytest.mark.parametrize(("others", "forgotten"), [(1023, False), (1024, True)])
def test_the_limits_of_the_last_1024_objects_are_remembered(queue, others, forgotten):
    use_up_burst(queue, "web")
    for number in range(others):
        add(queue, str(number))
    assert add(queue, "web") == forgotten


def test_a_full_queue_takes_only_repeats():
    queue = EventQueue(EventSource("speaker"), rng=random.Random(1), now=0, most=2)
    assert [add(queue, name) for name in "abca"] == [True, True, False, True]


def test_50_events_are_posted_at_once_and_then_20_a_second(queue):
    assert queue.take(0) is None
    for number in range(50):
        post(queue, str(number), 0)
    add(queue, "late")
    assert queue.take(0.04) is None
    assert queue.ready_in(0.04) == pytest.approx(0.01)
    assert isinstance(queue.take(0.05), Create)


def test_a_reason_with_nothing_queued_loses_its_turn(queue):
    post(queue, "a", 0)
    add(queue, "b", reason="other")
    assert queue.take(0).event.reason == "other"


def test_the_event_that_was_not_repeated_for_the_longest_time_is_forgotten_first(queue):
    for number in range(1024):
        post(queue, str(number), number)
    assert [post(queue, name, 1024) for name in ("0", "new", "0", "1")] == [Patch, Create, Patch, Create]


def test_an_event_may_expire_while_it_is_patched(queue):
    post(queue, "web", 0)
    add(queue, "web", now=3599)
    request = queue.take(3599)
    assert isinstance(request, Patch)
    queue.record_success(request, 3600)
    assert post(queue, "web", 3600) is Create


def test_the_name_of_an_event_begins_with_200_characters_of_its_objects(queue):
    add(queue, "n" * 253)
    assert queue.take(0).event.metadata.name.partition(".")[0] == "n" * 200


@pytest.fixture
def corrections():
    """The objects a and b have been corrected three times, last at 2 s."""
    corrections = Corrections(Longest())
    assert [corrections.select(["a", "b"], now) for now in range(3)] == [["a", "b"]] * 3
    return corrections


@pytest.mark.parametrize(("now", "due"), [(121, []), (122, ["a"])])
def test_corrections_are_forgotten_after_two_minutes(corrections, now, due):
    assert corrections.select(["a"], now) == due


def test_the_other_objects_wait_until_a_trial_has_lasted_two_minutes(corrections):
    assert [corrections.select(["a", "b"], now) for now in (3, 22, 23)] == [[], [], ["a"]]
    assert [corrections.select(["b"], now) for now in (103, 142, 143)] == [[], [], ["b"]]


def test_a_conflict_ends_without_a_trial_if_nothing_is_wrong_any_more(corrections):
    corrections.select(["a", "b"], 3)
    assert corrections.undone == ["a", "b"]
    assert corrections.select([], 23) == []
    assert corrections.undone == []


def test_another_error_is_logged_after_a_minute():
    errors = ErrorLogFilter()
    assert errors.admit("nodes", "refused", 100)
    assert [errors.admit("nodes", "forbidden", now) for now in (159, 160)] == [False, True]
