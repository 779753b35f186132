"""The reporter's sockets and HTTP, against servers on loopback."""

import socket
import time
from functools import partial
from unittest.mock import Mock

import anyio
import httpx2
import pytest

from cluster.api.client import ApiClient
from cluster.api.connections import CONCURRENT_ATTEMPTS, Connections
from cluster.api.credentials import Access
from cluster.errors import ApiError
from reporter import delivery, network
from reporter.delivery import Delivery, ResponseTime, RetryDecision
from reporter.marks import POLICY_PREFIX
from reporter.policy import policy_fault
from reporter.probes import Answer, Probe
from reporter.sender import deliver
from reporter.speakers import POLL_TIMEOUT_S, Ask
from reporter.writes import unmark
from tests.unit.cluster.api.virtual import VirtualLoop, body
from tests.unit.cluster.scripted import ScriptedServer, until
from tests.unit.reporter.builders import OTHER

pytestmark = pytest.mark.system

OPINION = {
    "node": "n1",
    "boot": "b",
    "alive": ["n1"],
    "dead": ["n2"],
    "gateway": False,
    "revision": "r",
    "resets": False,
    "grace_s": 5.0,
}


async def test_a_probe_is_answered_by_an_open_and_by_a_closed_port_but_not_by_a_dropped_packet():
    answered = {}
    prober = network.Prober(answered.__setitem__)
    with (
        socket.create_server(("127.0.0.1", 0)) as listening,
        socket.socket() as closed,
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
    ):
        closed.bind(("127.0.0.1", 0))
        sent = [Probe("n1", *sock.getsockname()) for sock in (full, listening, closed)]
        probes = sent[1:]
        for probe in [Probe("n1", "no address", 80), *sent]:
            prober.send(probe)
        await until(lambda: not prober._open)
    assert answered == dict(zip(probes, (Answer.ACCEPTED, Answer.RESET), strict=True))


@pytest.mark.parametrize(
    ("status", "content", "expected"),
    [
        (404, {}, "HTTP 404"),
        (403, {}, "--status-from"),
        (500, {}, "HTTP 500"),
        (200, {"node": 1}, "not that of a speaker"),
        (200, "x" * network.MAX_MEMBER_LIST_BYTES, "larger than"),
    ],
    ids=range(5),
)
async def test_a_bad_answer_of_a_speaker_becomes_a_reason(status, content, expected):
    async with (
        ScriptedServer(lambda _, answer: answer.json(content, status)) as server,
        network.speaker_client() as http,
    ):
        assert expected in await network.fetch(
            http, Ask("n1", "127.0.0.1", 0.0), server.port, ["uid"], Mock()
        )


async def test_a_speaker_is_asked_for_what_follows_its_last_revision():
    async with (
        ScriptedServer(lambda _, answer: answer.json(OPINION)) as server,
        network.speaker_client() as http,
    ):
        member_list = await network.fetch(
            http, Ask("n1", "127.0.0.1", 0.0, "q"), server.port, ["uid"], Mock()
        )
    assert (member_list.dead, server.requests[0].path, server.requests[0].query) == (
        {"n2"},
        "/members",
        {"after": "q", "keepalive": "true", "uid": "uid"},
    )


@pytest.mark.parametrize(
    ("after", "parts", "answered"),
    [
        ("q", [5, OPINION], True),
        ("q", [5, b"\n", 5, b"\n", 5, OPINION], True),
        ("q", [5, b"\n", POLL_TIMEOUT_S + 1, OPINION], False),
        ("q", [*[5, b"\n"] * (network.MAX_KEEPALIVES + 1), 5, OPINION], False),
        (None, [1.5, b"\n", 1.5, OPINION], False),
    ],
    ids=["no keepalive", "keepalives", "silence after a keepalive", "too many", "no long poll"],
)
def test_a_keepalive_extends_a_long_poll(after, parts, answered):
    keepalives = Mock()

    async def poll():
        async with httpx2.AsyncClient(transport=httpx2.MockTransport(lambda _: body(*parts))) as http:
            return await network.fetch(http, Ask("n1", "127.0.0.1", 0.0, after), 7472, ["uid"], keepalives)

    found = anyio.run(poll, backend_options={"loop_factory": VirtualLoop})
    assert found.dead == {"n2"} if answered else found == "no answer from 127.0.0.1:7472"
    assert keepalives.call_count == (min(parts.count(b"\n"), network.MAX_KEEPALIVES) if after else 0)


async def test_work_begins_on_the_first_connection_that_answers_and_again_after_a_renewal():
    async def api(request, answer):
        # Of every three connections, two lead to a dead server.
        if len(server.requests) % 3 == 0:
            await answer.status(403, "Forbidden")
        else:
            await anyio.sleep_forever()

    began = []
    errors = []

    async def work(_client):
        began.append(len(server.requests))
        await anyio.sleep_forever()

    async with ScriptedServer(api) as server, anyio.create_task_group() as tasks:
        connections = Connections(partial(ApiClient, Access(server.url)), errors.append)
        tasks.start_soon(connections.run, work)
        await until(lambda: len(began) == 1)
        connections.renew()
        await until(lambda: len(began) == 2)
        tasks.cancel_scope.cancel()
    assert (began[0] >= 3, began[1] >= 6, errors) == (True, True, ["", ""])


async def test_only_a_few_connections_are_opened_at_once(monkeypatch):
    monkeypatch.setattr("cluster.api.connections.STAGGER_S", (600.0, 600.0))
    opening = []
    began = []

    def new_client():
        opening.append(len(opening) + 1 - len(began))
        return ApiClient(Access(server.url))

    async def work(client):
        began.append(client)
        await anyio.sleep_forever()

    async with (
        ScriptedServer(lambda _, answer: answer.json({})) as server,
        anyio.create_task_group() as tasks,
    ):
        connections = Connections(new_client, lambda _: None)
        for _ in range(10):
            tasks.start_soon(connections.run, work)
        await until(lambda: len(began) == 10)
        tasks.cancel_scope.cancel()
    assert (len(opening), max(opening)) == (10, CONCURRENT_ATTEMPTS)


