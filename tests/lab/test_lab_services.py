"""The local test cluster: DaemonSets cover the nodes, and Services reach their Pods."""

import subprocess
import sys
from typing import get_args

import anyio
import msgspec
import pytest
from anyio.streams.buffered import BufferedByteReceiveStream

from chaos.lab.errors import LabError
from chaos.lab.lab import Lab
from chaos.lab.objects.pods import Pod
from chaos.lab.objects.services import Service
from chaos.lab.objects.workloads import DaemonSet
from chaos.lab.plan import CLIENT, PodNetwork
from cluster.errors import ApiError
from cluster.objects import Node
from tests.lab.support.services import (
    PODS,
    SETTINGS,
    SOON_S,
    delete,
    log,
    ready_on,
    service,
    shell_pod,
    until,
    visitors,
    wait,
)

pytestmark = [pytest.mark.timeout(120), pytest.mark.slow(seconds=35)]
VIPS = {"IPv4": "198.18.1.77", "IPv6": "2001:2:0:1:1::4d"}
SERVICES = "/api/v1/namespaces/default/services"
families = pytest.mark.parametrize("family", VIPS)


async def test_a_daemon_set_covers_the_nodes_and_rolls(lab: Lab) -> None:
    def daemons(word: str) -> dict[str, object]:
        spec = {"containers": [{"name": "d", "image": "debian:12", "command": ["sleep", word]}]}
        template = {
            "metadata": {"labels": {"app": "d"}},
            "spec": {**spec, "terminationGracePeriodSeconds": 0},
        }
        whole = {"selector": {"matchLabels": {"app": "d"}}, "template": template}
        return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "d"}, "spec": whole}

    async def running(word: str) -> bool:
        pods, _ = await lab.api.list(PODS, Pod, label_selector="app=d")
        return sorted((p.spec.node_name, p.ready, p.spec.containers[0].command[-1]) for p in pods) == [
            (name, True, word) for name in ("n1", "n2", "n3")
        ]

    await lab.apply(daemons("1000"))
    await wait(lab, lambda: running("1000"), SOON_S, "a daemon on each node")
    await lab.apply(daemons("2000"))
    await wait(lab, lambda: running("2000"), SOON_S, "the changed daemons on each node")
    path = "/apis/apps/v1/namespaces/default/daemonsets/d"
    await lab.api.delete(path)

    async def gone() -> bool:
        pods, _ = await lab.api.list(PODS, Pod, label_selector="app=d")
        return not pods

    await wait(lab, gone, SOON_S, "the daemons gone")
    with pytest.raises(ApiError):
        await lab.api.get(path, DaemonSet)


async def get(lab: Lab, host: str, address: str, port: int = 80) -> tuple[int, str]:
    url = f"http://[{address}]:{port}/" if ":" in address else f"http://{address}:{port}/"
    return await lab.run(host, ["curl", "-sS", "--max-time", "2", "-o", "-", "-D", "-", url])


async def announce(lab: Lab, vip: str, node: str) -> None:
    """Stand for the speakers: this node alone has the address, and its kernel answers who asks for it."""
    for name in lab.nodes:
        await lab.run(name, ["ip", "address", "delete", f"{vip}/{128 if ':' in vip else 32}", "dev", "eth0"])
    # Deprecated (preferred_lft 0), so that nothing else leaves the node from there.
    change = f"address add {vip} dev eth0 preferred_lft 0{' nodad' if ':' in vip else ''}"
    assert await lab.run(node, ["ip", *change.split()]) == (0, "")
    assert (await lab.run("client", ["ip", "neigh", "flush", "to", vip]))[0] == 0


@families
async def test_nginx_behind_a_service(lab: Lab, family: str) -> None:
    vip = VIPS[family]
    container = {
        "name": "nginx",
        "image": "nginx:1",
        "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1},
    }
    for node in ("n1", "n2"):
        spec = {"nodeName": node, "containers": [container], "terminationGracePeriodSeconds": 1}
        meta = {"name": f"web-{node}", "labels": {"app": "web"}}
        await lab.apply({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec})
    await lab.apply(service("web", 80, type="LoadBalancer", ipFamilies=[family]))
    await ready_on(lab, "web", ["n1", "n2"])
    path = f"{SERVICES}/web"
    status = {"status": {"loadBalancer": {"ingress": [{"ip": vip}]}}}
    await lab.api.patch(f"{path}/status", status, msgspec.Raw)
    await announce(lab, vip, "n3")

    async def both() -> bool:
        answers = [await get(lab, "client", vip) for _ in range(8)]
        return {"X-Pod: web-n1", "X-Pod: web-n2"} <= {
            line.strip() for code, text in answers if code == 0 for line in text.splitlines()
        }

    await wait(lab, both, SOON_S, "both Pods answer through the VIP on a third node")
    answer = await get(lab, "client", vip)
    assert "200 OK" in answer[1]
    assert "Welcome to nginx!" in answer[1]

    spec = (await lab.api.get(path, Service)).spec
    assert (await get(lab, "n3", spec.cluster_ip))[0] == 0
    third = lab.plan.node("n3")
    node_address = str(third.address6 if family == "IPv6" else third.address)
    assert (await get(lab, "client", node_address, spec.ports[0].node_port))[0] == 0
    where = f"[{spec.cluster_ip}]" if family == "IPv6" else spec.cluster_ip
    await lab.apply(shell_pod("asks", f"curl -sS --max-time 2 http://{where}/ && echo done", nodeName="n3"))
    assert "Welcome to nginx!" in await log(lab, "asks"), "a Pod reaches the Service"

    await lab.api.patch(path, {"spec": {"externalTrafficPolicy": "Local"}}, msgspec.Raw)

    async def lost() -> bool:
        return (await get(lab, "client", vip))[0] == 28

    await wait(lab, lost, SOON_S, "no answer from a node without endpoints under policy Local")
    await announce(lab, vip, "n1")
    for _ in range(4):
        assert "X-Pod: web-n1" in (await get(lab, "client", vip))[1]
    client = CLIENT.address6 if family == "IPv6" else CLIENT.address

    async def kept() -> bool:
        return (await visitors(lab, "web-n1"))[-4:] == [str(client)] * 4

    # nginx writes the line after it has answered.
    await wait(lab, kept, SOON_S, "policy Local keeps the client's address")

    await delete(lab, "web-n1", "web-n2", "asks")

    async def refused() -> bool:
        return (await get(lab, "client", vip))[0] == 7

    await wait(lab, refused, SOON_S, "connections refused without any endpoint")
    await lab.api.delete(path)


