"""A server's request to wait, which concerns several parties: the client, its watches and its writers.

The server refuses at random, with a Retry-After. Whoever is refused waits at least that long, up to a minute, and then
finishes its work. A 429 also holds back all other requests of the client. A 503 does not, so it shows that each party
waits by itself.
"""

from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from random import Random
from types import SimpleNamespace

import anyio
import httpx2
import msgspec
import pytest

from cluster.api.client import ApiClient
from cluster.api.credentials import Access
from cluster.api.events import EventRecorder, ObjectReference
from cluster.api.reflector import Reflector
from cluster.api.watch import Upserted
from cluster.config.resources.kinds import L2_STATUS
from cluster.errors import ApiError
from cluster.objects import ObjectMeta, Service
from cluster.services.slicewatch import SliceWatch
from cluster.statusobjects import Report, StatusObjects
from tests.seed import chosen_seed
from tests.unit.cluster.api.virtual import VirtualLoop, beside, body, listed, refusal

LONGEST_WAIT_S = 60
LONGEST_BACKOFF_S = 40
"""What a party may add to the wait: its own backoff, and a random delay before a list."""
ROUNDING_S = 1e-6
BUSY_S = 200
"""After this time, the server refuses nothing more."""
CASES = 5


@dataclass
class Exchange:
    at: float
    path: str
    wait_s: int | None
    """How long the client must wait, or None if the request was not refused."""

    @property
    def free_at(self):
        return self.at + (self.wait_s or 0) - ROUNDING_S


class Server:
    """Refuses some of the requests that `concerns` accepts, and notes all of those in `exchanges`."""

    def __init__(self, rng, status, concerns):
        self.exchanges = []
        self._rng = rng
        self._status = status
        self._concerns = concerns

    @property
    def refused(self):
        return [exchange for exchange in self.exchanges if exchange.wait_s is not None]

    async def answer(self, request):
        if self._concerns(request):
            exchange = Exchange(anyio.current_time(), request.url.path, None)
            refuses = not self.exchanges or (exchange.at < BUSY_S and self._rng.random() < 0.7)
            self.exchanges.append(exchange)
            if refuses:
                asked_s = self._rng.choice([1, 7, 45, 9999])
                exchange.wait_s = min(asked_s, LONGEST_WAIT_S)
                return refusal(self._status, Retry_After=str(asked_s))
        if "watch" in request.url.params:
            return body(9999)
        return listed() if request.method == "GET" else body({"metadata": {"name": "a"}})


@pytest.fixture
def play(monkeypatch):
    """Run `work(client, rng)` in virtual time against several random servers, and return those."""
    clock = SimpleNamespace(monotonic=anyio.current_time)
    for module in ("api.client", "api.events", "api.reflector", "statusobjects"):
        monkeypatch.setattr(f"cluster.{module}.time", clock)
    rng = Random(chosen_seed())

    async def with_client(work):
        async with ApiClient(Access("http://api.invalid/")) as client:
            await work(client, rng)

    def run_once(work, server):
        monkeypatch.setattr("cluster.api.client.Transport", lambda *_: httpx2.MockTransport(server.answer))
        anyio.run(with_client, work, backend_options={"loop_factory": VirtualLoop})

    def run(work, status, concerns=lambda _: True):
        servers = [Server(rng, status, concerns) for _ in range(CASES)]
        for server in servers:
            run_once(work, server)
        return servers

    return run


async def outlast_the_refusals():
    await anyio.sleep(BUSY_S + LONGEST_WAIT_S + 2 * LONGEST_BACKOFF_S)


async def watch_services(client, rng):
    """Lists and watches, while the recoveries of other watches urge it to try again early."""
    reflector = Reflector(client, "/api/v1/services", Service, rng=rng)

    async def report_recoveries():
        while True:
            await anyio.sleep(rng.uniform(0, 20))
            client.signal_recovery()

    async with beside(lambda: reflector.run(lambda _: None), report_recoveries):
        await outlast_the_refusals()
    assert reflector.synced


async def post_events(client, rng):
    recorder = EventRecorder(client, component="speaker", rng=rng)
    for name in "abc":
        recorder.event(ObjectReference("Service", name, "d", name), "Normal", "why", "text")
    async with beside(recorder.run):
        await outlast_the_refusals()
    assert (recorder.posted, recorder.dropped) == (3, 0)


class NodeStatus(msgspec.Struct):
    node: str


async def write_statuses(client, rng):
    writer = StatusObjects(client, L2_STATUS, namespace="lb", labels={"node": "n1"}, rng=rng)
    writer.want({name: Report(NodeStatus("n1")) for name in "ab"})
    async with beside(writer.run):
        await outlast_the_refusals()


async def list_slices_of_a_new_service(client, rng):
    slices = SliceWatch(client, {"n1"}, rng=rng, on_trouble=lambda _: None)
    async with beside(lambda: slices.run(lambda _: None)):
        await anyio.sleep(1)
        slices.service(Upserted(Service(ObjectMeta("web", "d")), None))
        await outlast_the_refusals()


PARTIES = {
    "a list and its watch": (watch_services, lambda _: True),
    "only a watch": (watch_services, lambda request: "watch" in request.url.params),
    "Events": (post_events, lambda _: True),
    "status objects": (write_statuses, lambda request: request.method != "GET"),
    "a list of slices": (list_slices_of_a_new_service, lambda request: "/namespaces/d/" in request.url.path),
}


@pytest.mark.parametrize("status", [429, 503])
@pytest.mark.parametrize("party", PARTIES)
def test_whoever_is_refused_waits_as_long_as_the_server_asks_and_then_tries_again(play, party, status):
    work, concerns = PARTIES[party]
    for server in play(work, status, concerns):
        assert server.refused
        assert server.exchanges[-1].wait_s is None, "it gave up"
        for exchange, following in pairwise(server.exchanges):
            if exchange.wait_s is not None:
                assert exchange.free_at <= following.at <= exchange.free_at + LONGEST_BACKOFF_S, (
                    server.exchanges
                )


class Callers:
    """Tasks that share a client, and call it at random times without any regard for refusals."""

    def __init__(self):
        self.called_at = {}
        """By the path, which is different for each call."""

    async def work(self, client, rng):
        async with anyio.create_task_group() as tasks:
            for _ in range(15):
                await anyio.sleep(rng.choice([0.5, 5, 30]))
                tasks.start_soon(self._call, client, rng.choice(["GET", "POST", "watch"]))

    async def _call(self, client, verb):
        path = f"/api/v1/things/{len(self.called_at)}"
        self.called_at[path] = anyio.current_time()
        with suppress(ApiError):
            if verb == "watch":
                async with client.watch(path, {}):
                    pass
            else:
                await client.raw(verb, path)


def test_a_429_holds_back_every_call_that_has_not_been_sent(play):
    callers = Callers()
    for server in play(callers.work, 429):
        assert server.refused
        for exchange in server.exchanges:
            earlier = [refused for refused in server.refused if refused.at < exchange.at]
            assert all(exchange.at >= refused.free_at for refused in earlier), server.exchanges


def test_a_503_holds_back_no_other_call(play):
    callers = Callers()
    for server in play(callers.work, 503):
        assert server.refused
        assert all(exchange.at == callers.called_at[exchange.path] for exchange in server.exchanges)
