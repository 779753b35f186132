"""Who may read a process's pages, over real HTTP on loopback. tests/lab/support/strangers.py has real NAT."""

import base64
import json
import socket
from dataclasses import replace
from ipaddress import ip_network

import pytest

from tests.unit.vipring.daemon.serving import pages, served
from vipring.daemon.localsocket import is_local
from vipring.daemon.login import PROXY_HEADERS, Login
from vipring.daemon.poduid import own_pod_uid
from vipring.daemon.server import REASON_WITHHELD

pytestmark = pytest.mark.system

UID = "6f1f0c0e-5c4b-4b6e-9d0a-0123456789ab"
REMOTE = Login(pod_uid=UID, trusts_local=False)
OTHERS = [ip_network("198.18.0.0/24")]


@pytest.mark.parametrize(
    ("login", "target", "status"),
    [
        (REMOTE, f"/status?uid={UID}", 200),
        (REMOTE, f"/metrics?uid=old&uid={UID}", 200),
        (REMOTE, "/status", 403),
        (REMOTE, "/metrics", 403),
        (REMOTE, f"/status?uid={UID[:-1]}", 403),
        (REMOTE, "/status?uid=%C3%A4%FF", 403),
        (Login(trusts_local=False), "/status?uid=", 403),
        (replace(REMOTE, open_metrics=True), "/metrics", 200),
        (replace(REMOTE, open_metrics=True), "/status", 403),
        (replace(REMOTE, status_from=OTHERS), "/status", 403),
        (replace(REMOTE, status_from=OTHERS), f"/status?uid={UID}", 200),
        (Login(pod_uid=UID), "/status", 200),
    ],
    ids=str,
)
async def test_a_caller_with_an_own_address(login, target, status):
    async with served(replace(pages(None), login=login)) as client:
        assert (await client.get(target)).status_code == status


async def test_status_from_refuses_a_login_from_elsewhere_but_not_its_scrape(monkeypatch):
    monkeypatch.setattr("vipring.daemon.login.is_own", lambda client, server: False)
    async with served(replace(pages(None), login=replace(REMOTE, status_from=OTHERS))) as client:
        targets = (f"/status?uid={UID}", f"/metrics?uid={UID}", "/metrics")
        assert [(await client.get(target)).status_code for target in targets] == [403, 200, 403]


@pytest.mark.parametrize(
    ("pod_uid", "target", "status"),
    [
        *((UID, page, 403) for page in ("/status", "/journal", "/members")),
        (UID, "/status?uid=another", 403),
        (UID, f"/status?uid={UID}", 200),
        (UID, "/metrics", 200),
        ("", "/status", 200),
    ],
)
async def test_a_listed_network_needs_the_login_except_for_metrics_and_outside_a_pod(
    monkeypatch, pod_uid, target, status
):
    monkeypatch.setattr("vipring.daemon.login.is_own", lambda client, server: False)
    login = replace(REMOTE, pod_uid=pod_uid, status_from=[ip_network("127.0.0.0/8")])
    shown = pages(None)
    async with served(replace(shown, login=login, journal=shown.status, members=shown.status)) as client:
        assert (await client.get(target)).status_code == status


@pytest.mark.parametrize("header", PROXY_HEADERS)
async def test_a_proxy_on_the_node_needs_a_login(header):
    async with served(replace(pages(None), login=Login(pod_uid=UID))) as client:
        refused = await client.get("/status", headers={header: "any"})
        assert (await client.get(f"/status?uid={UID}", headers={header: "any"})).status_code == 200
    assert (refused.status_code, refused.json()["reason"]) == (403, "NotShown")
    assert "127.0.0.1" not in refused.text


async def test_a_dual_stack_listener_recognises_a_local_caller():
    async with served(replace(pages(None), login=Login(pod_uid=UID)), host="") as client:
        assert (await client.get("/status")).status_code == 200


async def test_only_a_login_gets_the_reason_of_a_probe():
    async with served(replace(pages("no session with 198.18.0.1"), login=REMOTE)) as client:
        withheld = await client.get("/readyz")
        shown = await client.get(f"/readyz?uid={UID}")
    assert (withheld.status_code, withheld.text) == (503, f"{REASON_WITHHELD}\n")
    assert (shown.status_code, shown.text) == (503, "no session with 198.18.0.1\n")


@pytest.mark.parametrize(("host", "family"), [("127.0.0.1", socket.AF_INET), ("::1", socket.AF_INET6)])
def test_only_the_socket_of_a_client_makes_a_caller_local(host, family):
    with (
        socket.create_server((host, 0), family=family) as server,
        socket.create_server((host, 0), family=family) as other_server,
        socket.create_connection(server.getsockname()[:2]) as client,
    ):
        target = server.getsockname()[:2]
        assert is_local(client.getsockname()[:2], target)
        # NAT keeps the source port, which a stranger can choose.
        assert not is_local(other_server.getsockname()[:2], target)
        assert not is_local(client.getsockname()[:2], other_server.getsockname()[:2])
        accepted, _ = server.accept()
        with accepted:
            assert not is_local(target, client.getsockname()[:2])
            # The client closes first, so its socket lingers.
            closed = client.getsockname()[:2]
            client.close()
        assert not is_local(closed, target)


def test_without_the_variable_the_uid_comes_from_the_token(tmp_path, monkeypatch):
    monkeypatch.setattr("vipring.daemon.poduid.SERVICE_ACCOUNT_DIR", tmp_path)
    in_pod = {"KUBERNETES_SERVICE_HOST": "198.18.0.1"}
    assert own_pod_uid(in_pod) == ""
    for token in ("opaque", "a.b.c", "a.W10.c"):
        (tmp_path / "token").write_text(token)
        assert own_pod_uid(in_pod) == ""
    claims = base64.urlsafe_b64encode(json.dumps({"kubernetes.io": {"pod": {"uid": UID}}}).encode())
    (tmp_path / "token").write_bytes(b"a." + claims.rstrip(b"=") + b".c")
    assert own_pod_uid(in_pod) == UID
    assert own_pod_uid(in_pod | {"VIPRING_POD_UID": "given"}) == "given"
