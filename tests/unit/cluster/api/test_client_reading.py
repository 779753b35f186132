"""How the client reads long and large answers, and shares the event loop meanwhile."""

import errno
import gzip
import socket
import tracemalloc
from contextlib import asynccontextmanager

import anyio
import anyio.lowlevel
import httpx2
import msgspec
import pytest

from cluster.api.client import ApiClient, system_reason
from cluster.api.credentials import Access
from cluster.errors import BadResponseError, TooLargeError
from cluster.objects import Service
from tests.eventloop import run_ready_tasks
from tests.simulation.controller.clock import run_virtually
from tests.unit.cluster.scripted import ScriptedServer
from tests.unit.cluster.support import service

MIB = 2**20


@pytest.fixture
def answered(monkeypatch):
    """Make a client without sockets. `chunks(request)` yields the body of each answer."""

    def make(chunks, headers=None):
        transport = httpx2.MockTransport(
            lambda request: httpx2.Response(200, headers=headers, content=chunks(request))
        )
        monkeypatch.setattr("cluster.api.client.Transport", lambda *_: transport)
        return ApiClient(Access("http://api.invalid"))

    return make


@asynccontextmanager
async def another_task():
    """Yield a list that grows whenever another task gets its turn."""
    turns = []

    async def run():
        while True:
            turns.append(None)
            await anyio.lowlevel.checkpoint()

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(run)
        yield turns
        tasks.cancel_scope.cancel()


async def test_other_tasks_run_between_the_large_objects_of_a_page(answered):
    async def page(_):
        yield msgspec.json.encode({"items": [service(name, 1) | {"padding": "x" * MIB} for name in "abc"]})

    async with answered(page) as client, another_task() as turns:
        read_at, _ = await client.list("/x", int, read=lambda _: len(turns))
    first, second, third = read_at
    assert first < second < third


async def test_other_tasks_run_while_one_chunk_expands(answered):
    turns_meanwhile = []

    async def chunk(_):
        before = len(turns)
        yield gzip.compress(b" " * MIB, 1)
        turns_meanwhile.append(len(turns) - before)

    async with answered(chunk, {"Content-Encoding": "gzip"}) as client, another_task() as turns:
        assert await client.raw("GET", "/x") == b" " * MIB
    assert turns_meanwhile[0] >= 4


async def test_the_error_about_a_large_answer_does_not_keep_its_bytes(answered):
    async def large(_):
        for _ in range(17):
            yield b" " * MIB

    async with answered(large) as client:
        tracemalloc.start()
        try:
            with pytest.raises(TooLargeError) as caught:
                await client.list_page("/x", Service, limit=1)
            kept, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert str(caught.value) == "GET http://api.invalid/x: the answer is larger than 16777216 bytes"
    assert kept < 4 * MIB, "only the last chunk may stay"


async def test_a_list_may_have_exactly_the_most_pages(answered, monkeypatch):
    async def page(request):
        number = int(request.url.params.get("continue", 1))
        more = str(number + 1) if number < int(request.url.path[1:]) else ""
        yield msgspec.json.encode({"metadata": {"continue": more}, "items": [number]})

    monkeypatch.setattr("cluster.api.client.MAX_PAGES", 3)
    async with answered(page) as client:
        assert await client.list("/3", int, limit=1) == ([1, 2, 3], "")
        with pytest.raises(BadResponseError, match=r"^/4: the list has more than 3 pages$"):
            await client.list("/4", int, limit=1)


async def test_a_query_in_the_path_is_sent(answered):
    async def echo(request):
        yield request.url.raw_path

    async with answered(echo) as client:
        assert await client.raw("GET", "/x?a=b") == b"/x?a=b"


@pytest.mark.system
def test_a_watch_may_be_silent_for_longer_than_the_request_timeout():
    async def late(request, answer):
        await answer.begin()
        await anyio.sleep(15)
        await answer.chunk(b"late")
        await answer.end()

    async def watch():
        async with (
            ScriptedServer(late) as server,
            ApiClient(Access(server.url), request_timeout_s=5) as client,
            client.watch("/x", {}) as chunks,
        ):
            assert b"".join([each async for each in chunks]) == b"late"

    run_virtually(watch)


@pytest.mark.system
async def test_a_system_may_lack_a_socket_option(monkeypatch):
    monkeypatch.delattr(socket, "TCP_USER_TIMEOUT")
    async with (
        ScriptedServer(lambda _, answer: answer.body(b"hello")) as server,
        ApiClient(Access(server.url)) as client,
    ):
        assert await client.raw("GET", "/x") == b"hello"


async def test_a_recovery_wakes_only_those_who_wait_already():
    woken = []

    async def wait(name):
        await client.next_recovery()
        woken.append(name)

    async with ApiClient(Access("http://api.invalid")) as client, anyio.create_task_group() as tasks:
        client.signal_recovery()
        for names in (["a", "b"], ["c"]):
            woken.clear()
            for name in names:
                tasks.start_soon(wait, name)
            await run_ready_tasks()
            assert woken == []
            client.signal_recovery()
            await run_ready_tasks()
            assert sorted(woken) == names


@pytest.mark.parametrize(
    ("number", "windows", "reason"),
    [
        (errno.ECONNREFUSED, False, "Connection refused"),
        (errno.ECONNREFUSED, True, "its own text"),
        (0, False, "its own text"),
        (None, False, "its own text"),
    ],
)
def test_the_system_explains_only_the_error_numbers_that_it_knows(number, windows, reason, monkeypatch):
    monkeypatch.setattr("cluster.api.client._WINDOWS", windows)
    assert system_reason(OSError(number, "its own text")) == reason
