"""The list-and-watch machine, driven through what API servers do, well and badly."""

import random

import pytest

from cluster.api.backoff import MAX_RETRY_AFTER_S, Backoff
from cluster.api.outages import HELD_S, OUTAGE_S
from cluster.api.watch import (
    MAX_LINE_BYTES,
    PAGE_TRIES,
    READ_GRACE_S,
    STALLED_AFTER_S,
    WATCH_TIMEOUT_S,
    CloseWatch,
    Deleted,
    ListWatch,
    ObjectSkipped,
    OpenWatch,
    Output,
    Recovered,
    RequestPage,
    Synced,
    Trouble,
    Upserted,
)
from cluster.api.wire import MAX_PAGES, Page, Skipped
from cluster.errors import ApiError, UnreachableError
from cluster.objects import Service
from tests.unit.cluster.support import bookmark, event, page, service, status

DOWN = UnreachableError("GET /api/v1/services: ConnectError: refused")
THROTTLED = ApiError(429, "TooManyRequests", "slow down")


def shown(outputs: list[Output[Service]]) -> list[str]:
    """Outputs as short text, requests and news alike."""
    texts = []
    for output in outputs:
        match output:
            case Upserted(obj=obj, old=old):
                before = f" was {old.metadata.resource_version}" if old else ""
                texts.append(f"+{obj.metadata.name}@{obj.metadata.resource_version}{before}")
            case Deleted(obj=obj):
                texts.append(f"-{obj.metadata.name}@{obj.metadata.resource_version}")
            case RequestPage(limit=1):
                texts.append("version")
            case RequestPage(continue_token=token):
                texts.append(f"page {token}".rstrip())
            case OpenWatch(resource_version=version):
                texts.append(f"watch {version}")
            case CloseWatch():
                texts.append("close")
            case Synced():
                texts.append("synced")
            case Recovered():
                texts.append("recovered")
            case Trouble():
                texts.append("trouble")
            case ObjectSkipped(error=error):
                texts.append(f"skipped {error}")
    return texts


class Machine:
    """A ListWatch with a clock of its own and a back-off that is easy to read."""

    def __init__(self, seed: int = 1, backoff: Backoff | None = None) -> None:
        self.now = 1_000_000.0
        self.core = ListWatch(Service, rng=random.Random(seed), backoff=backoff)

    def error(self) -> str | None:
        return self.core.last_error

    def take(self) -> list[str]:
        return shown(self.core.take_outputs())

    def feed_page(self, page: Page[Service]) -> list[str]:
        self.core.receive_page(page, self.now)
        return self.take()

    def feed_data(self, data: bytes) -> list[str]:
        self.core.receive_data(data, self.now)
        return self.take()

    def fail(self, error: UnreachableError | ApiError = DOWN, **how: float) -> list[str]:
        expired = isinstance(error, ApiError) and error.expired
        self.core.request_failed(
            error, self.now, expired=expired, retry_after_s=how.get("retry_after_s", 0.0)
        )
        return self.take()

    def open(self) -> list[str]:
        self.core.watch_opened(self.now)
        return self.take()

    def end(self) -> list[str]:
        self.core.watch_ended(self.now)
        return self.take()

    def wait(self) -> float:
        """Jump to the deadline; how long that was."""
        deadline = self.core.next_deadline()
        assert deadline is not None
        waited = deadline - self.now
        self.now = deadline
        self.core.handle_timer(self.now)
        return waited

    def wait_for_request(self) -> list[str]:
        while not (out := self.take()):
            self.wait()
        return out

    def feed_page_and_wait(self, page: Page[Service]) -> list[str]:
        """The next outputs, whether they come at once or after a pause."""
        self.core.receive_page(page, self.now)
        return self.wait_for_request()

    def reconnect(self) -> list[str]:
        """Wait, and answer the comparison of versions as a server that was not restored."""
        self.wait()
        assert self.take() == ["version"]
        return self.feed_page(page(10**6))

    def start_watching(self, *objects: dict[str, object], version: int = 10) -> None:
        """Get to an open watch."""
        self.core.start()
        assert self.take() == ["page"]
        self.feed_page(page(version, *objects))
        assert self.open() == []


