"""One kubeconfig, two clients: an API server sees the same of vipring as of kubectl, or neither gets through."""

import base64
import os
import shutil
import ssl
from pathlib import Path

import anyio
import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.api.client import ApiClient
from cluster.api.kubeconfig import kubeconfig_access, kubeconfig_paths
from cluster.errors import ClusterError
from tests.authorities import Pair, issue
from tests.unit.cluster.scripted import Answer, Request, ScriptedServer

WHOLE = """\
apiVersion: v1
kind: Config
current-context: lab
clusters:
- name: c
  cluster: {{{cluster}}}
users:
- name: u
  user: {{{user}}}
contexts:
- name: lab
  context: {{cluster: c, user: u}}
"""
TLS = "server: 'https://127.0.0.1:{port}', certificate-authority: ca.crt"
SAME = {
    "token": (TLS, "token: t0ken"),
    "empty fields": (f"{TLS}, proxy-url: , tls-server-name: ''", "token: t0ken, tokenFile: , as: , exec: "),
    "token file": (TLS, "tokenFile: token"),
    "token file beside a token": (TLS, "tokenFile: token, token: other"),
    "absent token file beside a token": (TLS, "tokenFile: absent, token: other"),
    "impersonation": (TLS, "token: t, as: jane, as-uid: '7', as-groups: [ops], as-user-extra: {a/b: [x]}"),
    "path": ("server: 'https://127.0.0.1:{port}/k8s/c-1/', certificate-authority: ca.crt", "token: t"),
    "query": ("server: 'https://127.0.0.1:{port}/k8s?a=b', certificate-authority: ca.crt", "token: t"),
    "base64 over lines": (
        "server: 'https://127.0.0.1:{port}', certificate-authority-data: \"{data}\"",
        "token: t",
    ),
    "no verification": (
        "server: 'https://127.0.0.1:{port}', insecure-skip-tls-verify: true",
        "token: t",
    ),
    "client certificate": (TLS, "client-certificate: me.crt, client-key: me.key"),
    "server's name": (f"{TLS}, tls-server-name: 127.0.0.1", "token: t"),
}
PLAIN = {
    "plain http": ("server: 'http://127.0.0.1:{port}'", "token: t0ken, as: jane"),
    "no scheme": ("server: '127.0.0.1:{port}', certificate-authority: ca.crt", "token: t0ken"),
}
NEITHER = {
    "groups without a user": (TLS, "token: t, as-groups: [ops]"),
    "CA and no verification": (f"{TLS}, insecure-skip-tls-verify: true", "token: t"),
    "another name": (f"{TLS}, tls-server-name: elsewhere", "token: t"),
    "absent CA": ("server: 'https://127.0.0.1:{port}', certificate-authority: absent", "token: t"),
    "absent token file": (TLS, "tokenFile: absent"),
    "certificate without a key": (TLS, "client-certificate: me.crt"),
    "no server": ("certificate-authority: ca.crt", "token: t"),
    "unknown proxy": (f"{TLS}, proxy-url: 'ftp://127.0.0.1:1'", "token: t"),
}


@pytest.fixture(scope="module")
def certificates() -> tuple[Pair, Pair, Pair]:
    ca = issue("kubernetes")
    return (
        ca,
        issue("api", ca, ca=False),
        issue("me", ca, ca=False, usages=(ExtendedKeyUsageOID.CLIENT_AUTH,)),
    )


def seen(request: Request) -> tuple[str, dict[str, str]]:
    who = ("authorization", "impersonate-")
    return request.path, {name: value for name, value in request.headers.items() if name.startswith(who)}


async def both(
    directory: Path, certificates: tuple[Pair, Pair, Pair], cluster: str, user: str, *, plain: bool = False
) -> list[tuple[str, dict[str, str]] | None]:
    """What the server saw of vipring and of kubectl; None where no answer came."""
    kubectl = os.environ.get("VIPRING_KUBECTL") or shutil.which("kubectl")
    if kubectl is None:
        pytest.fail("kubectl is missing; install it with: sudo apt-get install kubernetes-client")
    ca, server, me = certificates
    for name, data in (
        ("ca.crt", ca.pem),
        ("me.crt", me.pem),
        ("me.key", me.key_pem),
        ("token", b"of-file\n"),
    ):
        (directory / name).write_bytes(data)
    context = server.server_context()
    context.load_verify_locations(directory / "ca.crt")
    context.verify_mode = ssl.CERT_OPTIONAL
    found: list[tuple[str, dict[str, str]] | None] = []

    async def version(request: Request, answer: Answer) -> None:
        await answer.json({"major": "1", "minor": "35", "gitVersion": "v1.35.0"})

    async with ScriptedServer(version, None if plain else context) as api:
        data = base64.encodebytes(ca.pem).decode().replace("\n", "\\n")
        text = WHOLE.format(cluster=cluster.format(port=api.port, data=data), user=user)
        (directory / "config").write_text(text)
        environ = {"KUBECONFIG": f"{directory / 'absent'}:{directory / 'config'}", "HOME": str(directory)}
        try:
            async with ApiClient(
                kubeconfig_access(kubeconfig_paths(None, environ), environ=environ)
            ) as client:
                await client.raw("GET", "/version")
            found.append(seen(api.requests[-1]))
        except ClusterError:
            found.append(None)
        command = [kubectl, "version"]
        done = await anyio.run_process(command, check=False, env=environ)
        found.append(seen(api.requests[-1]) if done.returncode == 0 else None)
    return found


@pytest.mark.parametrize(("cluster", "user"), SAME.values(), ids=SAME.keys())
async def test_the_server_sees_the_same(
    cluster: str, user: str, tmp_path: Path, certificates: tuple[Pair, Pair, Pair]
) -> None:
    ours, theirs = await both(tmp_path, certificates, cluster, user)
    assert theirs is not None
    assert ours == theirs


@pytest.mark.parametrize(("cluster", "user"), PLAIN.values(), ids=PLAIN.keys())
async def test_over_plain_http_nobody_logs_in(
    cluster: str, user: str, tmp_path: Path, certificates: tuple[Pair, Pair, Pair]
) -> None:
    ours, theirs = await both(tmp_path, certificates, cluster, user, plain=True)
    assert theirs is not None
    assert ours == theirs
    assert "authorization" not in theirs[1]


@pytest.mark.parametrize(("cluster", "user"), NEITHER.values(), ids=NEITHER.keys())
async def test_neither_gets_through(
    cluster: str, user: str, tmp_path: Path, certificates: tuple[Pair, Pair, Pair]
) -> None:
    assert await both(tmp_path, certificates, cluster, user) == [None, None]
