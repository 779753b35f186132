"""The client against a real HTTP server on loopback."""

import errno
import gzip
import re
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import anyio
import httpx2
import msgspec
import pytest

from cluster.api.client import ApiClient, _reason
from cluster.api.credentials import Access, StaticToken, TokenFile, TokenSource
from cluster.api.wire import MAX_OBJECT_BYTES
from cluster.errors import ApiError, BadResponseError, ClusterError, CredentialsError, UnreachableError
from cluster.objects import ConfigMap, Service
from tests.simulation.controller.clock import run_virtually
from tests.unit.cluster.scripted import Answer, Handler, Request, ScriptedServer
from tests.unit.cluster.support import service

SERVICES = "/api/v1/services"


@asynccontextmanager
async def served(
    handler: Handler, token: TokenSource | None = None, timeout_s: float = 30.0
) -> AsyncIterator[tuple[ApiClient, ScriptedServer]]:
    async with ScriptedServer(handler) as server:
        access = Access(server.url, "metallb-system", token=token)
        async with ApiClient(access, request_timeout_s=timeout_s) as client:
            yield client, server


def answering(*answers: tuple[int, object]) -> Handler:
    """The given answers, one a request; the last one for ever."""
    left = list(answers)

    async def handler(request: Request, answer: Answer) -> None:
        status, value = left.pop(0) if len(left) > 1 else left[0]
        await answer.json(value, status)

    return handler


@pytest.mark.system
async def test_get_decodes_only_the_fields_in_use() -> None:
    value = service("web", 3) | {"kind": "Service", "unknown": {"deep": [1, 2]}}
    async with served(answering((200, value)), StaticToken("t0ken", "test")) as (client, server):
        found = await client.get("/api/v1/namespaces/d/services/web", Service, pretty="false")
        assert found.metadata.key == "d/web"
        assert client.namespace == "metallb-system"
    (request,) = server.requests
    assert request.method == "GET"
    assert request.query == {"pretty": "false"}
    assert request.headers["authorization"] == "Bearer t0ken"
    assert request.headers["accept-encoding"] == "identity"


@pytest.mark.parametrize(
    ("proxy", "problem"),
    [
        ("socks5://127.0.0.1:1080", "needs the Python package socksio"),
        ("ftp://a", "proxy-url: must be an http"),
    ],
)
def test_a_proxy_that_cannot_be_used_is_one_clear_line(
    proxy: str, problem: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "socksio", None)
    with pytest.raises(CredentialsError, match=problem):
        ApiClient(Access("https://127.0.0.1:6443", "default", proxy=proxy))


@pytest.mark.system
async def test_list_reads_page_by_page() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        number = int(request.query.get("continue", "0"))
        metadata = {"resourceVersion": "7", "continue": str(number + 1) if number < 2 else ""}
        await answer.json({"metadata": metadata, "items": [service(f"s{number}", number)]})

    async with served(handler) as (client, server):
        items, version = await client.list(
            SERVICES, Service, label_selector="a=b", field_selector="x=y", limit=1
        )
    assert [item.metadata.name for item in items] == ["s0", "s1", "s2"]
    assert version == "7"
    assert [request.query.get("continue") for request in server.requests] == [None, "1", "2"]
    assert all(
        (r.query["limit"], r.query["labelSelector"], r.query["fieldSelector"]) == ("1", "a=b", "x=y")
        for r in server.requests
    )


@pytest.mark.system
async def test_list_starts_over_once_when_the_continue_token_expires() -> None:
    first = {"metadata": {"continue": "t"}, "items": [service("a", 1)]}
    gone = {"kind": "Status", "reason": "Expired", "message": "too old", "code": 410}
    whole = {"metadata": {"resourceVersion": "9"}, "items": [service("b", 2)]}
    async with served(answering((200, first), (410, gone), (200, whole))) as (client, _):
        items, version = await client.list(SERVICES, Service)
        assert ([item.metadata.name for item in items], version) == (["b"], "9")
    async with served(answering((200, first), (410, gone), (200, first), (410, gone))) as (client, _):
        with pytest.raises(ApiError, match="410 Expired: too old"):
            await client.list(SERVICES, Service)


@pytest.mark.system
async def test_null_items_is_an_empty_list() -> None:
    async with served(answering((200, {"metadata": {"resourceVersion": "1"}, "items": None}))) as (client, _):
        assert await client.list(SERVICES, Service) == ([], "1")


