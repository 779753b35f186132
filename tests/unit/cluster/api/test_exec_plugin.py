"""Logins by a kubeconfig's `exec` plugin, with real programs and a real TLS server."""

import base64
import json
import ssl

import anyio
import pytest
from anyio.streams.tls import TLSAttribute
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.api.client import ApiClient
from cluster.api.kubeconfig import kubeconfig_access
from cluster.errors import CredentialsError
from tests.authorities import issue
from tests.unit.cluster.scripted import ScriptedServer

pytestmark = pytest.mark.system
VERSION = "client.authentication.k8s.io/v1"
CA = issue("ca")
PAST = "2000-01-01T00:00:00Z"
SCRIPT = """#!/bin/sh
cd "$(dirname "$0")"
echo "$KUBERNETES_EXEC_INFO" >> runs
echo "$PROMPT" >&2
cat "answer-$(wc -l < runs)"
"""


@pytest.fixture
def kubeconfig(tmp_path):
    """Write a kubeconfig whose plugin gives one of `statuses` in each run, and fails after the last."""

    def write(server, *statuses, **settings):
        program = tmp_path / "login"
        program.write_text(SCRIPT)
        program.chmod(0o755)
        for number, status in enumerate(statuses, 1):
            answer = {"apiVersion": VERSION, "kind": "ExecCredential", "status": status}
            (tmp_path / f"answer-{number}").write_text(json.dumps(answer))
        (tmp_path / "ca.crt").write_bytes(CA.pem)
        prompt = {"name": "PROMPT", "value": "enter the code"}
        plugin = {"apiVersion": VERSION, "command": "./login", "env": [prompt], **settings}
        extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "lab"}}
        cluster = {"server": server, "certificate-authority": "ca.crt", "extensions": [extension]}
        entries = {
            "current-context": "lab",
            "contexts": [{"name": "lab", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": {"exec": plugin}}],
        }
        file = tmp_path / "config"
        file.write_text(json.dumps(entries))
        return [file]

    return write


def runs(tmp_path):
    return [json.loads(line) for line in (tmp_path / "runs").read_text().splitlines()]


def certificate(name):
    pair = issue(name, CA, ca=False, usages=(ExtendedKeyUsageOID.CLIENT_AUTH,))
    return {"clientCertificateData": pair.pem.decode(), "clientKeyData": pair.key_pem.decode()}


def server_that_refuses(refused, seen):
    """It answers 401 to the token or the certificate's name `refused`, and notes every login in `seen`."""

    async def handler(request, answer):
        shown = answer.stream.extra(TLSAttribute.peer_certificate)
        name = (
            shown["subject"][0][0][1] if shown else request.headers["authorization"].removeprefix("Bearer ")
        )
        seen.append(name)
        await (answer.status(401, "Unauthorized") if name == refused else answer.json({}))

    context = issue("api", CA, ca=False).server_context()
    context.load_verify_locations(cadata=CA.pem.decode())
    context.verify_mode = ssl.CERT_OPTIONAL
    return ScriptedServer(handler, context)


def test_a_command_prompts_once_and_also_into_a_pipe(kubeconfig, tmp_path, capfd):
    paths = kubeconfig("https://127.0.0.1:1", {"token": "t"}, provideClusterInfo=True)
    kubeconfig_access(paths)
    kubeconfig_access(paths)
    assert capfd.readouterr() == ("", "enter the code\n")
    cluster = {
        "server": "https://127.0.0.1:1",
        "certificate-authority-data": base64.b64encode(CA.pem).decode(),
        "config": {"audience": "lab"},
    }
    assert [run["spec"] for run in runs(tmp_path)] == [{"interactive": False, "cluster": cluster}]


@pytest.mark.parametrize("status", [certificate, lambda name: {"token": name}], ids=["certificate", "token"])
async def test_refused_requests_share_one_renewal(kubeconfig, tmp_path, status):
    seen = []
    async with server_that_refuses("old", seen) as server:
        access = kubeconfig_access(kubeconfig(server.url, status("old"), status("new")))
        async with ApiClient(access) as client, anyio.create_task_group() as tasks:
            for _ in range(5):
                tasks.start_soon(client.raw, "GET", "/x")
    assert (seen.count("new"), len(runs(tmp_path))) == (5, 2)


async def test_concurrent_requests_survive_a_second_change_of_the_certificate(kubeconfig):
    seen = []
    async with server_that_refuses("", seen) as server:
        access = kubeconfig_access(kubeconfig(server.url, *map(certificate, "abc")))
        async with ApiClient(access) as client:
            for last in (False, False, True):
                async with anyio.create_task_group() as tasks:
                    for _ in range(3):
                        tasks.start_soon(client.raw, "GET", "/x")
                assert last or access.plugin.renew(access.plugin.credential)
    assert "".join(seen) == "aaabbbccc"


async def test_an_expired_certificate_is_never_sent(kubeconfig):
    seen = []
    expired = certificate("old") | {"expirationTimestamp": PAST}
    async with server_that_refuses("", seen) as server:
        access = kubeconfig_access(kubeconfig(server.url, expired, expired, certificate("new")))
        async with ApiClient(access) as client:
            await client.raw("GET", "/x")
    assert seen == ["new"]


async def test_a_failed_renewal_is_reported_and_tried_again(kubeconfig, tmp_path):
    async with (
        server_that_refuses("old", []) as server,
        ApiClient(kubeconfig_access(kubeconfig(server.url, {"token": "old"}))) as client,
    ):
        with pytest.raises(CredentialsError, match="failed with exit status 1"):
            await client.raw("GET", "/x")
        kubeconfig(server.url, {}, {}, {"token": "new"})
        assert await client.raw("GET", "/x") == b"{}"
    assert len(runs(tmp_path)) == 3


@pytest.mark.parametrize(
    ("status", "settings", "why"),
    [
        ({}, {}, "gave neither token nor certificate"),
        ({"clientCertificateData": "S3cret"}, {}, "gave only one of certificate and key"),
        ({"token": "S3cret\n"}, {}, "gave a token that is not one line"),
        ("S3cret", {}, f"printed no ExecCredential of {VERSION}"),
        ({"token": "t"}, {"apiVersion": "v0"}, 'exec.apiVersion is "v0"; allowed: '),
        ({"token": "t"}, {"interactiveMode": "Always"}, "the standard input is no terminal"),
        ({"token": "t"}, {"command": "./ca.crt"}, "cannot be run"),
        ({"token": "t"}, {"command": ""}, "exec.command is not set"),
    ],
)
def test_a_bad_plugin_gets_one_line_without_its_output(kubeconfig, status, settings, why):
    with pytest.raises(CredentialsError) as caught:
        kubeconfig_access(kubeconfig("https://127.0.0.1:1", status, **settings))
    assert why in str(caught.value)
    assert "S3cret" not in str(caught.value)