def test_first_list_then_watch() -> None:
    m = Machine()
    m.core.start()
    assert m.take() == ["page"]
    assert m.core.next_deadline() is None
    assert m.feed_page(page(10, service("a", 1), service("b", 2), more="t1")) == ["page t1"]
    assert not m.core.store, "half a list is no knowledge"
    assert m.feed_page(page(11, service("c", 3))) == ["+a@1", "+b@2", "+c@3", "synced", "watch 11"]
    assert set(m.core.store) == {"d/a", "d/b", "d/c"}
    m.core.start()
    assert m.take() == []


def test_watch_asks_for_bookmarks_and_a_random_timeout() -> None:
    timeouts = set()
    for seed in range(50):
        m = Machine(seed)
        m.core.start()
        m.core.take_outputs()
        m.core.receive_page(page(10), m.now)
        request = m.core.take_outputs()[-1]
        assert isinstance(request, OpenWatch)
        assert WATCH_TIMEOUT_S[0] <= request.timeout_s <= WATCH_TIMEOUT_S[1]
        assert request.params() == {
            "resourceVersion": "10",
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(request.timeout_s),
        }
        timeouts.add(request.timeout_s)
    assert len(timeouts) > 20


def test_events_are_differences() -> None:
    m = Machine()
    m.start_watching(service("a", 1))
    assert m.feed_data(event("ADDED", service("b", 11))) == ["+b@11"]
    assert m.feed_data(event("MODIFIED", service("a", 12)) + event("DELETED", service("b", 13))) == [
        "+a@12 was 1",
        "-b@11",
    ]
    assert m.feed_data(event("DELETED", service("b", 14))) == [], "unknown already"
    assert m.feed_data(event("ADDED", service("a", 12))) == [], "known in this version"
    assert {key: obj.metadata.resource_version for key, obj in m.core.store.items()} == {"d/a": "12"}


def test_recreated_object_is_another_object() -> None:
    m = Machine()
    m.start_watching(service("a", 1, uid="first"))
    assert m.feed_data(event("MODIFIED", service("a", 11, uid="second"))) == ["-a@1", "+a@11"]


@pytest.mark.parametrize("size", [1, 2, 3, 7, 64, 1000])
def test_any_split_of_the_bytes(size: int) -> None:
    stream = event("ADDED", service("ä", 11)) + b"\n\r\n" + bookmark(12) + event("MODIFIED", service("ä", 13))
    m = Machine()
    m.start_watching()
    news = [
        text for start in range(0, len(stream), size) for text in m.feed_data(stream[start : start + size])
    ]
    assert news == ["+ä@11", "+ä@13 was 11"]


def test_closing_server_resumes_at_the_last_version_without_repeats() -> None:
    m = Machine()
    m.start_watching(service("a", 1))
    m.feed_data(event("MODIFIED", service("a", 11)))
    m.now += 300
    assert m.end() == ["watch 11"], "a watch that ran its time is followed at once"
    assert m.open() == []
    assert m.feed_data(event("MODIFIED", service("a", 11))) == []


def test_bookmark_moves_the_version() -> None:
    m = Machine()
    m.start_watching()
    assert m.feed_data(bookmark(99)) == []
    m.now += 300
    assert m.end() == ["watch 99"]


def test_gone_as_event_lists_again_and_tells_differences_only() -> None:
    m = Machine()
    m.start_watching(service("a", 1), service("b", 2), service("c", 3))
    assert m.feed_data(status(410, "Expired")) == ["close"]
    m.wait()
    assert m.take() == ["page"]
    assert m.feed_page(page(50, service("d", 41), service("b", 42), service("a", 1))) == [
        "-c@3",
        "+d@41",
        "+b@42 was 2",
        "watch 50",
    ]


def test_gone_as_http_status_lists_again() -> None:
    m = Machine()
    m.core.start()
    m.take()
    m.feed_page(page(10, service("a", 1)))
    assert m.fail(ApiError(410, "Expired", "too old")) == []
    m.wait()
    assert m.take() == ["page"]
    assert m.feed_page(page(20, service("a", 1))) == ["watch 20"]