@pytest.mark.system
async def test_writes_send_what_they_say() -> None:
    async with served(answering((200, {"metadata": {"name": "c"}}))) as (client, server):
        body = ConfigMap(data={"config": "x"})
        created = await client.create("/c", body, ConfigMap, fieldManager="vipring")
        assert created.metadata.name == "c"
        await client.replace("/c/1", {"a": 1}, ConfigMap)
        await client.patch("/c/1", {"b": None}, ConfigMap)
        await client.patch("/c/1", [], ConfigMap, "application/json-patch+json")
        await client.delete("/c/1")
        assert await client.raw("GET", "/version") == b'{"metadata":{"name":"c"}}'
    sent = [(r.method, r.path, r.headers.get("content-type"), r.body) for r in server.requests]
    assert sent == [
        ("POST", "/c", "application/json", b'{"data":{"config":"x"}}'),
        ("PUT", "/c/1", "application/json", b'{"a":1}'),
        ("PATCH", "/c/1", "application/merge-patch+json", b'{"b":null}'),
        ("PATCH", "/c/1", "application/json-patch+json", b"[]"),
        ("DELETE", "/c/1", None, b""),
        ("GET", "/version", None, b""),
    ]
    assert server.requests[0].query == {"fieldManager": "vipring"}


@pytest.mark.system
@pytest.mark.parametrize(
    ("code", "reason", "check"),
    [
        (404, "NotFound", "not_found"),
        (409, "Conflict", "conflict"),
        (410, "Expired", "expired"),
        (503, "", "transient"),
    ],
)
async def test_refusals_are_typed(code: int, reason: str, check: str) -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.status(code, reason, "the\nmessage", Retry_After="12")

    async with served(handler) as (client, _):
        with pytest.raises(ApiError) as caught:
            await client.get(SERVICES, Service)
    error = caught.value
    assert (error.status, error.reason, error.message, error.retry_after_s) == (
        code,
        reason,
        "the message",
        12.0,
    )
    checks = ("not_found", "conflict", "expired", "transient")
    assert [name for name in checks if getattr(error, name)] == [check]


@pytest.mark.system
async def test_refusal_with_a_foreign_body_keeps_its_beginning() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.body(b"<html>\n" + b"x" * 10_000, 502)

    async with served(handler) as (client, _):
        with pytest.raises(ApiError) as caught:
            await client.get(SERVICES, Service)
    assert caught.value.message.startswith("<html> xxx")
    assert len(str(caught.value)) < 600


@pytest.mark.system
@pytest.mark.parametrize(
    "data", [b"", b"<html>", b"[]", b'{"items": 3}', b"\xff", b"[" * 100_000, b'{"a":' * 100_000]
)
async def test_garbage_is_an_error_of_the_family(data: bytes) -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.body(data)

    async with served(handler) as (client, _):
        with pytest.raises(BadResponseError):
            await client.list(SERVICES, Service)


@pytest.mark.system
async def test_redirects_are_not_followed() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.body(b"", 302, Location="http://198.18.0.1/")

    async with served(handler) as (client, server):
        with pytest.raises(ApiError):
            await client.get(SERVICES, Service)
        assert len(server.requests) == 1


@pytest.mark.system
async def test_nobody_listening() -> None:
    async with ScriptedServer(answering((200, {}))) as server:
        url = server.url
    for given in (url, url.replace("//", "//me:secret@")):
        async with ApiClient(Access(given)) as client:
            with pytest.raises(UnreachableError, match=f"^GET {url}/x: cannot connect: Connection refused$"):
                await client.get("/x", Service)
            with pytest.raises(UnreachableError, match=f"^GET {url}/y: cannot connect: Connection refused$"):
                async with client.watch("/y", {}):
                    pytest.fail("opened")


@pytest.mark.system
async def test_a_proxy_in_between_is_named() -> None:
    """With where it was set, since most users forgot that they have one, and without its password."""
    async with ScriptedServer(answering((200, {}))) as server:
        port = server.port
    proxy = f"http://me:secret@127.0.0.1:{port}"
    access = Access("https://198.18.0.1:6443", proxy=proxy, proxy_from="HTTPS_PROXY")
    async with ApiClient(access) as client:
        shown = rf"\(through the proxy http://127.0.0.1:{port}, by HTTPS_PROXY\): .*refused$"
        with pytest.raises(UnreachableError, match=shown):
            await client.get("/x", Service)


@pytest.mark.system
def test_server_that_never_answers() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await anyio.sleep_forever()

    async def ask() -> None:
        async with served(handler, timeout_s=0.05) as (client, server):
            with pytest.raises(UnreachableError, match=f"GET {server.url}/x: no answer in time"):
                await client.get("/x", Service)
            with pytest.raises(UnreachableError, match=f"watch {server.url}/x: no answer within"):
                async with client.watch("/x", {}):
                    pytest.fail("opened")

    run_virtually(ask)


@pytest.mark.system
def test_server_that_trickles_for_ever() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.begin()
        while True:
            await answer.chunk(b" ")
            await anyio.sleep(0.01)

    async def ask() -> None:
        async with served(handler, timeout_s=0.2) as (client, _):
            with pytest.raises(UnreachableError, match=r"no complete answer within 0\.4 s"):
                await client.get("/x", Service)

    run_virtually(ask)


