"""Which Events are posted, and which are cut."""

import random

from cluster.api.aggregation import (
    BURST,
    KNOWN_FOR_S,
    MAX_KNOWN,
    MAX_MESSAGE,
    MAX_PENDING,
    RATE,
    Create,
    EventQueue,
    EventSource,
    ObjectReference,
    Patch,
    reference,
)
from cluster.api.pace import Rate
from cluster.objects import ObjectMeta

START = 5_000.0


def queue() -> EventQueue:
    return EventQueue(EventSource("metallb-speaker", "n1"), rng=random.Random(1), now=START)


def about(name: str, namespace: str = "d") -> ObjectReference:
    return reference("Service", ObjectMeta(name=name, namespace=namespace, uid=f"uid-{name}"))


def add(q: EventQueue, name: str = "web", message: str = "m", now: float = START, wall: str = "t0") -> None:
    q.add(about(name), "Normal", "nodeAssigned", message, wall=wall, now=now)


def test_first_occurrence_is_a_whole_event() -> None:
    q = queue()
    add(q)
    post = q.take(START)
    assert isinstance(post, Create)
    event = post.event
    assert event.metadata.name.startswith("web.")
    assert event.metadata.namespace == "d"
    assert (event.involved_object.kind, event.involved_object.name, event.involved_object.uid) == (
        "Service",
        "web",
        "uid-web",
    )
    assert (event.type, event.reason, event.message, event.count) == ("Normal", "nodeAssigned", "m", 1)
    assert (event.source.component, event.source.host) == ("metallb-speaker", "n1")
    assert (event.first_timestamp, event.last_timestamp) == ("t0", "t0")
    q.record_success(post, START)
    assert not q


def test_repeats_become_counts() -> None:
    q = queue()
    for wall in ("t0", "t1", "t2"):
        add(q, wall=wall)
    assert len(q) == 1
    first = q.take(START)
    assert isinstance(first, Create)
    assert (first.event.count, first.event.first_timestamp, first.event.last_timestamp) == (3, "t0", "t2")
    q.record_success(first, START)
    add(q, now=START + 1, wall="t3")
    again = q.take(START + 1)
    assert isinstance(again, Patch)
    assert again.name == first.event.metadata.name
    assert (again.namespace, again.repeat.count, again.repeat.last_timestamp) == ("d", 4, "t3")


def test_other_message_is_another_event() -> None:
    q = queue()
    add(q, message="one")
    add(q, message="two")
    assert len(q) == 2


def test_one_that_fails_lets_the_others_go_first() -> None:
    q = queue()
    for name in ("stuck", "web"):
        add(q, name)
    names = []
    for _ in range(3):
        post = q.take(START)
        assert isinstance(post, Create)
        names.append(post.event.involved_object.name)
        if names[-1] == "stuck":
            q.record_failure(post)
        else:
            q.record_success(post, START)
    assert names == ["stuck", "web", "stuck"]


def test_what_happens_during_a_post_is_not_lost() -> None:
    q = queue()
    add(q)
    post = q.take(START)
    assert post is not None
    add(q)
    add(q)
    q.record_success(post, START)
    again = q.take(START)
    assert isinstance(again, Patch)
    assert again.repeat.count == 3
    add(q)
    q.record_success(again, START)
    last = q.take(START)
    assert isinstance(last, Patch)
    assert last.repeat.count == 4
    q.record_success(last, START)
    assert not q


def test_event_that_the_server_forgot_is_created_anew() -> None:
    q = queue()
    add(q)
    first = q.take(START)
    assert first is not None
    q.record_success(first, START)
    add(q)
    patch = q.take(START)
    assert isinstance(patch, Patch)
    q.record_refusal(patch)
    create = q.take(START)
    assert isinstance(create, Create)
    q.record_success(create, START)
    add(q, now=START + KNOWN_FOR_S + 1)
    assert isinstance(q.take(START + KNOWN_FOR_S + 1), Create)
    assert q.dropped == 0


def test_refused_event_is_dropped_and_counted() -> None:
    q = queue()
    add(q)
    add(q)
    post = q.take(START)
    assert post is not None
    q.record_refusal(post)
    assert not q
    assert q.dropped == 2


def test_object_without_namespace_reports_in_default() -> None:
    q = queue()
    q.add(reference("Node", ObjectMeta(name="n1")), "Warning", "r", "m", wall="t", now=START)
    post = q.take(START)
    assert isinstance(post, Create)
    assert post.event.metadata.namespace == "default"
    assert post.event.involved_object.namespace == ""


