"""The HTTPS port on loopback: its flags, its certificates and its bounds. tests/kube has the real reviews."""

import contextlib
import gc
import socket
import ssl
import struct
import subprocess
import sys
import weakref
from asyncio import sslproto
from types import SimpleNamespace

import anyio
import httpx2
import msgspec
import pytest
from anyio.abc import SocketAttribute
from anyio.streams.tls import TLSStream
from prometheus_client import CollectorRegistry
from structlog.testing import capture_logs

from cluster.api.credentials import Access
from cluster.objects import Pod
from speaker.bgp.readiness import OtherSession
from speaker.bgp.scrape import SessionScraper
from speaker.status import PeerStatus
from vipring.daemon import https, reviews
from vipring.daemon.authorizer import AuthResult
from vipring.daemon.certificates import FILES, new_context, self_signed
from vipring.daemon.flags import FlagError, controller_parser, parse_process, reporter_parser, speaker_parser
from vipring.daemon.secureflags import SecureOptions
from vipring.daemon.server import Pages, listen, serve

HOST = "127.0.0.1"
LISTENING = "vipring_secure_metrics_listening"
ENDED = (OSError, anyio.BrokenResourceError, anyio.EndOfStream)


@pytest.fixture(autouse=True)
def reviewed(monkeypatch):
    """The tokens that were reviewed. `good` is allowed, and the review of `slow` never ends."""
    tokens = []

    async def review(_client, token):
        tokens.append(token)
        if token == "slow":
            await anyio.sleep_forever()
        return AuthResult.ALLOWED if token == "good" else AuthResult.UNAUTHENTICATED

    monkeypatch.setattr(reviews, "review", review)
    monkeypatch.setattr(https, "process_access", lambda *_: Access(server=f"http://{HOST}:1", namespace="lb"))
    return tokens


async def until(condition):
    with anyio.fail_after(10):
        while not condition():  # noqa: ASYNC110 - it watches from outside
            await anyio.sleep(0.005)


@contextlib.asynccontextmanager
async def serving(**options):
    with socket.create_server((HOST, 0)) as free:
        port = free.getsockname()[1]
    registry = CollectorRegistry()
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(https.SecureMetrics(SecureOptions(host=HOST, port=port, **options)).serve, registry)
        await until(lambda: registry.get_sample_value(LISTENING))
        yield port
        tasks.cancel_scope.cancel()


def unverified(version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = version
    return context


async def get(port, authorization="Bearer good", path="/metrics"):
    async with httpx2.AsyncClient(verify=unverified(), trust_env=False) as client:
        return await client.get(f"https://{HOST}:{port}{path}", headers={"authorization": authorization})


async def handshake(port, context=None, source=HOST):
    """The certificate as PEM, and the cipher suite."""
    async with await anyio.connect_tcp(HOST, port, local_host=source) as plain:
        stream = await TLSStream.wrap(plain, server_side=False, ssl_context=context or unverified())
        tls = stream.extra(anyio.streams.tls.TLSAttribute.ssl_object)
        return ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True)), tls.cipher()[0]


@pytest.mark.parametrize("parser", [speaker_parser, controller_parser, reporter_parser])
def test_metallbs_flags_count_only_with_the_port(parser):
    argv = ["--metrics-cert-dir=/etc/metrics", "--tls-curve-preferences=29, 23", "--host=198.18.0.1"]
    off = parse_process(parser(), argv, {"VIPRING_SECURE_METRICS_PORT": "0"})
    assert (off.secure, off.plain_metrics) == (None, True)
    assert off.without_effect == ("--metrics-cert-dir", "--tls-curve-preferences")
    on = parse_process(parser(), [*argv, "--plain-metrics=false"], {"VIPRING_SECURE_METRICS_PORT": "9120"})
    assert on.secure == SecureOptions(
        port=9120, host="198.18.0.1", cert_dir="/etc/metrics", curves=("29", "23")
    )
    assert (on.without_effect, on.plain_metrics) == ((), False)
    with pytest.raises(FlagError, match="--secure-metrics-port: 'x' is not a port"):
        parse_process(parser(), ["--secure-metrics-port=x"], {})


