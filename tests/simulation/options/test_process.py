"""The options that all three processes have: their ports, who may read them, and the log's level."""

import logging
import socket
import ssl
from datetime import UTC, datetime

import anyio
import httpx2
import pytest

from chaos.lab.apiserver.tls import make_certificate
from vipring.daemon import server

pytestmark = [pytest.mark.system, pytest.mark.parametrize("program", ["speaker", "controller", "reporter"])]


@pytest.fixture(autouse=True)
def _remote_client(monkeypatch):
    """Any client on loopback would count as the node itself."""
    for check in ("is_own", "is_local"):
        monkeypatch.setattr(f"vipring.daemon.login.{check}", lambda client, server: False)


def free_port():
    with socket.create_server(("", 0)) as listener:
        return listener.getsockname()[1]


async def test_by_default_one_port_shows_everything_after_a_login(cluster, program):
    process = cluster.start(program)
    for path in ("/metrics", "/status", "/healthz"):
        assert (await process.get(path)).status_code == 200
    with pytest.raises(httpx2.ConnectError):
        await process.get("/metrics", port=9120, scheme="https")
    assert process.log_level == logging.INFO


async def test_plain_metrics_open_no_other_page(cluster, program):
    process = cluster.start(program, "--plain-metrics")
    assert (await process.get("/metrics", login=False)).status_code == 200
    assert (await process.get("/status", login=False)).status_code == 403


async def test_no_route_shows_a_stranger_anything(cluster, program, monkeypatch):
    served = []
    configure = server.server_config
    monkeypatch.setattr(server, "server_config", lambda app: served.append(app) or configure(app))
    process = cluster.start(program)
    await process.get("/healthz")
    (application,) = served
    paths = {route.path for route in application.routes}
    assert paths >= {"/healthz", "/readyz", "/metrics", "/status"}
    for path in paths:
        for query in ("", "?uid=", "?uid=other", "?view=brief", "?service=default/web"):
            answer = await process.get(path + query, login=False)
            if path in ("/healthz", "/readyz"):
                assert answer.text.strip() in ("ok", server.REASON_WITHHELD)
            else:
                assert (answer.status_code, answer.json()["reason"]) == (
                    403,
                    "OtherPod" if "other" in query else "NotShown",
                )
        assert (await process.get(f"{path}/", login=False)).status_code == 404


async def test_the_flags_move_and_restrict_the_pages(cluster, program):
    reviews = [("authentication.k8s.io", "tokenreviews"), ("authorization.k8s.io", "subjectaccessreviews")]
    cluster.api.rights[program] |= {("ClusterRole", *review, "create", "") for review in reviews}
    probe_port = free_port()
    process = cluster.start(
        program,
        "--port=7500",
        "--plain-metrics=false",
        "--secure-metrics-port=9120",
        "--status-from=198.18.0.0/24",
        f"--health-probe-port={probe_port}",
        "--log-level=error",
    )
    assert (await process.get("/metrics", port=7500)).status_code == 404
    assert (await process.get("/status", port=7500)).status_code == 403
    assert (await process.get("/healthz", host="127.0.0.1", port=probe_port)).status_code == 200
    assert (await process.get("/metrics", port=9120, scheme="https")).status_code == 401
    assert (
        "vipring_build_info" in (await process.get("/metrics", port=9120, scheme="https", token="any")).text
    )
    assert process.log_level == logging.ERROR
    with pytest.raises(httpx2.ConnectError):
        await process.get("/healthz", host="127.0.0.1", port=7500)


async def connects(process, authority, *, cipher="DEFAULT", curve=""):
    """Whether a client completes a handshake: with TLS 1.3 if it offers only one curve, and else with TLS 1.2."""
    context = ssl.create_default_context(cadata=authority)
    context.set_ciphers(cipher)
    if curve:
        context.set_ecdh_curve(curve)
    else:
        context.maximum_version = ssl.TLSVersion.TLSv1_2
    try:
        stream = await anyio.connect_tcp(
            process.address,
            9120,
            ssl_context=context,
            tls_hostname="metrics.test",
            tls_standard_compatible=False,
        )
    except ssl.SSLError, anyio.BrokenResourceError, anyio.EndOfStream:
        return False
    await stream.aclose()
    return True


async def test_the_tls_flags_decide_who_can_connect(cluster, program, tmp_path):
    certificate = make_certificate(["metrics.test"], datetime.now(UTC))
    (tmp_path / "tls.crt").write_text(certificate.certificate_pem)
    (tmp_path / "tls.key").write_text(certificate.key_pem)
    process = cluster.start(
        program,
        "--secure-metrics-port=9120",
        f"--metrics-cert-dir={tmp_path}",
        "--tls-min-version=VersionTLS12",
        "--tls-cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        "--tls-curve-preferences=23",
    )
    await process.get("/healthz")
    assert await connects(process, certificate.ca_pem, cipher="ECDHE-ECDSA-AES128-GCM-SHA256")
    assert not await connects(process, certificate.ca_pem, cipher="ECDHE-ECDSA-AES256-GCM-SHA384")
    assert await connects(process, certificate.ca_pem, curve="prime256v1")
    assert not await connects(process, certificate.ca_pem, curve="secp384r1")