def test_queue_is_bounded() -> None:
    q = queue()
    for number in range(MAX_PENDING + 50):
        add(q, name=f"s{number}")
    assert len(q) == MAX_PENDING
    assert q.dropped == 50


def test_one_object_cannot_flood() -> None:
    q = queue()
    for number in range(100):
        add(q, message=str(number))
    add(q, name="other")
    assert len(q) == 26
    assert q.dropped == 75
    add(q, message="later", now=START + 301)
    assert len(q) == 27


def test_no_reason_takes_anothers_place() -> None:
    q = queue()
    for number in range(MAX_PENDING + 50):
        kept = q.add(about(f"s{number}"), "Warning", "foreignAnswer", "m", wall="t", now=START)
        assert kept is (number < MAX_PENDING)
    for number in range(50):
        assert q.add(about("s0"), "Warning", "other", f"m{number}", wall="t", now=START) is (number < 25)
    assert q.add(about("s0"), "Normal", "nodeAssigned", "m", wall="t", now=START)
    posted: list[str] = []
    for _ in range(3):
        post = q.take(START)
        assert isinstance(post, Create)
        q.record_success(post, START)
        posted.append(post.event.reason)
    assert set(posted) == {"foreignAnswer", "other", "nodeAssigned"}, "in turn"


def test_posts_are_spread_over_time() -> None:
    q = queue()
    for number in range(MAX_PENDING):
        add(q, name=f"s{number}")
    now = START
    posted = 0
    while q:
        post = q.take(now)
        if post is None:
            assert 0 < q.ready_in(now) <= 1 / RATE + 1e-9
            now += q.ready_in(now) + 1e-9
        else:
            q.record_success(post, now)
            posted += 1
    assert posted == MAX_PENDING
    assert now - START > (MAX_PENDING - BURST) / RATE - 1


def test_one_event_for_each_of_3000_services_is_there_within_five_minutes() -> None:
    q = queue()
    for number in range(3000):
        add(q, name=f"s{number}")
    now = START
    while q:
        post = q.take(now)
        if post is None:
            now += q.ready_in(now) + 1e-9
        else:
            now += 0.02
            q.record_success(post, now)
    assert q.dropped == 0
    assert now - START < 300


def test_what_is_lost_is_counted_and_some_of_it_named() -> None:
    q = queue()
    assert q.take_lost() is None
    for number in range(MAX_PENDING + 12):
        add(q, name=f"s{number}")
    lost = q.take_lost()
    assert lost is not None
    assert lost.count == 12
    assert str(lost).startswith(f"d/s{MAX_PENDING}, d/s{MAX_PENDING + 1}, ")
    assert str(lost).endswith(", ...")
    assert q.take_lost() is None


def test_memory_of_events_is_bounded() -> None:
    q = queue()
    now = START
    for number in range(MAX_KNOWN + 200):
        now += 0.1
        add(q, name=f"s{number}", now=now)
        post = q.take(now)
        assert post is not None
        q.record_success(post, now)
    (share,) = q._shares.values()
    assert len(share.known) == MAX_KNOWN
    assert len(share.objects) == MAX_KNOWN


def test_long_texts_are_cut() -> None:
    q = queue()
    add(q, name="x" * 253, message="m" * 5000)
    post = q.take(START)
    assert isinstance(post, Create)
    assert len(post.event.message) == MAX_MESSAGE
    assert len(post.event.metadata.name) <= 253


def test_bucket_never_goes_back_in_time() -> None:
    rate = Rate(per_s=1.0, burst=2)
    assert [rate.taken(10.0, 10.0), rate.taken(11.0, 10.0)] == [11.0, 12.0]
    assert [rate.taken(12.0, now) for now in (9.0, 10.5, 12.0)] == [None, None, 13.0]
    assert [rate.wait_s(12.0, now) for now in (10.5, 11.0, 12.0)] == [0.5, 0.0, 0.0]


def test_what_is_kept_of_ever_new_objects_expires() -> None:
    q = queue()
    for minute in range(300):
        now = START + 60 * minute
        add(q, f"web-{minute}", now=now)
        q.record_success(q.take(now), now)
    (share,) = q._shares.values()
    assert (len(share.known), len(share.objects)) == (KNOWN_FOR_S // 60, 5)
