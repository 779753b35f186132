"""When the client's tasks wait, wake and give way to others. The server is a stub, and the tests move the clock."""

from contextlib import asynccontextmanager, nullcontext
from types import SimpleNamespace

import anyio
import anyio.lowlevel
import msgspec
import pytest

from cluster.api.batches import Batches
from cluster.api.connections import Connections
from cluster.api.events import EventRecorder, ObjectReference
from cluster.api.reflector import Reflector
from cluster.api.watch import Trouble
from cluster.api.wire import decode_in_batches
from cluster.errors import ApiError, UnreachableError
from cluster.objects import Service
from tests.eventloop import run_ready_tasks
from tests.unit.cluster.api.longest import Longest
from tests.unit.cluster.support import service


class Clock:
    """A sleep takes no real time, and moves the clock."""

    def __init__(self):
        self.now = 1000.0
        self.sleeps = []

    def monotonic(self):
        return self.now

    async def sleep(self, seconds):
        self.sleeps.append(seconds)
        self.now += seconds
        await anyio.lowlevel.checkpoint()


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr("cluster.api.events.time", clock)
    monkeypatch.setattr("cluster.api.reflector.time", clock)
    monkeypatch.setattr(anyio, "sleep", clock.sleep)
    return clock


async def never(*_):
    await anyio.Event().wait()


@asynccontextmanager
async def running(function, *arguments):
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(function, *arguments)
        yield
        tasks.cancel_scope.cancel()


class Server:
    """Stands in for a reflector's client. Its lists fail with `errors` first, and its watches are silent."""

    next_recovery = never

    def __init__(self, *objects, errors=()):
        self._body = msgspec.json.encode({"metadata": {"resourceVersion": "10"}, "items": objects})
        self._errors = list(errors)
        self.selectors = []
        self.recoveries = 0

    async def list_page(self, path, item, *, label_selector, read, **_):
        self.selectors.append(label_selector)
        if self._errors:
            raise self._errors.pop(0)
        *_, found = decode_in_batches(self._body, read or msgspec.json.Decoder(item).decode, path)
        return found

    def watch(self, *_):
        return nullcontext(self)

    async def __anext__(self):
        await never()

    def signal_recovery(self):
        self.recoveries += 1


def reflector_of(server, **options):
    return Reflector(server, "/api/v1/services", Service, rng=Longest(), **options)


async def test_other_tasks_get_a_turn_after_every_200_changes():
    reflector = reflector_of(Server(*(service(str(number), 1) for number in range(450))))
    changes = []
    seen = set()
    async with running(reflector.run, changes.append):
        for _ in range(10):
            seen.add(len(changes))
            await anyio.lowlevel.checkpoint()
        assert not reflector.restore_suspected
    assert seen == {0, 200, 400, 451}


async def test_a_failure_does_not_tell_other_watches_that_the_server_is_back():
    server = Server(errors=[UnreachableError("refused")])
    troubles = []
    async with running(reflector_of(server, on_trouble=troubles.append).run, [].append):
        await run_ready_tasks()
    assert (troubles, server.recoveries) == ([Trouble("refused", 0.5)], 0)


async def test_a_single_optional_selector_is_dropped_at_once_if_it_is_refused():
    server = Server(errors=[ApiError(414, "", "too long")])
    async with running(reflector_of(server, label_selector="a=b", selectors_optional=True).run, [].append):
        await run_ready_tasks()
    assert server.selectors == ["a=b", ""]


async def test_a_watch_that_is_silent_past_its_deadline_is_given_up(clock):
    def on_watching(is_open):
        clock.now += 315 if is_open else 0

    troubles = []
    async with running(
        reflector_of(Server(), on_watching=on_watching, on_trouble=troubles.append).run, [].append
    ):
        await run_ready_tasks()
    assert troubles == [Trouble("watch: silent for too long", 0.5)]


