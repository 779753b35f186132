"""Asks every page of every Pod of an installation without a login, from wherever a stranger can be."""

import contextlib
import json
import sys
from pathlib import Path

import anyio

from cluster.objects import Pod
from tests.lab.support.services import SOON_S, wait
from vipring import httpapi
from vipring.daemon.server import REASON_WITHHELD

PATHS = [value for name, value in vars(httpapi).items() if name.isupper() and value.startswith("/")]
ASK = """
import http.client, json, ssl, sys
found = {}
for host, port, secure, path in json.loads(sys.argv[1]):
    tls = {"context": ssl._create_unverified_context()} if secure else {}
    connection = (http.client.HTTPSConnection if secure else http.client.HTTPConnection)(host, port, timeout=30, **tls)
    if path == "/members" and sys.argv[2] == "mirrored":
        # After NAT, both ends of this connection are the same, so its socket looks like a local client's.
        connection.source_address = ("", port)
    connection.request("GET", path)
    answer = connection.getresponse()
    found[f"{host}:{port}{path}"] = [answer.status, answer.read().decode()]
print(json.dumps(found))
"""
MASQUERADE = """
table ip stranger {{
  chain input {{ type nat hook input priority 100; iifname != "lo" tcp dport 7472 counter snat to {address}; }}
}}
"""
"""Gives each caller the node's own address, as kube-proxy in IPVS mode does for a Service that leads to the node."""


def entrance(pod):
    """The words before a command that runs it in a Pod's network namespace, whose file only its node has mounted."""
    namespace = f"/run/netns/pod-{pod.metadata.uid.replace('-', '')[:10]}"
    for mounts in Path("/proc").glob("[0-9]*/mountinfo"):
        with contextlib.suppress(OSError):
            if (
                f" {namespace} ".encode() in mounts.read_bytes()
                and Path(f"{mounts.parent}/root{namespace}").exists()
            ):
                return ["nsenter", f"--net={mounts.parent}/root{namespace}"]
    raise AssertionError(f"the Pod {pod.metadata.name} has no network namespace")


def requests(pods):
    """All pages on the HTTP port. The HTTPS port limits handshakes, so it is asked only for two."""
    wanted = []
    for pod in pods:
        host = pod["status"]["podIP"]
        ports = {port["name"]: port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
        wanted += [(host, ports["monitoring"], False, path) for path in PATHS]
        if port := ports.get("metricshttps"):
            wanted += [(host, port, True, path) for path in (httpapi.METRICS, httpapi.STATUS)]
    return wanted


async def ask(enter, wanted, source="any"):
    """The status and the body of each answer, by URL. `enter` leads into the caller's network namespace."""
    done = await anyio.run_process(
        [*enter, sys.executable, "-IS", "-c", ASK, json.dumps(wanted), source], check=False
    )
    assert done.returncode == 0, done.stderr.decode()
    return json.loads(done.stdout)


async def assert_nothing_leaks(lab, namespace):
    """A tenant's Pod must run in the namespace `default`."""

    async def ready():
        pods, _ = await lab.api.list(
            f"/api/v1/namespaces/{namespace}/pods", dict, label_selector="app=metallb"
        )
        states = [
            state["ready"]
            for pod in pods
            for state in pod["status"].get("containerStatuses") or [{"ready": False}]
        ]
        return pods if all(states) else None

    pods = await wait(lab, ready, SOON_S, "all of vipring's Pods are ready")
    speakers = [pod for pod in pods if pod["spec"].get("hostNetwork")]
    tenants, _ = await lab.api.list(
        "/api/v1/namespaces/default/pods", Pod, field_selector="status.phase=Running"
    )
    tenant = entrance(tenants[0])
    answers = [await ask(lab.entrance("client"), requests(speakers)), await ask(tenant, requests(pods))]

    node = tenants[0].spec.node_name
    address = lab.node_address(node)
    of_node = [(address, 7472, False, path) for path in PATHS]
    await anyio.run_process(
        [*lab.entrance(node), "nft", "-f", "-"], input=MASQUERADE.format(address=address).encode()
    )
    try:
        answers += [await ask(lab.entrance("client"), of_node, "mirrored"), await ask(tenant, of_node)]
        assert {status for status, _ in (await ask(lab.entrance(node), of_node)).values()} == {200}
        _, rules = await lab.run(node, ["nft", "list", "table", "ip", "stranger"])
        assert int(rules.partition("counter packets ")[2].split()[0]) >= 2 * len(of_node)
    finally:
        await lab.run(node, ["nft", "delete", "table", "ip", "stranger"])

    for url, (status, body) in (answer for of_caller in answers for answer in of_caller.items()):
        if url.endswith((httpapi.HEALTHZ, httpapi.READYZ)):
            assert body.strip() in ("ok", REASON_WITHHELD), url
        else:
            assert status in (401, 403, 404), url
            assert not any(name in body for name in ("198.1", "default/", *lab.nodes)), url
    print(f"{sum(map(len, answers))} requests of strangers to {len(pods)} Pods")