@pytest.mark.system
def test_a_process_without_the_port_imports_nothing_for_it(tmp_path):
    flags = [f"--host={HOST}", f"--kubeconfig={tmp_path / 'absent'}"]
    with socket.create_server((HOST, 0)) as free:
        flags.append(f"--port={free.getsockname()[1]}")
    command = [sys.executable, "-X", "importtime", "-m", "vipring", "controller", *flags]
    imported = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    assert "vipring.daemon.server" in imported
    assert [
        name for name in ("daemon.https", "daemon.certificates", "cryptography") if name in imported
    ] == []


@pytest.mark.parametrize(
    ("options", "flag"),
    [
        ({"min_version": "1.3"}, "--tls-min-version"),
        ({"curves": ("4588",)}, "--tls-curve-preferences"),
        (
            {"min_version": "VersionTLS12", "cipher_suites": ("TLS_RSA_WITH_RC4_128_SHA",)},
            "--tls-cipher-suites",
        ),
    ],
)
async def test_settings_that_cannot_be_met_keep_only_this_port_closed(options, flag):
    registry = CollectorRegistry()
    with capture_logs() as lines:
        await https.SecureMetrics(SecureOptions(port=1, **options)).serve(registry)
    assert [(line["event"], line["error"].split(":")[0]) for line in lines] == [
        ("secureMetricsUnavailable", flag)
    ]
    assert registry.get_sample_value(LISTENING) == 0


def test_ianas_cipher_suites_become_openssls():
    names = {
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "ECDHE-RSA-AES256-GCM-SHA384",
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-ECDSA-CHACHA20-POLY1305",
        "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": "ECDHE-RSA-AES128-SHA",
    }
    suites = (*names, "TLS_RSA_WITH_RC4_128_SHA")
    context = new_context(SecureOptions(port=1, min_version="VersionTLS12", cipher_suites=suites))
    offered = [each["name"] for each in context.get_ciphers() if each["protocol"] != "TLSv1.3"]
    assert offered == list(names.values())


@pytest.mark.system
async def test_the_tls_flags_decide_who_can_connect():
    old = unverified(ssl.TLSVersion.TLSv1_2)
    other_curve = unverified()
    other_curve.set_ecdh_curve("secp384r1")
    async with serving() as port:
        await handshake(port, other_curve)
        with pytest.raises(ENDED):
            await handshake(port, old)
    suites = ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",)
    async with serving(min_version="VersionTLS12", cipher_suites=suites, curves=("29", "23")) as port:
        assert (await handshake(port, old))[1] == "ECDHE-ECDSA-CHACHA20-POLY1305"
        with pytest.raises(ENDED):
            await handshake(port, other_curve)


@pytest.mark.system
async def test_a_renewed_certificate_is_served_and_a_broken_one_is_not(tmp_path):
    def write(pem):
        for name in FILES:
            (tmp_path / "new").write_bytes(pem)
            (tmp_path / "new").rename(tmp_path / name)

    with capture_logs() as lines:
        async with serving(cert_dir=str(tmp_path)) as port:
            await handshake(port)
            for pem in (self_signed(), self_signed()):
                write(pem)
                assert (await handshake(port))[0].encode() in pem
            write(b"broken")
            for _ in range(2):
                assert (await handshake(port))[0].encode() in pem
    said = [line["event"].removeprefix("metricsCertificate") for line in lines if "directory" in line]
    assert said == ["Refused", "Loaded", "Loaded", "Refused"]


@pytest.mark.system
async def test_only_a_bearer_token_is_reviewed_and_only_metrics_are_served(reviewed, monkeypatch):
    monkeypatch.setattr(reviews, "REVIEW_S", 0.01)
    async with serving() as port:
        headers = ("", "Basic good", "Bearer", "Bearer bad", "Bearer bad", "Bearer slow", "bearer good")
        answers = [await get(port, header) for header in headers]
        answers += [await get(port, path=path) for path in ("/status", "/metrics/")]
    assert [answer.status_code for answer in answers] == [401] * 5 + [503, 200, 404, 404]
    assert all(answer.is_success or answer.headers["connection"] == "close" for answer in answers)
    assert 'vipring_secure_metrics_requests_total{code="401"} 5.0' in answers[6].text
    assert reviewed == ["bad", "slow", "good"]


