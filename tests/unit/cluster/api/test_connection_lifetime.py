"""Which connections a client opens, and when it closes them, as its certificates change and requests end."""

import ssl
from contextlib import suppress

import anyio
import anyio.abc
import pytest

from cluster.api.client import ApiClient
from cluster.api.credentials import Access
from cluster.api.tls import ClientTls
from cluster.errors import UnreachableError
from tests.authorities import client_tls, issue
from tests.eventloop import run_ready_tasks
from tests.unit.cluster.scripted import ScriptedServer

pytestmark = pytest.mark.system

CA = issue("kubernetes")
STRANGER = issue("stranger")
API = issue("api", CA, ca=False, issuer_serial=True)
RENEWED_CA = issue("kubernetes", key=CA.key)
"""Its key has signed API, but OpenSSL looks for the serial number of CA. So the client has to vouch for API."""
UNKNOWN_ISSUER = "the server's certificate is refused: unable to get local issuer certificate$"


class Sockets:
    """The connections that have been attempted, in their order."""

    def __init__(self):
        self.attempts = 0
        self._streams = []
        self._connect = anyio.connect_tcp

    async def connect(self, *arguments, **options):
        self.attempts += 1
        stream = await self._connect(*arguments, **options)
        # Keep the stream, so that the garbage collector cannot close it in the client's stead.
        self._streams.append((stream, stream.extra(anyio.abc.SocketAttribute.raw_socket)))
        return stream

    async def states(self):
        await run_ready_tasks()
        return ["closed" if each.fileno() == -1 else "open" for _, each in self._streams]


@pytest.fixture
def sockets(monkeypatch):
    sockets = Sockets()
    monkeypatch.setattr(anyio, "connect_tcp", sockets.connect)
    return sockets


@pytest.fixture
def ca_file(tmp_path):
    return tmp_path / "ca.crt"


async def hello(request, answer):
    await answer.body(b"hello")


async def vacant_url():
    async with ScriptedServer(hello, API.server_context()) as server:
        return server.url


async def test_old_connections_stay_until_the_certificates_change_a_second_time(sockets, ca_file):
    ca_file.write_bytes(CA.pem)
    async with ScriptedServer(hello, API.server_context()) as server:
        async with ApiClient(Access(server.url, tls=ClientTls(ca_file=ca_file))) as client:
            for copies, states in enumerate([["open"], ["open", "open"], ["closed", "open", "open"]], 1):
                ca_file.write_bytes(CA.pem * copies)
                for _ in range(2):
                    assert await client.raw("GET", "/x") == b"hello"
                    assert await sockets.states() == states
        assert await sockets.states() == ["closed"] * 3


async def test_a_certificate_is_fetched_once_and_its_connection_retired_like_any_other(sockets, ca_file):
    ca_file.write_bytes(RENEWED_CA.pem)
    async with (
        ScriptedServer(hello, API.server_context()) as server,
        ApiClient(Access(server.url, tls=ClientTls(ca_file=ca_file))) as client,
    ):
        assert await client.raw("GET", "/x") == b"hello"
        # The first is refused, the second fetches the certificate, and the third carries the request.
        assert await sockets.states() == ["closed", "closed", "open"]
        assert await client.raw("GET", "/x") == b"hello"
        assert await sockets.states() == ["closed", "closed", "open", "closed"]
        for copies, third in ((2, "open"), (3, "closed")):
            ca_file.write_bytes(CA.pem * copies)
            await client.raw("GET", "/x")
            assert (await sockets.states())[2] == third


async def test_the_certificate_of_an_https_proxy_is_not_taken_for_the_servers(ca_file, monkeypatch):
    async def pipe(source, sink):
        with suppress(anyio.BrokenResourceError, anyio.ClosedResourceError):
            async for data in source:
                await sink.send(data)
        await sink.aclose()

    async def tunnel(request, answer):
        async with (
            await anyio.connect_tcp("127.0.0.1", server.port) as far,
            anyio.create_task_group() as tasks,
        ):
            await answer.stream.send(b"HTTP/1.1 200 OK\r\n\r\n")
            tasks.start_soon(pipe, answer.stream, far)
            tasks.start_soon(pipe, far, answer.stream)
        raise anyio.EndOfStream

    ca_file.write_bytes(STRANGER.pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(ca_file))
    async with (
        ScriptedServer(hello, API.server_context()) as server,
        ScriptedServer(tunnel, issue("proxy", STRANGER, ca=False).server_context()) as proxy,
        ApiClient(Access(server.url, tls=ClientTls(ca_data=RENEWED_CA.pem), proxy=proxy.url)) as client,
    ):
        assert await client.raw("GET", "/x") == b"hello"
    assert [each.method for each in proxy.requests] == ["CONNECT"] * 3


