"""Which API servers are trusted: exactly those that kubectl trusts, each asked over the same certificates."""

import base64
import os
import shutil
from collections.abc import Callable
from ipaddress import ip_network
from pathlib import Path

import anyio
import msgspec
import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from cluster.api.client import ApiClient
from cluster.api.credentials import in_cluster_access
from cluster.errors import ClusterError
from tests.authorities import Pair, issue
from tests.unit.cluster.scripted import Answer, Request, ScriptedServer

Case = tuple[list[Pair], list[Pair]]
"""What ca.crt holds, and the certificates that the server shows."""


def rotated(old_ids: bool, new_ids: bool, *, new_first: bool, signed_by_new: bool) -> Case:
    old = issue("kubernetes", days=(-2000, 1000), key_ids=old_ids)
    new = issue("kubernetes", days=(-2, 3000), key_ids=new_ids)
    signer, ids = (new, new_ids) if signed_by_new else (old, old_ids)
    return [new, old] if new_first else [old, new], [issue("api", signer, ca=False, key_ids=ids)]


def renewed(**options: bool) -> Case:
    """A CA that was renewed with its key, while the server's certificate is still from before."""
    old = issue("kubernetes", **options)
    server = issue("api", old, ca=False, issuer_serial=True)
    return [issue("kubernetes", key=old.key)], [server]


def chain(*anchors: int, shown: int) -> Case:
    """Anchors among server (0), intermediate (1), root (2); the server shows the first `shown` of them."""
    root = issue("corp root")
    between = issue("kubernetes-ca", root)
    everything = [issue("api", between, ca=False), between, root]
    return [everything[anchor] for anchor in anchors], everything[:shown]


def direct(**options: object) -> Case:
    ca = issue("kubernetes")
    return [ca], [issue("api", ca, ca=False, **options)]


def unrelated(name: str) -> Case:
    return [issue(name)], [issue("api", issue("kubernetes"), ca=False)]


def limited(*more: x509.ExtensionType, days: tuple[int, int] = (-1, 30)) -> Case:
    """Two CAs of one name, so that OpenSSL picks the wrong one; the right one may not sign this."""
    ca = issue("kubernetes", key_ids=False, more=more, days=days)
    other = issue("kubernetes", key_ids=False, days=(-1, 3000))
    return [other, ca], [issue("api", ca, ca=False, key_ids=False)]


NO_SIGNING = x509.KeyUsage(True, False, False, False, False, False, True, False, False)
OTHER_NAMES = x509.NameConstraints([x509.DNSName("example.org")], [x509.IPAddress(ip_network("0.0.0.0/0"))])

TRUSTED: dict[str, Callable[[], Case]] = {
    "root and intermediate, the server shows itself": lambda: chain(1, 2, shown=1),
    "root, the server shows a chain": lambda: chain(2, shown=2),
    "intermediate only": lambda: chain(1, shown=1),
    "intermediate only, the server shows a chain": lambda: chain(1, shown=2),
    "the server's own certificate": lambda: chain(0, shown=1),
    "renewed with its key": renewed,
    **{
        f"rotated: ids {old}/{new}, new first {first}, signed by new {by_new}": (
            lambda old=old, new=new, first=first, by_new=by_new: rotated(
                old, new, new_first=first, signed_by_new=by_new
            )
        )
        for old, new in ((False, True), (False, False), (True, True))
        for first in (False, True)
        for by_new in (False, True)
    },
}

REFUSED: dict[str, Callable[[], Case]] = {
    "unrelated CA": lambda: unrelated("another"),
    "unrelated CA of the same name": lambda: unrelated("kubernetes"),
    "the root's certificate alone, without the intermediate": lambda: chain(2, shown=1),
    "wrong address": lambda: direct(host="127.0.0.2"),
    "no name but the common name": lambda: direct(host=""),
    "expired": lambda: direct(days=(-30, -1)),
    "not valid yet": lambda: direct(days=(1, 30)),
    "for clients": lambda: direct(usages=(ExtendedKeyUsageOID.CLIENT_AUTH,)),
    "expired CA": lambda: limited(days=(-30, -1)),
    "signed by what may not sign": lambda: limited(NO_SIGNING),
    "signed by a CA for other names": lambda: limited(OTHER_NAMES),
}


async def version(request: Request, answer: Answer) -> None:
    await answer.json({"major": "1", "minor": "35", "gitVersion": "v1.35.0"})


async def verdicts(case: Case, directory: Path) -> tuple[bool, bool]:
    """Whether vipring and kubectl get an answer."""
    kubectl = os.environ.get("VIPRING_KUBECTL") or shutil.which("kubectl")
    if kubectl is None:
        pytest.fail("kubectl is missing; install it with: sudo apt-get install kubernetes-client")
    anchors, (server, *above) = case
    bundle = b"".join(anchor.pem for anchor in anchors)
    for name, data in (("token", b"t"), ("namespace", b"n"), ("ca.crt", bundle)):
        (directory / name).write_bytes(data)
    async with ScriptedServer(version, server.server_context(*above)) as api:
        environ = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(api.port)}
        ours = True
        try:
            async with ApiClient(in_cluster_access(environ, directory)) as client:
                await client.raw("GET", "/version")
        except ClusterError:
            ours = False
        cluster = {"server": api.url, "certificate-authority-data": base64.b64encode(bundle).decode()}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": {"token": "t"}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        }
        (directory / "config").write_bytes(msgspec.json.encode(config))
        command = [kubectl, "--kubeconfig", str(directory / "config"), "get", "--raw", "/version"]
        done = await anyio.run_process(command, check=False, env={"HOME": str(directory)})
    return ours, done.returncode == 0


@pytest.mark.parametrize("case", TRUSTED.values(), ids=TRUSTED.keys())
async def test_what_kubectl_trusts_is_trusted(case: Callable[[], Case], tmp_path: Path) -> None:
    assert await verdicts(case(), tmp_path) == (True, True)


@pytest.mark.parametrize("case", REFUSED.values(), ids=REFUSED.keys())
async def test_what_kubectl_refuses_is_refused(case: Callable[[], Case], tmp_path: Path) -> None:
    assert await verdicts(case(), tmp_path) == (False, False)