def test_lists_after_watches_that_all_end_at_once_do_not_come_at_once() -> None:
    waits = []
    for seed in range(100):
        m = Machine(seed)
        m.start_watching()
        m.feed_data(status(410, "Expired"))
        waits.append(m.wait())
    assert max(waits) <= 5.0
    assert len({int(wait) for wait in waits}) == 5


def test_server_that_keeps_saying_gone_is_not_stormed() -> None:
    m = Machine(backoff=Backoff(random.Random(3), first_s=1.0, cap_s=30.0))
    m.start_watching()
    started = m.now
    lists = 0
    for _ in range(30):
        out = m.feed_data(status(410, "Expired"))
        if "page" not in out:
            m.wait()
            out = m.take()
        assert out[-1] == "page"
        lists += 1
        assert m.feed_page(page(10))[-1] == "watch 10"
        m.open()
    assert lists == 30
    assert m.now - started > 100, "30 s apart in the long run, halved by the jitter"


def test_gone_in_the_middle_of_a_list_starts_it_over() -> None:
    m = Machine()
    m.core.start()
    m.take()
    m.feed_page(page(10, service("a", 1), more="t"))
    assert m.fail(ApiError(410, "Expired", "continue token too old")) == ["page"]
    assert m.feed_page(page(12, service("b", 2))) == ["+b@2", "synced", "watch 12"]


@pytest.mark.parametrize(
    "error", [DOWN, ApiError(429, "TooManyRequests", "slow down"), ApiError(500, "InternalError", "etcd")]
)
def test_a_list_goes_on_with_the_page_that_failed(error: UnreachableError | ApiError) -> None:
    m = Machine()
    m.core.start()
    m.take()
    m.feed_page(page(10, service("a", 1), more="t1"))
    m.feed_page(page(10, service("b", 2), more="t2"))
    for _ in range(PAGE_TRIES - 1):
        assert m.fail(error) == ["trouble"]
        m.wait()
        assert m.take() == ["page t2"]
    after_outage = [] if error.status == 429 else ["page"]
    assert m.feed_page(page(10, service("c", 3))) == [
        "+a@1",
        "+b@2",
        "+c@3",
        "synced",
        *(after_outage or ["watch 10"]),
    ]
    if after_outage:
        assert m.feed_page(page(10, service("a", 1), service("b", 2), service("c", 3))) == ["watch 10"]
    m.fail(ApiError(410, "Expired", "too old"))
    m.wait()
    assert m.take() == ["page"], "the first one"


@pytest.mark.parametrize(
    ("error", "tries"),
    [
        (ApiError(400, "BadRequest", "continue key is not valid"), 1),
        (ApiError(500, "InternalError", "required revision is a future revision"), PAGE_TRIES),
    ],
)
def test_a_page_that_is_refused_or_never_comes_starts_the_list_over(error: ApiError, tries: int) -> None:
    m = Machine()
    m.core.start()
    m.take()
    m.feed_page(page(10, service("a", 1), more="t1"))
    for left in reversed(range(tries)):
        assert m.fail(error) == ["trouble"]
        m.wait()
        assert m.take() == (["page t1"] if left else ["page"])
    assert m.feed_page(page(12, service("b", 2))) == ["+b@2", "synced", "watch 12"]


def test_failing_server_is_asked_ever_less_often() -> None:
    m = Machine(backoff=Backoff(random.Random(5), first_s=0.5, cap_s=30.0))
    m.core.start()
    assert m.take() == ["page"]
    waits = []
    for _ in range(400):
        assert m.fail() == ["trouble"]
        assert m.core.last_error == str(DOWN)
        waits.append(m.wait())
        assert m.take() == ["page"]
    assert max(waits) <= 30.0
    assert waits[0] <= 0.5
    assert sum(waits[10:]) / len(waits[10:]) == pytest.approx(15, rel=0.15), "full jitter under a cap of 30 s"