@pytest.mark.parametrize(("make", "connections"), [(ClientTls, 2), (client_tls, 1)])
async def test_nothing_is_sent_to_a_server_that_no_ca_has_signed(sockets, make, connections):
    """Only a ClientTls takes a second look at the certificate."""
    async with (
        ScriptedServer(hello, API.server_context()) as server,
        ApiClient(Access(server.url, tls=make(ca_data=STRANGER.pem))) as client,
    ):
        with pytest.raises(UnreachableError, match=UNKNOWN_ISSUER):
            await client.raw("GET", "/x")
        assert await sockets.states() == ["closed"] * connections
    assert server.requests == []


async def test_a_refused_connection_is_attempted_only_once(sockets):
    async with ApiClient(Access(await vacant_url(), tls=ClientTls(ca_data=CA.pem))) as client:
        with pytest.raises(UnreachableError, match="cannot connect: Connection refused"):
            await client.raw("GET", "/x")
    assert sockets.attempts == 1


async def test_a_fixed_context_reads_its_ca_file_again_after_a_refused_certificate(ca_file):
    ca_file.write_bytes(CA.pem)
    context = client_tls(ca_data=STRANGER.pem)
    async with ApiClient(Access(await vacant_url(), tls=context, ca_file=ca_file)) as client:
        with pytest.raises(UnreachableError, match="cannot connect"):
            await client.raw("GET", "/x")
    assert len(context.get_ca_certs()) == 1, "other failures are no reason to read it"
    async with (
        ScriptedServer(hello, API.server_context()) as server,
        ApiClient(Access(server.url, tls=context, ca_file=ca_file)) as client,
    ):
        with pytest.raises(UnreachableError, match=UNKNOWN_ISSUER):
            await client.raw("GET", "/x")
        assert await client.raw("GET", "/x") == b"hello"


async def test_a_connection_is_closed_when_its_handshake_is_cancelled(sockets):
    async def cancel_after_the_client_hello():
        async with await listener.listeners[0].accept() as stream:
            await stream.receive()
            request.cancel()
            await anyio.sleep_forever()

    listener = await anyio.create_tcp_listener(local_host="127.0.0.1")
    url = f"https://127.0.0.1:{listener.extra(anyio.abc.SocketAttribute.local_port)}"
    async with (
        listener,
        ApiClient(Access(url, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))) as client,
        anyio.create_task_group() as tasks,
    ):
        tasks.start_soon(cancel_after_the_client_hello)
        with anyio.CancelScope() as request:
            await client.raw("GET", "/x")
        assert await sockets.states() == ["closed"]
        tasks.cancel_scope.cancel()


@pytest.mark.parametrize("cancelled", [False, True])
async def test_a_watch_that_is_left_unread_closes_its_connection(sockets, cancelled):
    async with (
        ScriptedServer(lambda _, answer: answer.begin()) as server,
        ApiClient(Access(server.url)) as client,
    ):
        with anyio.CancelScope() as scope:
            async with client.watch("/x", {}):
                assert await sockets.states() == ["open"]
                if cancelled:
                    scope.cancel()
        assert await sockets.states() == ["closed"]


async def test_only_a_verified_certificate_certifies_names():
    async def names(server, tls):
        async with ApiClient(Access(server.url, tls=tls)) as client:
            return await client.certified_names()

    async with ScriptedServer(hello, API.server_context()) as secure, ScriptedServer(hello) as plain:
        assert await names(secure, ClientTls(ca_data=CA.pem)) == (("IP Address", "127.0.0.1"),)
        assert await names(secure, ClientTls(verify=False)) == ()
        assert await names(plain, None) == ()
