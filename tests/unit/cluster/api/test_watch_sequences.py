"""The exact requests and pauses of a list-and-watch after each kind of failure, and what it caches meanwhile.

Every delay is its longest: the backoff is 0.5, 1, 2, 4, 8, 16 and then 20 s, and a second list waits 5 s.
"""

import msgspec
import pytest

from cluster.api.backoff import Backoff
from cluster.api.outages import Event, Outages
from cluster.api.watch import ListWatch, OpenWatch, RequestPage, Trouble
from cluster.api.wire import Page
from cluster.errors import ApiError, UnreachableError
from cluster.objects import Service
from tests.unit.cluster.api.longest import Longest
from tests.unit.cluster.support import bookmark, event, page, service, status

DOWN = UnreachableError("refused")
FORBIDDEN = ApiError(403, "Forbidden", "no")
GONE = status(410, "Expired")
BROKEN = status(500, "InternalError")


class Watcher:
    """A started ListWatch with its own clock, and a server that has Services of these names at version 10."""

    def __init__(self, names=(), **options):
        self.now = 1000.0
        self.listing = page(10, *(service(name, 1) for name in names))
        self.core = ListWatch(Service, rng=Longest(), **options)
        self.core.start()

    @property
    def pause_s(self):
        return self.core.next_deadline() - self.now

    @property
    def versions(self):
        return {obj.metadata.name: int(obj.metadata.resource_version) for obj in self.core.store.values()}

    def take_request(self):
        requests = [each for each in self.core.take_outputs() if isinstance(each, RequestPage | OpenWatch)]
        return requests[-1] if requests else None

    def send(self, *lines):
        self.core.receive_data(b"".join(lines), self.now)

    def fail(self, error=DOWN):
        self.core.take_outputs()
        self.core.request_failed(error, self.now)

    def end(self):
        self.core.watch_ended(self.now)

    def wait(self):
        self.now = self.core.next_deadline()
        self.core.handle_timer(self.now)

    def report_server_return(self):
        self.core.server_returned(self.now)

    def fail_and_wait(self, times, error=DOWN):
        for _ in range(times):
            self.fail(error)
            self.wait()

    def run_to_watch(self):
        """Answer every request until a watch is open. Returns the pauses and requests on the way."""
        steps = []
        while not isinstance(request := self.take_request(), OpenWatch):
            assert len(steps) < 10, steps
            if request is None:
                steps.append(f"wait {self.pause_s:g}")
                self.wait()
            else:
                steps.append("compare" if request.version_only else "list")
                self.core.receive_page(self.listing, self.now)
        self.core.watch_opened(self.now)
        return ", ".join([*steps, "watch"])


def watching(names=(), **options):
    watcher = Watcher(names, **options)
    assert watcher.run_to_watch() == "list, watch"
    return watcher


@pytest.mark.parametrize(
    ("code", "reason", "steps"),
    [
        (410, "Other", "wait 5, list, watch"),
        (0, "Expired", "wait 5, list, watch"),
        (0, "Gone", "wait 5, list, watch"),
        (500, "InternalError", "wait 0.5, compare, watch"),
    ],
)
def test_an_expired_version_is_known_by_its_code_or_its_reason(code, reason, steps):
    watcher = watching()
    watcher.send(status(code, reason))
    assert watcher.run_to_watch() == steps


@pytest.mark.parametrize(
    ("error", "between", "steps"),
    [
        (GONE, b"", "wait 0.5, list, watch"),
        (GONE, bookmark(11), "wait 5, list, watch"),
        (BROKEN, b"", "wait 1, list, watch"),
    ],
    ids=["410", "410 after progress", "500"],
)
def test_a_repeated_error_backs_off_and_lists(error, between, steps):
    watcher = watching()
    watcher.send(error)
    watcher.run_to_watch()
    watcher.send(between, error)
    assert watcher.run_to_watch() == steps


@pytest.mark.parametrize("ending", [Watcher.end, Watcher.fail])
@pytest.mark.parametrize(
    ("lasted_s", "pause_s", "after_next_error"),
    [(4.5, 1, "wait 2, list, watch"), (5, 0.5, "wait 1, compare, watch")],
)
def test_a_watch_of_five_seconds_erases_earlier_failures(ending, lasted_s, pause_s, after_next_error):
    watcher = watching()
    watcher.send(BROKEN)
    watcher.run_to_watch()
    watcher.now += lasted_s
    ending(watcher)
    assert watcher.run_to_watch() == f"wait {pause_s}, compare, watch"
    watcher.send(BROKEN)
    assert watcher.run_to_watch() == after_next_error