def test_a_long_list_on_a_busy_server_does_not_wait_ever_longer_for_its_pages() -> None:
    m = Machine(backoff=Backoff(random.Random(5), first_s=0.5, cap_s=30.0))
    m.core.start()
    m.take()
    waits = []
    for number in range(40):
        m.feed_page(page(10, service(f"s{number}", 1), more=f"t{number}"))
        m.fail(ApiError(429, "TooManyRequests", "slow down"))
        waits.append(m.wait())
        assert m.take() == [f"page t{number}"]
    assert max(waits) <= 0.5


def test_recovery_is_said_once_and_resets_the_backoff() -> None:
    m = Machine(backoff=Backoff(random.Random(5), first_s=0.5, cap_s=30.0))
    m.start_watching(service("a", 1))
    for _ in range(10):
        m.fail()
        m.wait_for_request()
    assert m.feed_page(page(10, service("a", 1))) == ["watch 10"]
    assert m.error() == str(DOWN)
    assert m.open() == ["recovered"]
    assert m.error() is None
    m.feed_data(event("MODIFIED", service("a", 11)))
    assert m.fail() == ["trouble"]
    assert m.wait() <= 0.5


def test_list_alone_does_not_reset_the_backoff() -> None:
    m = Machine(backoff=Backoff(random.Random(5), first_s=0.5, cap_s=30.0))
    m.core.start()
    m.take()
    started = m.now
    for _ in range(40):
        m.feed_page(page(10))
        m.fail(ApiError(500, "InternalError", "etcd"))
        m.wait()
        m.take()
    assert m.now - started > 40 * 5


def test_closing_at_once_without_events_is_not_stormed() -> None:
    m = Machine(backoff=Backoff(random.Random(7), first_s=0.5, cap_s=30.0))
    m.start_watching()
    started = m.now
    for _ in range(40):
        assert m.end() == []
        m.wait_for_request()
        assert m.feed_page(page(10)) == ["watch 10"]
        m.open()
    assert m.now - started > 40 * 5


def test_repeated_events_are_no_progress() -> None:
    m = Machine(backoff=Backoff(random.Random(7), first_s=0.5, cap_s=30.0))
    m.start_watching(service("a", 9))
    m.feed_data(event("ADDED", service("a", 10)))
    started = m.now
    for _ in range(40):
        assert m.feed_data(event("ADDED", service("a", 10))) == []
        m.end()
        m.wait_for_request()
        assert m.feed_page(page(10, service("a", 10))) == ["watch 10"]
        m.open()
    assert m.now - started > 40 * 5


def test_retry_after_is_respected_within_reason_but_not_in_step() -> None:
    waits = set()
    for seed in range(20):
        m = Machine(seed)
        m.core.start()
        m.take()
        m.fail(ApiError(429, "TooManyRequests", "slow down"), retry_after_s=7.0)
        waits.add(m.wait())
        m.take()
        m.fail(ApiError(429, "TooManyRequests", "slow down"), retry_after_s=99_999.0)
        waited = m.wait()
        assert MAX_RETRY_AFTER_S <= waited <= MAX_RETRY_AFTER_S + 1.0
    assert min(waits) >= 7.0
    assert len(waits) == 20


def test_other_error_event_resumes_later() -> None:
    m = Machine()
    m.start_watching()
    assert m.feed_data(status(500, "InternalError")) == ["close", "trouble"]
    assert "500 InternalError: m" in (m.core.last_error or "")
    assert m.reconnect() == ["watch 10"]


@pytest.mark.parametrize("refused", [True, False])
def test_a_version_that_the_server_does_not_know_leads_to_a_list(refused: bool) -> None:
    """After a restore from a backup versions begin anew below ours: the watch is accepted, and silent."""
    m = Machine()
    m.core.start()
    m.take()
    assert m.feed_page(page(5000, service("a", 1))) == ["+a@1", "synced", "watch 5000"]
    if refused:
        for request in ("watch 5000", "page"):
            m.fail(ApiError(400, "BadRequest", "resourceVersion"))
            m.wait()
            assert m.take() == [request]
    else:
        m.open()
        m.now += WATCH_TIMEOUT_S[1]
        assert m.end() == ["version"]
        assert m.feed_page(page(3000, more="t")) == []
        m.wait()
        assert m.take() == ["page"]
    assert m.feed_page(page(3000)) == ["-a@1", "watch 3000"]