@pytest.mark.system
async def test_a_busy_port_is_one_line_and_is_opened_once_it_is_free(monkeypatch):
    tries = []
    listen = https.listen
    registry = CollectorRegistry()

    def note_and_listen(*place):
        tries.append(place)
        return listen(*place)

    monkeypatch.setattr(https, "RETRY_S", 0.01)
    monkeypatch.setattr(https, "listen", note_and_listen)
    with capture_logs() as lines, socket.create_server((HOST, 0)) as taken:
        port = taken.getsockname()[1]
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(https.SecureMetrics(SecureOptions(host=HOST, port=port)).serve, registry)
            await until(lambda: len(tries) > 2)
            assert registry.get_sample_value(LISTENING) == 0
            taken.close()
            await until(lambda: registry.get_sample_value(LISTENING))
            assert (await get(port)).is_success
            tasks.cancel_scope.cancel()
    assert [line["event"] for line in lines] == ["secureMetricsUnavailable", "secureMetricsListening"]


@pytest.mark.system
async def test_silent_clients_are_ended_and_keep_no_other_out(monkeypatch):
    monkeypatch.setattr(https, "HANDSHAKE_S", 600.0)
    ended = []

    async def silent(port):
        async with await anyio.connect_tcp(HOST, port, local_host="127.0.0.2") as stream:
            with contextlib.suppress(*ENDED):
                await stream.receive()
        ended.append(stream)

    async with serving() as port, anyio.create_task_group() as tasks:
        for _ in range(100):
            tasks.start_soon(silent, port)
        await until(lambda: len(ended) == 100 - https.MAX_HANDSHAKES)
        assert (await get(port)).is_success
        tasks.cancel_scope.cancel()


@pytest.mark.system
async def test_one_client_gets_only_its_share_of_handshakes(monkeypatch):
    monkeypatch.setattr(https, "HANDSHAKES_OF_CLIENT", https.Rate(per_s=0.001, burst=3))
    async with serving() as port:
        for _ in range(3):
            await handshake(port, source="127.0.0.2")
        with pytest.raises(ENDED):
            await handshake(port, source="127.0.0.2")
        assert (await get(port)).is_success


@pytest.mark.system
async def test_without_plain_metrics_a_new_speaker_finds_the_bgp_sessions_in_status():
    async def status(params):
        assert params == {"view": "brief"}
        states = {"198.18.0.1:179": "active", "198.18.0.2:179": "established"}
        return msgspec.json.encode(
            {"peers": [PeerStatus(peer, 1, 2, state, "") for peer, state in states.items()]}
        )

    async def list_page(_path, _kind, label_selector):
        asked.append(label_selector)
        return SimpleNamespace(items=[])

    asked = []
    pages = Pages(registry=CollectorRegistry(), ready=str, healthy=str, status=status, serves_metrics=False)
    with listen(HOST, 0) as listener:
        scraper = SessionScraper(
            SimpleNamespace(list_page=list_page),
            namespace="lb",
            port=listener.getsockname()[1],
            pods_on=lambda _: [Pod()],
        )
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(serve, pages, listener)
            assert await scraper.scrape_until({"n2": HOST}, bool) == OtherSession("n2", "198.18.0.2:179")
            tasks.cancel_scope.cancel()
    assert (scraper.silent, asked) == ([], ["metallb.io/node in (n2)"])


@pytest.mark.system
@pytest.mark.parametrize("reset", [False, True])
@pytest.mark.parametrize(
    "sent",
    [
        None,
        b"junk\r\n\r\n",
        b"GET /status HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer good\r\n\r\n",
    ],
    ids=["no TLS", "no HTTP", "404", "401", "200"],
)
async def test_an_ended_connection_frees_its_buffers_without_a_full_collection(monkeypatch, sent, reset):
    alive = weakref.WeakSet()
    made = sslproto.SSLProtocol.connection_made

    def note_connection(protocol, transport):
        alive.add(protocol)
        made(protocol, transport)

    def collect_young_and_see_if_freed():
        gc.collect(0)
        return not alive

    monkeypatch.setattr(sslproto.SSLProtocol, "connection_made", note_connection)
    gc.disable()
    try:
        async with serving() as port:
            async with await anyio.connect_tcp(HOST, port) as plain:
                plain.extra(SocketAttribute.raw_socket).setsockopt(
                    socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", reset, 0)
                )
                await until(lambda: alive)
                gc.collect(1)  # the connection is in the oldest generation now
                stream = plain
                if sent:
                    stream = await TLSStream.wrap(plain, server_side=False, ssl_context=unverified())
                await stream.send(sent or b"GET / HTTP/1.1\r\n\r\n")
                with contextlib.suppress(*ENDED):
                    await stream.receive()
            await until(collect_young_and_see_if_freed)
    finally:
        gc.enable()