def test_a_refused_list_is_no_failure_of_the_version():
    watcher = watching()
    watcher.send(GONE)
    watcher.wait()
    watcher.fail(FORBIDDEN)
    watcher.run_to_watch()
    watcher.send(BROKEN)
    assert watcher.run_to_watch() == "wait 1, compare, watch"


@pytest.mark.parametrize(
    ("lasted_s", "sent", "steps"),
    [
        (294, bookmark(10), "wait 0.5, compare, watch"),
        (295, bookmark(10), "watch"),
        (295, b"", "compare, watch"),
    ],
    ids=["early", "on time", "on time and silent"],
)
def test_a_watch_may_end_five_seconds_before_its_timeout(lasted_s, sent, steps):
    watcher = watching()
    watcher.now += lasted_s
    watcher.send(sent)
    watcher.end()
    assert watcher.run_to_watch() == steps


def test_after_the_first_bookmark_every_event_allows_150_seconds_of_silence():
    watcher = watching()
    allowed_s = []
    for line in (event("ADDED", service("a", 11)), bookmark(12), event("ADDED", service("b", 13))):
        watcher.now += 10
        watcher.send(line)
        allowed_s.append(watcher.pause_s)
    assert allowed_s == [305, 150, 150]


@pytest.mark.parametrize("lasted_s", [1, 300])
def test_half_a_line_does_not_spoil_the_next_watch(lasted_s):
    watcher = watching()
    watcher.send(b'{"type":')
    watcher.now += lasted_s
    watcher.end()
    watcher.run_to_watch()
    watcher.send(event("ADDED", service("a", 11)))
    assert watcher.versions == {"a": 11}


def test_a_restore_is_suspected_from_a_broken_watch_until_the_comparison():
    watcher = watching()
    watcher.send(BROKEN)
    assert watcher.core.restore_suspected
    watcher.run_to_watch()
    assert not watcher.core.restore_suspected


@pytest.mark.parametrize(("held_s", "must_list"), [(4.5, False), (5, True)])
def test_an_answer_after_five_seconds_without_one_ends_an_outage(held_s, must_list):
    outages = Outages()
    for each in (Event.PAGE, Event.LIST_COMPLETE, Event.NO_ANSWER):
        outages.handle(each, 100)
    outages.handle(Event.ANSWER, 100 + held_s)
    assert outages.must_list == must_list


def test_our_version_must_be_a_number_to_precede_the_servers():
    watcher = watching()
    watcher.send(event("BOOKMARK", {"metadata": {"resourceVersion": "x"}}), BROKEN)
    assert watcher.run_to_watch() == "wait 0.5, compare, wait 5, list, watch"


def test_the_callers_backoff_is_used_and_no_timer_runs_during_a_request():
    watcher = Watcher(backoff=Backoff(Longest(), first_s=3))
    watcher.fail()
    assert watcher.pause_s == 3
    watcher.wait()
    assert watcher.core.next_deadline() is None


@pytest.mark.parametrize(("error", "pause_s"), [(DOWN, 5), (ApiError(503, "", "m"), 5), (FORBIDDEN, 20)])
def test_the_servers_return_does_not_shorten_the_pause_after_a_refusal(error, pause_s):
    watcher = Watcher()
    watcher.fail_and_wait(6, error)
    watcher.fail(error)
    watcher.report_server_return()
    assert watcher.pause_s == pause_s


def test_the_servers_return_shortens_one_pause_only():
    watcher = Watcher()
    watcher.fail_and_wait(6)
    watcher.fail()
    watcher.report_server_return()
    assert watcher.pause_s == 5
    watcher.wait()
    watcher.fail(FORBIDDEN)
    watcher.report_server_return()
    assert watcher.pause_s == 20


def test_the_servers_return_is_no_news_after_a_watch_has_opened():
    watcher = Watcher()
    watcher.fail_and_wait(6)
    watcher.run_to_watch()
    watcher.send(BROKEN)
    watcher.report_server_return()
    assert watcher.pause_s == 20