@pytest.mark.system
async def test_server_that_hangs_up_midway() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.stream.send(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{")
        await answer.abort()

    async with served(handler) as (client, _):
        with pytest.raises(UnreachableError, match="/x: the connection broke off: "):
            await client.get("/x", Service)


async def test_no_error_is_without_words() -> None:
    """Not one of the runtime's, which are often empty."""
    for kind in (httpx2.ReadError, httpx2.WriteError, httpx2.CloseError, httpx2.RemoteProtocolError):
        assert _reason(kind("")) == "the connection broke off"
    for kind in (httpx2.ReadTimeout, httpx2.WriteTimeout, httpx2.PoolTimeout, httpx2.ConnectTimeout):
        assert re.fullmatch("[a-z0-9 ]{10,}", _reason(kind("")))
    reset = httpx2.ReadError("")
    reset.__cause__ = ConnectionResetError(errno.ECONNRESET, "")
    assert _reason(reset) == "the connection broke off: Connection reset by peer"


@pytest.mark.system
async def test_watch_gives_chunks_until_the_end() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        await answer.begin()
        for data in (b"one\ntw", b"o\n"):
            await answer.chunk(data)
        await answer.end()

    async with (
        served(handler) as (client, server),
        client.watch(SERVICES, {"resourceVersion": "5"}) as chunks,
    ):
        assert b"".join([chunk async for chunk in chunks]) == b"one\ntwo\n"
    assert server.requests[0].query == {"resourceVersion": "5", "watch": "true"}


@pytest.mark.system
async def test_watch_refused() -> None:
    async with served(answering((410, {"reason": "Expired", "message": "old"}))) as (client, _):
        with pytest.raises(ApiError, match="410 Expired: old"):
            async with client.watch(SERVICES, {}):
                pytest.fail("opened")


@pytest.mark.system
async def test_token_is_read_again_when_the_file_changes(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("one\n")
    async with served(answering((200, {})), TokenFile(file)) as (client, server):
        await client.get("/x", Service)
        file.write_text("second")
        await client.get("/x", Service)
        file.unlink()
        await client.get("/x", Service)
    assert [request.headers["authorization"] for request in server.requests] == [
        "Bearer one",
        "Bearer second",
        "Bearer second",
    ]


class Renewing:
    """A token source that has a better token only after it was told that the server refused."""

    def __init__(self, *tokens: str) -> None:
        self._tokens = list(tokens)

    def current(self) -> str:
        return self._tokens[0]

    def refresh(self) -> bool:
        if len(self._tokens) == 1:
            return False
        self._tokens.pop(0)
        return True


@pytest.mark.system
async def test_refused_token_is_renewed_and_the_request_sent_once_more() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        if request.headers["authorization"] == "Bearer good":
            await answer.json({"metadata": {"name": "x"}})
        else:
            await answer.status(401, "Unauthorized")

    async with served(handler, Renewing("old", "good")) as (client, server):
        assert (await client.get("/x", Service)).metadata.name == "x"
        assert len(server.requests) == 2
    async with served(handler, Renewing("old")) as (client, server):
        with pytest.raises(ApiError, match="401 Unauthorized"):
            await client.get("/x", Service)
        assert len(server.requests) == 1
    async with served(handler, Renewing("old", "older", "good")) as (client, server):
        with pytest.raises(ApiError, match="401 Unauthorized"):
            await client.get("/x", Service)
        assert len(server.requests) == 2


@pytest.mark.system
async def test_every_error_is_of_the_family(tmp_path: Path) -> None:
    async with served(answering((200, {})), TokenFile(tmp_path / "absent")) as (client, _):
        with pytest.raises(ClusterError, match=r"absent: cannot be read: No such file"):
            await client.get("/x", Service)


@pytest.mark.system
async def test_cancelled_watch_closes_its_connection() -> None:
    closed = anyio.Event()

    async def handler(request: Request, answer: Answer) -> None:
        await answer.begin()
        try:
            await answer.stream.receive()
        except anyio.EndOfStream:
            closed.set()

    async with served(handler) as (client, _):
        with anyio.move_on_after(0.05):
            async with client.watch("/x", {}) as chunks:
                async for _chunk in chunks:
                    pytest.fail("nothing is sent")
        with anyio.fail_after(10):
            await closed.wait()


@pytest.mark.system
async def test_raw_json_stays_whole() -> None:
    value = {"metadata": {"name": "x"}, "spec": {"unknown": [1, {"deep": None}]}}
    async with served(answering((200, value))) as (client, _):
        assert msgspec.json.decode(await client.raw("GET", "/x")) == value


@pytest.mark.system
async def test_a_list_accepts_gzip_and_its_size_limit_counts_decompressed_bytes() -> None:
    async def handler(request: Request, answer: Answer) -> None:
        padding = b" " * MAX_OBJECT_BYTES if request.query["limit"] == "250" else b""
        body = msgspec.json.encode({"items": [service("web", 3)]}) + padding
        await answer.body(gzip.compress(body, 1), Content_Encoding="gzip")

    async with served(handler) as (client, server):
        found, _ = await client.list(SERVICES, Service)
    assert [each.metadata.key for each in found] == ["d/web"]
    asked = [(each.query["limit"], each.headers["accept-encoding"]) for each in server.requests]
    assert asked == [("250", "gzip"), ("31", "gzip")]