BAD_CHUNK = b"GET /metrics HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"


@pytest.mark.system
async def test_bad_chunks_on_more_connections_than_are_kept_leave_the_port_working(caplog):
    with capture_logs() as lines:
        async with serving() as port, contextlib.AsyncExitStack() as held:
            for _ in range(18):
                plain = await held.enter_async_context(await anyio.connect_tcp(HOST, port))
                stream = await TLSStream.wrap(plain, server_side=False, ssl_context=unverified())
                await stream.send(BAD_CHUNK)
                assert (await stream.receive()).startswith(b"HTTP/1.1 400 ")
            assert (await get(port)).is_success
    assert [line["event"] for line in lines] == ["secureMetricsListening"]
    assert {each.getMessage() for each in caplog.records if each.levelname in ("WARNING", "ERROR")} == {
        "Invalid HTTP request received."
    }


@pytest.mark.system
async def test_a_bad_chunk_on_the_plain_port_logs_no_traceback(caplog):
    checked = anyio.Event()
    pages = Pages(registry=CollectorRegistry(), ready=checked.set, healthy=str)
    with listen(HOST, 0) as listener:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(serve, pages, listener)
            async with await anyio.connect_tcp(*listener.getsockname()) as stream:
                await stream.send(BAD_CHUNK.replace(b"/metrics", b"/readyz"))
                assert (await stream.receive()).startswith(b"HTTP/1.1 400 ")
            await until(checked.is_set)
            tasks.cancel_scope.cancel()
    assert [each.getMessage() for each in caplog.records if each.exc_info] == []


async def test_a_second_close_does_not_reach_the_tls_transport():
    closes = []
    transport = https._ClosedOnce(SimpleNamespace(is_closing=lambda: closes, close=lambda: closes.append(1)))
    transport.close()
    transport.close()
    assert transport.is_closing() == [1]


@pytest.mark.system
@pytest.mark.parametrize(
    ("owner", "name", "events"),
    [
        (https.RateLimit, "admit", ["secureMetricsUnavailable", "secureMetricsListening"]),
        (https.Certificates, "refresh_context", ["secureMetricsUnavailable"]),
        (reviews, "review", ["metricsReviewFailed"]),
    ],
    ids=["accept", "handshake", "review"],
)
@pytest.mark.filterwarnings(
    "ignore::ResourceWarning"
)  # the socket at the fault is closed with its last reference
async def test_an_unexpected_fault_is_one_line_and_the_port_works_again(monkeypatch, owner, name, events):
    def fault(*_, **__):
        raise ZeroDivisionError

    monkeypatch.setattr(https, "RETRY_S", 0.01)
    async with serving() as port:
        with capture_logs() as lines:
            with monkeypatch.context() as broken, contextlib.suppress(httpx2.TransportError):
                broken.setattr(owner, name, fault)
                assert (await get(port, "Bearer other")).status_code == 503
            await until(lambda: len(lines) == len(events))
            assert (await get(port)).is_success
    assert [line["event"] for line in lines] == events
    assert "ZeroDivisionError" in lines[0]["error"]


@pytest.mark.system
async def test_an_address_that_had_an_allowed_token_connects_during_a_flood(monkeypatch):
    monkeypatch.setattr(https, "HANDSHAKES", https.Rate(per_s=0.001, burst=2))
    async with serving() as port:
        assert (await get(port)).is_success
        await handshake(port, source="127.0.0.2")
        with pytest.raises(ENDED):
            await handshake(port, source="127.0.0.3")
        assert (await get(port)).is_success