@pytest.mark.parametrize(("fitting", "asked"), [(0, 20), (3, 3), (21, 20)])
def test_large_objects_make_the_next_page_smaller_until_the_list_starts_over(fitting, asked):
    watcher = Watcher(limit=20)
    watcher.core.receive_page(Page([], "10", "more", next_limit=fitting), watcher.now)
    assert watcher.take_request() == RequestPage(asked, "more")
    watcher.fail_and_wait(1, FORBIDDEN)
    assert watcher.take_request() == RequestPage(20, "")


def test_only_the_later_pages_have_a_backoff_of_their_own():
    watcher = Watcher(limit=1)
    watcher.fail_and_wait(2)
    watcher.core.receive_page(page(10, more="more"), watcher.now)
    watcher.fail()
    assert watcher.run_to_watch() == "wait 0.5, list, watch"
    watcher.send(BROKEN)
    assert watcher.pause_s == 2


def test_the_objects_of_a_list_without_a_version_are_discarded():
    watcher = Watcher("a")
    watcher.core.take_outputs()
    watcher.core.receive_page(Page(page(10, service("stray", 1)).items), watcher.now)
    assert watcher.core.take_outputs() == [Trouble("list: the answer has no metadata.resourceVersion", 0.5)]
    watcher.run_to_watch()
    assert watcher.versions == {"a": 1}


@pytest.fixture
def large():
    """A watch of one object for each of 150 nodes. At 25 lists a second, a second list waits up to 6 s."""
    return watching(map(str, range(150)), per_node=True)


def test_every_list_of_a_large_cluster_waits_for_its_turn(large):
    for version in (11, 12):
        large.send(bookmark(version), GONE)
        assert large.run_to_watch() == "wait 6, list, watch"


def test_the_wait_for_a_turn_begins_when_the_server_answers(large):
    large.fail_and_wait(2)
    large.fail()
    assert large.run_to_watch() == "wait 2, compare, wait 6, list, watch"


def test_the_servers_return_does_not_shorten_the_wait_for_a_turn(large):
    large.fail_and_wait(3)
    large.core.receive_page(page(10), large.now)
    large.report_server_return()
    assert large.pause_s == 6


@pytest.mark.parametrize(
    ("pages", "steps"), [(0, "wait 0.5, compare, wait 6, list, watch"), (1, "wait 0.5, list, watch")]
)
def test_a_failure_costs_the_turn_only_before_the_first_page(large, pages, steps):
    large.send(GONE)
    large.wait()
    for _ in range(pages):
        large.core.receive_page(page(10, more="more"), large.now)
    large.fail()
    assert large.run_to_watch() == steps


def test_an_object_that_the_reader_no_longer_wants_is_deleted():
    def read(raw):
        found = msgspec.json.decode(raw, type=Service)
        return None if found.spec.type == "NodePort" else found

    watcher = watching("ab", read=read)
    watcher.send(event("MODIFIED", service("a", 11, type="NodePort")))
    assert watcher.versions == {"b": 1}


def end_part(watcher, part, **versions):
    """End a partial list that covers every object but "z"."""
    found = page(10, *(service(name, version) for name, version in versions.items()))
    watcher.core.end_part(part, lambda obj: obj.metadata.name != "z", found.items)


def test_no_partial_list_undoes_what_the_watch_has_delivered_meanwhile():
    watcher = watching("abcz")
    parts = [watcher.core.begin_part(), watcher.core.begin_part()]
    watcher.send(event("DELETED", service("a", 11)), event("MODIFIED", service("b", 12)))
    for part in parts:
        end_part(watcher, part, a=1, d=2)
        assert watcher.versions == {"b": 12, "d": 2, "z": 1}


def test_a_partial_list_ends_once():
    watcher = watching()
    part = watcher.core.begin_part()
    end_part(watcher, part, a=1)
    end_part(watcher, part, b=2)
    assert watcher.versions == {"a": 1}


def test_a_whole_list_overrules_a_partial_one_that_began_before():
    watcher = watching("a")
    part = watcher.core.begin_part()
    watcher.send(GONE)
    watcher.run_to_watch()
    end_part(watcher, part, b=2)
    assert watcher.versions == {"a": 1}


@pytest.mark.parametrize(("deleted_at", "left"), [(19, {"a": 20}), (20, {}), (100, {})])
def test_an_event_that_is_older_than_a_partial_list_is_ignored(deleted_at, left):
    watcher = watching()
    end_part(watcher, watcher.core.begin_part(), a=20)
    watcher.send(event("DELETED", service("a", deleted_at)))
    assert watcher.versions == left