def test_a_connection_that_was_cut_after_some_time_is_no_trouble_where_another_opens() -> None:
    m = Machine()
    m.start_watching()
    for opens in (True, False):
        m.now += 35.0
        assert m.fail() == []
        assert m.reconnect() == ["watch 10"]
        if opens:
            assert m.open() == []
        else:
            assert m.fail() == ["trouble"]


def test_a_quiet_kind_is_not_listed_anew() -> None:
    """Where etcd reports no progress there are no bookmarks, so the watch of a kind that nobody writes is silent."""
    m = Machine()
    m.start_watching(service("a", 1), service("b", 2))
    for version in (10, 11, 5000):
        m.now += WATCH_TIMEOUT_S[1]
        assert m.end() == ["version"], "of one object, not of all"
        assert m.feed_page(page(version, service("a", 1), more="t")) == ["watch 10"]
        assert m.open() == []
    m.feed_data(event("MODIFIED", service("a", 5001)))
    m.now += WATCH_TIMEOUT_S[1]
    assert m.end() == ["watch 5001"]


@pytest.mark.parametrize("version", ["9", "", "x11"])
def test_versions_that_do_not_compare_lead_to_a_list(version: str) -> None:
    m = Machine()
    m.start_watching(service("a", 1))
    m.now += WATCH_TIMEOUT_S[1]
    assert m.end() == ["version"]
    assert m.fail() == ["trouble"]
    m.wait()
    assert m.take() == ["version"], "asked again after a failure"
    assert m.feed_page(Page([], version)) == []
    m.wait()
    assert m.take() == ["page"]


@pytest.mark.parametrize("orderly", [True, False])
@pytest.mark.parametrize(
    ("version", "takes_s", "then"),
    [(10, 0, "page"), (11, 0, "watch 11"), (12, OUTAGE_S, "watch 11"), (12, HELD_S, "page")],
)
def test_a_watch_that_ends_early_is_followed_by_a_comparison(orderly, version, takes_s, then):
    m = Machine()
    m.start_watching()
    m.feed_data(bookmark(11))
    m.now += 35.0
    if orderly:
        assert m.end() == []
    else:
        assert m.fail() == []
    m.wait()
    assert m.take() == ["version"]
    assert m.core.restore_suspected
    m.now += takes_s
    assert m.feed_page_and_wait(page(version)) == [then]
    assert m.core.restore_suspected == (then == "page")


def test_a_shell_that_reconnects_at_once_resumes_and_one_that_was_away_lists():
    m = Machine()
    m.start_watching()
    m.core.suspend(m.now)
    m.core.resume(m.now + OUTAGE_S / 2)
    assert m.take() == ["watch 10"]
    m.open()
    m.core.suspend(m.now)
    m.core.resume(m.now + OUTAGE_S)
    m.wait()
    assert m.take() == ["page"]


def test_a_server_that_throttles_is_not_listed_anew():
    m = Machine()
    m.start_watching()
    for _ in range(10):
        m.fail(ApiError(429, "TooManyRequests", "slow down"), retry_after_s=5.0)
        m.wait()
        assert m.take() == ["version"]


@pytest.mark.parametrize("refusal", [THROTTLED, ApiError(403, "Forbidden", "the roles are not read yet")])
@pytest.mark.parametrize(("held_s", "then"), [(0, "watch 10"), (HELD_S, "page")])
def test_a_refusal_does_not_erase_the_outage_before_it(refusal, held_s, then):
    m = Machine()
    m.start_watching()
    m.fail()
    assert m.wait_for_request() == ["version"]
    m.now += held_s
    m.fail(refusal)
    assert m.wait_for_request() == ["version"]
    assert m.feed_page_and_wait(page(1100)) == [then]