async def test_a_comparison_of_versions_decodes_no_object(clock):
    decoded = []

    def read(raw):
        found = msgspec.json.decode(raw, type=Service)
        decoded.append(found)
        return found

    class Breaking(Server):
        async def __anext__(self):
            if len(self.selectors) == 1:
                raise StopAsyncIteration
            await never()

    def on_watching(is_open):
        clock.now += 0 if is_open else 0.5

    server = Breaking(service("a", 1))
    async with running(reflector_of(server, read=read, on_watching=on_watching).run, [].append):
        await run_ready_tasks()
    assert (len(server.selectors), len(decoded)) == (2, 1)


async def test_a_pause_ends_five_seconds_after_another_watch_has_recovered(clock):
    server = Server(errors=[UnreachableError("refused")])
    server.next_recovery = lambda: clock.sleep(1)
    backoff = SimpleNamespace(next_delay=lambda _: 20, spread=lambda: 5)
    async with running(reflector_of(server, backoff=backoff).run, [].append):
        await run_ready_tasks()
    assert (len(server.selectors), clock.now, server.recoveries) == (2, 1006, 1)


async def test_a_reflector_goes_on_with_the_client_that_it_is_given():
    old = Server(service("old", 1))
    new = Server(service("new", 1))
    reflector = reflector_of(old)
    async with running(reflector.run, [].append, new):
        await run_ready_tasks()
    assert list(reflector.store) == ["d/new"]


async def test_a_pause_that_is_over_waits_for_no_recovery(clock):
    def on_trouble(_):
        clock.now += 0.5

    server = Server(errors=[UnreachableError("refused")])
    async with running(reflector_of(server, on_trouble=on_trouble).run, [].append):
        await run_ready_tasks()
    assert len(server.selectors) == 2


async def test_a_hanging_connection_does_not_outlast_the_work_on_another():
    async def answer(*_):
        return b"{}"

    hanging = SimpleNamespace(raw=never)
    alive = SimpleNamespace(raw=answer)
    clients = iter([hanging, alive])
    steps = []

    async def work(client):
        steps.append(client)

    async def connect():
        await Connections(lambda: nullcontext(next(clients, hanging)), steps.append).once(work)
        steps.append("returned")

    async with running(connect):
        await run_ready_tasks()
        assert steps == [alive, "returned"]


def recorder_of(create, names):
    recorder = EventRecorder(SimpleNamespace(create=create), component="speaker", rng=Longest())
    for name in names:
        recorder.event(ObjectReference("Service", str(name), "d"), "Normal", "why", "m")
    return recorder


async def test_events_beyond_the_burst_are_posted_without_further_news(clock):
    async def create(*_):
        return None

    recorder = recorder_of(create, range(52))
    async with running(recorder.run):
        await run_ready_tasks()
    assert (recorder.posted, clock.sleeps) == (52, pytest.approx([0.05, 0.05]))


async def test_an_event_that_has_failed_lets_the_others_go_first():
    tried = []

    async def create(_path, event, _model):
        tried.append(event.involved_object.name)
        if len(tried) == 1:
            raise UnreachableError("refused")

    async with running(recorder_of(create, "ab").run):
        await run_ready_tasks()
    assert tried == ["a", "b", "a"]


async def test_a_flush_ends_with_the_events_that_were_added_during_it():
    answers = anyio.Event()
    posted_at_the_end = []
    recorder = recorder_of(lambda *_: answers.wait(), "a")

    async def flush():
        await recorder.flush(60)
        posted_at_the_end.append(recorder.posted)

    async with running(recorder.run), running(flush):
        await run_ready_tasks()
        recorder.event(ObjectReference("Service", "b", "d"), "Normal", "why", "m")
        answers.set()
        await run_ready_tasks()
        assert posted_at_the_end == [2]


async def test_a_batch_ends_a_whole_number_of_intervals_after_the_wait_began(clock, monkeypatch):
    monkeypatch.setattr(anyio, "current_time", clock.monotonic)
    clock.now = 101
    batches = Batches(5)
    async with running(batches.next):
        await run_ready_tasks()
        clock.now = 108
        batches.changed()
        await run_ready_tasks()
    assert clock.now == 111