_TALK = """
import socket, sys, time
s = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(0.2)
end, heard = time.monotonic() + float(sys.argv[2]), []
while time.monotonic() < end:
    s.sendto(b"x", (sys.argv[1], 7))
    try:
        word = s.recv(99).split()[0].decode()
        time.sleep(0.02)  # before the next question
    except OSError:
        continue
    if heard[-1:] != [word]:
        heard.append(word); print(word, flush=True)
    if len(heard) == 2:
        break
"""


@families
async def test_a_udp_client_that_keeps_its_port_is_led_to_an_endpoint_that_lives(
    lab: Lab, family: str
) -> None:
    vip = VIPS[family]
    for node in ("n1", "n2"):
        container = {"name": "talk", "image": "vipring/echo:v1"}
        spec = {"nodeName": node, "containers": [container], "terminationGracePeriodSeconds": 1}
        meta = {"name": f"talk-{node}", "labels": {"app": "talk" if node == "n1" else "later"}}
        await lab.apply({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec})
    ports = [{"name": "u", "port": 7, "protocol": "UDP"}]
    await lab.apply(
        service("talk", 7, type="LoadBalancer", ports=ports, externalIPs=[vip], ipFamilies=[family])
    )
    await ready_on(lab, "talk", ["n1"])
    await announce(lab, vip, "n3")
    client = await lab.client_exec([sys.executable, "-c", _TALK, vip, str(SOON_S)], stdout=subprocess.PIPE)
    assert client.stdout is not None
    words = BufferedByteReceiveStream(client.stdout)
    assert await words.receive_until(b"\n", 99) == b"talk-n1"
    await lab.api.patch(f"{PODS}/talk-n2", {"metadata": {"labels": {"app": "talk"}}}, msgspec.Raw)
    await ready_on(lab, "talk", ["n1", "n2"])
    await delete(lab, "talk-n1")
    with anyio.fail_after(SOON_S):
        assert await words.receive_until(b"\n", 99) == b"talk-n2"
        assert await client.wait() == 0
    await lab.api.delete("/api/v1/namespaces/default/services/talk")
    await delete(lab, "talk-n2")


@pytest.mark.parametrize("network", get_args(PodNetwork))
async def test_pods_reach_those_of_other_nodes_over_both_families(network: PodNetwork) -> None:
    async with Lab(2, settings=msgspec.structs.replace(SETTINGS, pod_network=network)) as lab:
        spec = {"nodeName": "n2", "containers": [{"name": "c", "image": "nginx:1"}]}
        await lab.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "asked"}, "spec": spec})
        asked = await until(lab, "asked", "is ready", lambda found: found.ready)
        assert len(asked.status.pod_ips) == 2
        urls = [f"[{each.ip}]" if ":" in each.ip else each.ip for each in asked.status.pod_ips]
        script = " && ".join(f"curl -sS --retry 9 --retry-connrefused -m 9 http://{url}/" for url in urls)
        await lab.apply(shell_pod("asks", f"{script} && echo done", nodeName="n1"))
        assert (await log(lab, "asks")).count("<h1>Welcome to nginx!</h1>") == len(urls)


async def test_a_lab_may_have_ipv4_alone() -> None:
    settings = msgspec.structs.replace(SETTINGS, ipv6=False)
    async with Lab(1, settings=settings) as lab:
        node = await lab.api.get("/api/v1/nodes/n1", Node)
        assert [a.address for a in node.status.addresses if a.type == "InternalIP"] == ["198.18.0.11"]
        await lab.apply(shell_pod("single", "sleep 1000"))
        found = await until(lab, "single", "is ready", lambda found: found.ready)
        assert [each.ip for each in found.status.pod_ips] == [found.status.pod_ip]
        with pytest.raises(LabError, match="this cluster is not configured for dual-stack services"):
            await lab.apply(service("two", 80, ipFamilyPolicy="RequireDualStack"))