def test_a_proxy_that_answers_429_during_a_whole_restore_does_not_hide_it():
    m = Machine()
    m.start_watching(service("lost", 1))
    m.fail()
    began = m.now
    requests = m.wait_for_request()
    while requests == ["version"] and m.now < began + HELD_S:
        m.fail(THROTTLED, retry_after_s=1.0)
        requests = m.wait_for_request()
    assert m.feed_page_and_wait(page(1100)) == ["page"]
    assert m.feed_page(page(1100)) == ["-lost@1", "watch 1100"]


@pytest.mark.parametrize(
    ("held_s", "version", "then"), [(0, 10, "watch 10"), (0, 9, "page"), (HELD_S, None, "page")]
)
def test_a_throttled_watch_does_not_resume_unchecked(held_s, version, then):
    m = Machine()
    m.core.start()
    m.feed_page(page(10))
    m.fail()
    assert m.wait_for_request() == ["watch 10"]
    m.now += held_s
    m.fail(THROTTLED, retry_after_s=30.0)
    if version is not None:
        assert m.wait_for_request() == ["version"]
        assert m.feed_page_and_wait(page(version)) == [then]
    else:
        assert m.wait_for_request() == [then]


@pytest.mark.parametrize("throttled", [True, False])
def test_a_list_whose_page_was_held_during_an_outage_is_followed_by_another(throttled):
    m = Machine()
    m.core.start()
    m.feed_page(page(10, more="t"))
    m.fail()
    assert m.wait_for_request() == ["page t"]
    m.now += HELD_S
    if throttled:
        m.fail(THROTTLED)
        assert m.wait_for_request() == ["page t"]
    assert m.feed_page(page(10)) == ["synced", "page"]


@pytest.mark.parametrize("retry_after_s", [0.0, 40.0])
def test_the_recovery_of_another_watch_shortens_a_pause_but_not_retry_after(retry_after_s):
    for seed in range(20):
        m = Machine(seed, Backoff(random.Random(seed), cap_s=1000))
        m.core.start()
        for _ in range(12):
            m.fail()
            m.wait()
        m.fail(retry_after_s=retry_after_s)
        m.core.server_returned(m.now)
        waited = m.wait()
        assert retry_after_s <= waited <= retry_after_s + 5


def test_half_open_connection_is_given_up() -> None:
    m = Machine()
    m.start_watching()
    m.feed_data(event("ADDED", service("a", 12)))
    waited = m.wait()
    assert WATCH_TIMEOUT_S[0] + READ_GRACE_S <= waited <= WATCH_TIMEOUT_S[1] + READ_GRACE_S
    assert m.take() == ["close", "trouble"]
    assert m.wait_for_request() == ["page"], "the server may have been restored meanwhile"


def test_a_watch_without_the_bookmarks_that_came_before_is_given_up_sooner() -> None:
    m = Machine()
    m.start_watching()
    for version in (12, 13):
        m.now += 60
        m.feed_data(bookmark(version))
    assert m.wait() == STALLED_AFTER_S
    assert m.take() == ["close", "trouble"]
    assert m.wait_for_request() == ["page"]
    assert m.feed_page(page(13)) == ["watch 13"]
    m.open()
    opened = m.now
    deadline = m.core.next_deadline()
    assert deadline is not None
    assert deadline > opened + WATCH_TIMEOUT_S[0], "another server may send none"
    m.now += WATCH_TIMEOUT_S[1]
    m.feed_data(bookmark(14))
    deadline = m.core.next_deadline()
    assert deadline is not None
    assert deadline <= opened + WATCH_TIMEOUT_S[1] + READ_GRACE_S, "no later than the server ends it"


def test_early_timer_does_nothing() -> None:
    m = Machine()
    m.core.handle_timer(m.now)
    m.start_watching()
    m.core.handle_timer(m.now + 200)
    assert m.take() == []
    m.fail()
    deadline = m.core.next_deadline()
    assert deadline is not None
    m.core.handle_timer(deadline - 1e-6)
    assert m.take() == []


