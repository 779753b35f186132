"""Ways to a server: through a proxy, and with CAs among which OpenSSL picks the wrong one."""

import gc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import anyio
import anyio.abc
import anyio.lowlevel
import pytest
from anyio.streams.buffered import BufferedByteReceiveStream

from cluster.api.client import ApiClient
from cluster.api.credentials import Access
from cluster.api.tls import ClientTls
from cluster.errors import CredentialsError, UnreachableError
from tests.authorities import Pair, issue
from tests.unit.cluster.scripted import Answer, Request, ScriptedServer


@asynccontextmanager
async def proxy(passed: list[str]) -> AsyncIterator[str]:
    """An HTTP proxy that connects to whom it is told; its URL."""

    async def pipe(source: anyio.abc.ByteReceiveStream, sink: anyio.abc.ByteStream) -> None:
        try:
            async for data in source:
                await sink.send(data)
        except anyio.BrokenResourceError, anyio.ClosedResourceError:
            pass
        await sink.aclose()

    async def serve(client: anyio.abc.SocketStream) -> None:
        reader = BufferedByteReceiveStream(client)
        head = (await reader.receive_until(b"\r\n\r\n", 65536)).decode()
        passed.append(head.splitlines()[0])
        host, _, port = head.split()[1].partition(":")
        async with (
            client,
            await anyio.connect_tcp(host, int(port)) as server,
            anyio.create_task_group() as tasks,
        ):
            await client.send(b"HTTP/1.1 200 OK\r\n\r\n")
            tasks.start_soon(pipe, reader, server)
            tasks.start_soon(pipe, server, client)

    listener = await anyio.create_tcp_listener(local_host="127.0.0.1")
    async with listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, serve)
        yield f"http://me:secret@127.0.0.1:{listener.extra(anyio.abc.SocketAttribute.local_port)}"
        tasks.cancel_scope.cancel()


async def hello(request: Request, answer: Answer) -> None:
    await answer.body(b"hello")


def twins() -> tuple[Pair, Pair]:
    """Two CAs of one name, without what tells them apart."""
    return issue("kubernetes", key_ids=False, days=(-9, 99)), issue("kubernetes", key_ids=False)


@pytest.mark.system
async def test_both_cas_of_one_name_are_tried_through_a_proxy(tmp_path: Path) -> None:
    cas = twins()
    tls = ClientTls(ca_data=b"".join(ca.pem for ca in cas))
    passed: list[str] = []
    async with proxy(passed) as url:
        for ca in cas:
            api = issue("api", ca, ca=False, key_ids=False)
            async with ScriptedServer(hello, api.server_context()) as server:
                async with ApiClient(Access(server.url, tls=tls, proxy=url)) as client:
                    assert await client.raw("GET", "/x") == b"hello"
                    assert await client.raw("POST", "/x", b"{}") == b"hello"
                assert len(server.requests) == 2, "nothing is sent to a server that is only looked at"
                assert f"CONNECT 127.0.0.1:{server.port} HTTP/1.1" in passed


@pytest.mark.system
async def test_a_ca_that_was_taken_away_is_trusted_no_longer(tmp_path: Path) -> None:
    """Neither is a certificate that was accepted for its sake."""
    cas = twins()
    file = tmp_path / "ca.crt"
    for removed, kept in (cas, cas[::-1]):
        file.write_bytes(b"".join(ca.pem for ca in cas))
        api = issue("api", removed, ca=False, key_ids=False)
        async with (
            ScriptedServer(hello, api.server_context()) as server,
            ApiClient(Access(server.url, tls=ClientTls(ca_file=file))) as client,
        ):
            assert await client.raw("GET", "/x") == b"hello"
            file.write_bytes(kept.pem)
            with pytest.raises(UnreachableError, match="the server's certificate is refused"):
                await client.raw("GET", "/x")


@pytest.mark.system
@pytest.mark.parametrize(
    ("days", "host", "clock"),
    [((1, 2), "127.0.0.1", True), ((-2, -1), "127.0.0.1", True), ((-1, 1), "198.18.0.1", False)],
)
async def test_a_certificate_outside_its_validity_points_to_the_clock(days, host, clock) -> None:
    ca = issue("kubernetes")
    api = issue("api", ca, ca=False, days=days, host=host)
    async with (
        ScriptedServer(hello, api.server_context()) as server,
        ApiClient(Access(server.url, tls=ClientTls(ca_data=ca.pem))) as client,
    ):
        with pytest.raises(UnreachableError, match="certificate is refused") as refused:
            await client.raw("GET", "/x")
    assert ("clock" in str(refused.value)) == clock


@pytest.mark.system
async def test_a_handshake_that_is_cancelled_leaves_no_socket() -> None:
    """The test fails by a ResourceWarning."""
    listener = await anyio.create_tcp_listener(local_host="127.0.0.1")
    url = f"https://127.0.0.1:{listener.extra(anyio.abc.SocketAttribute.local_port)}"
    async with listener, ApiClient(Access(url, tls=ClientTls(verify=False))) as client:
        with anyio.move_on_after(0.1) as scope:
            await client.raw("GET", "/x")
        assert scope.cancelled_caught
        await anyio.lowlevel.checkpoint()
        gc.collect()


@pytest.mark.parametrize("url", ["ftp://me:secret@a", "http://me:sec/ret@a", "http://a:port"])
def test_a_proxy_that_is_none_is_named_without_its_password(url: str) -> None:
    with pytest.raises(
        CredentialsError, match=r"^HTTPS_PROXY: must be an http, https or socks5 URL"
    ) as caught:
        ApiClient(Access("https://198.18.0.1", proxy=url, proxy_from="HTTPS_PROXY"))
    assert "sec" not in str(caught.value)