async def test_connections_to_a_dead_server_do_not_block_later_ones():
    async def api(_request, answer):
        if len(server.requests) > 2 * CONCURRENT_ATTEMPTS:
            await answer.json({})
        else:
            await anyio.sleep_forever()

    async with ScriptedServer(api) as server:
        connections = Connections(partial(ApiClient, Access(server.url)), pytest.fail)
        with anyio.fail_after(30):
            async with anyio.create_task_group() as tasks:
                for _ in range(5):
                    tasks.start_soon(connections.once, lambda client: client.raw("GET", "/work"))
    assert [each.path for each in server.requests].count("/work") == 5


class Owner:
    """Wants each write for ever."""

    def __init__(self):
        self.ended = []
        self.response_time = ResponseTime()

    def decide_retry(self, _write, _now):
        return RetryDecision.WANTED

    def write_repeated(self, _write, _now):
        pass

    def write_ended(self, _write, status, _now, error):
        self.ended.append(status)


@pytest.mark.parametrize(("answered", "reusable"), [(0, True), (1, False)], ids=["the first", "a repeat"])
async def test_attempts_go_on_beside_each_other_until_one_is_answered(monkeypatch, answered, reusable):
    monkeypatch.setattr(delivery, "FIRST_PAUSE_S", 0.01)
    monkeypatch.setattr(delivery, "TIMEOUT_S", 600.0)
    patches = []
    owner = Owner()
    began = time.monotonic()
    owner.response_time = Mock(wraps=owner.response_time)

    async def api(request, answer):
        if request.method == "PATCH":
            patches.append(request)
            if len(patches) != answered + 1:
                await anyio.sleep_forever()
            await until(lambda: len(patches) >= 3)
        await answer.json({})

    async with ScriptedServer(api) as server, ApiClient(Access(server.url)) as first:
        connections = Connections(partial(ApiClient, Access(server.url)), pytest.fail)
        await first.raw("GET", "/version")
        assert await deliver(Delivery(unmark(OTHER), owner, time.monotonic()), first, connections) == reusable
    assert owner.ended == [200]
    ((took_s, now),) = (call.args for call in owner.response_time.add.call_args_list)
    assert began + answered * delivery.FIRST_PAUSE_S < now - took_s < now


async def test_a_broken_connection_is_followed_by_a_repeat_without_a_pause(monkeypatch):
    monkeypatch.setattr(delivery, "FIRST_PAUSE_S", 600.0)
    monkeypatch.setattr(delivery, "TIMEOUT_S", 600.0)
    owner = Owner()
    with socket.socket() as closed, anyio.fail_after(30):
        closed.bind(("127.0.0.1", 0))
        dead = ApiClient(Access(f"http://127.0.0.1:{closed.getsockname()[1]}"))
        async with ScriptedServer(lambda _, answer: answer.json({})) as server, dead:
            connections = Connections(partial(ApiClient, Access(server.url)), pytest.fail)
            assert not await deliver(Delivery(unmark(OTHER), owner, time.monotonic()), dead, connections)
    assert owner.ended == [200]


def send_list(answer, *names):
    items = [{"metadata": {"namespace": "default", "name": name}} for name in names]
    return answer.json({"metadata": {"resourceVersion": "1"}, "items": items})


@pytest.mark.parametrize(
    ("pod", "piece", "expected"),
    [
        ((422, POLICY_PREFIX), (422, POLICY_PREFIX), ""),
        ((200, ""), (422, POLICY_PREFIX), "pods/own/status was allowed"),
        ((422, POLICY_PREFIX), (200, ""), "endpointslices/kubernetes-x was allowed"),
        (
            (403, "no such right"),
            (422, POLICY_PREFIX),
            "not by the admission policy: 403 Refused: no such right",
        ),
    ],
)
async def test_only_the_policy_may_refuse_the_dry_runs(pod, piece, expected):
    async def api(request, answer):
        code, message = pod if "/pods/" in request.path else piece
        if request.method == "GET":
            await send_list(answer, "kubernetes-x")
        else:
            await answer.status(code, "Refused", message)

    async with ScriptedServer(api) as server, ApiClient(Access(server.url)) as client:
        fault = await policy_fault(client, "ns", "own")
    assert expected in fault
    assert bool(fault) == bool(expected)
    assert {request.query["dryRun"] for request in server.requests if request.method != "GET"} == {"All"}


@pytest.mark.parametrize("others", [["web"], []])
async def test_without_a_slice_of_the_api_servers_any_other_serves_the_dry_run(others):
    async def api(request, answer):
        if request.method == "GET":
            await send_list(answer, *([] if "labelSelector" in request.query else others))
        else:
            await answer.status(422, "Refused", POLICY_PREFIX)

    async with ScriptedServer(api) as server, ApiClient(Access(server.url)) as client:
        assert await policy_fault(client, "ns", "own") == ""
    patched = [request.path.split("/")[-1] for request in server.requests if request.method == "PATCH"]
    assert patched == ["status", *others]


@pytest.mark.parametrize("status", [503, 404])
async def test_a_busy_api_server_or_a_missing_object_gives_no_verdict_on_the_policy(status):
    busy = ScriptedServer(lambda _, answer: answer.status(status, "No"))
    async with busy, ApiClient(Access(busy.url)) as client:
        with pytest.raises(ApiError):
            await policy_fault(client, "ns", "own")