GARBAGE = {
    "text": b"<html>502 Bad Gateway</html>\n",
    "cut": b'{"type":"ADDED","object":{"metadata":\n',
    "list": b"[1]\n",
    "no type": b"{}\n",
    "no object": b'{"type":"ADDED"}\n',
    "no version": b'{"type":"ADDED","object":{"metadata":{"name":"a"}}}\n',
    "bytes": b"\xff\xfe\n",
    "deep": b"[" * 100_000 + b"\n",
    "deep object": b'{"type":"ADDED","object":' + b"[" * 100_000 + b"]" * 100_000 + b"}\n",
    "error without status": b'{"type":"ERROR","object":3}\n',
}


@pytest.mark.parametrize("line", GARBAGE.values(), ids=GARBAGE.keys())
def test_garbage_resumes_once_and_lists_the_second_time(line: bytes) -> None:
    m = Machine()
    m.start_watching(service("a", 1))
    assert m.feed_data(line + event("MODIFIED", service("a", 11))) == ["close", "trouble"]
    assert m.reconnect() == ["watch 10"]
    m.open()
    assert m.feed_data(line) == ["close", "trouble"]
    m.wait()
    assert m.take() == ["page"]
    assert m.feed_page(page(12, service("a", 11))) == ["+a@11 was 1", "watch 12"]


def test_endless_line_is_bounded() -> None:
    m = Machine()
    m.start_watching()
    chunk = b"x" * 2**20
    for _ in range(MAX_LINE_BYTES // len(chunk)):
        assert m.feed_data(chunk) == []
    assert m.feed_data(chunk) == ["close", "trouble"]
    assert str(MAX_LINE_BYTES) in (m.core.last_error or "")


def test_bad_object_is_passed_over_and_the_rest_goes_on() -> None:
    m = Machine()
    m.start_watching(service("a", 1))
    bad = {
        "metadata": {"name": "a", "namespace": "d", "resourceVersion": "11", "uid": "a"},
        "spec": {"ports": 3},
    }
    skipped, added = m.feed_data(event("MODIFIED", bad) + event("ADDED", service("b", 12)))
    assert skipped.startswith("skipped d/a: Expected `array`, got `int` - at `$.spec.ports`")
    assert added == "+b@12"
    assert m.core.store["d/a"].metadata.resource_version == "1", "the last version understood stays"
    m.now += 300
    assert m.end() == ["watch 12"]


def test_bad_object_in_a_list_keeps_its_last_good_version() -> None:
    m = Machine()
    m.start_watching(service("a", 1), service("b", 2))
    m.feed_data(status(410, "Gone"))
    m.wait()
    m.take()
    out = m.feed_page(Page([], "20", "", (Skipped("d/a", "d/a: bad"), Skipped("d/new", "d/new: bad"))))
    assert out == ["skipped d/a: bad", "skipped d/new: bad", "-b@2", "watch 20"]
    assert set(m.core.store) == {"d/a"}


def test_unknown_event_type_is_passed_over() -> None:
    m = Machine()
    m.start_watching()
    assert m.feed_data(event("ODD", service("c", 13))) == ["skipped watch event of unknown type 'ODD'"]


def test_list_without_version_is_refused() -> None:
    m = Machine()
    m.core.start()
    m.take()
    assert m.feed_page(Page([], "")) == ["trouble"]


def test_endless_list_is_given_up() -> None:
    m = Machine()
    m.core.start()
    m.take()
    for _ in range(MAX_PAGES - 1):
        assert m.feed_page(page(10, service("a", 1), more="again")) == ["page again"]
    assert m.feed_page(page(10, service("a", 1), more="again")) == ["trouble"]
    m.wait()
    assert m.take() == ["page"]
    assert m.feed_page(page(10, service("a", 1)))[0] == "+a@1"


def test_inputs_in_the_wrong_state_do_nothing() -> None:
    m = Machine()
    for act in (m.open, m.end, m.fail, lambda: m.feed_data(bookmark(3)), lambda: m.feed_page(page(3))):
        assert act() == []
    assert m.core.next_deadline() is None
