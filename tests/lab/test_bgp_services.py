"""Services by BGP as clusters have them: pods in a VXLAN, pods that move, an ingress controller."""

import contextlib
import sys
from collections.abc import AsyncIterator
from ipaddress import ip_address
from pathlib import Path

import msgspec
import pytest

from chaos.instruments.running import start_probe
from chaos.lab.lab import Lab
from chaos.lab.objects.services import Service
from chaos.lab.plan import FAR_CLIENT, ROUTED_POOL, ROUTED_POOL6
from chaos.stage import Stage
from tests.lab.support.bgp_cluster import address, announced_by, bgp_cluster, fetch, nginx
from tests.lab.support.services import PODS, SOON_S, service, shell, shell_pod

pytestmark = pytest.mark.timeout(120)
BIG_BYTES = 8_000_000
SERVICES = "/api/v1/namespaces/default/services"
ASK = """
import socket, sys
with socket.socket(type=getattr(socket, sys.argv[1])) as asker:
    asker.settimeout(5)
    asker.connect((sys.argv[2], 7000))
    asker.send(b"asked")
    print(asker.recv(100).decode(), end="")
"""


@pytest.fixture(scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with bgp_cluster() as running:
        yield running


async def set_policy(lab: Lab, name: str, value: str) -> None:
    path = f"{SERVICES}/{name}"
    await lab.api.patch(path, {"spec": {"externalTrafficPolicy": value}}, msgspec.Raw)


@contextlib.asynccontextmanager
async def routed_through(lab: Lab, vip: str, node: str) -> AsyncIterator[None]:
    """Choose the next hop in place of the router's hash. The routes that BGP installed stay as they are."""
    await shell(lab, "frr", f"ip route replace {vip} via {lab.node_address(node)} table 100")
    await shell(lab, "frr", f"ip rule add to {vip} table 100")
    try:
        yield
    finally:
        await shell(lab, "frr", f"ip rule del to {vip} table 100")


@pytest.mark.timeout(210)
async def test_a_download_reaches_a_pod_through_vxlan(lab: Lab) -> None:
    """Under policy Cluster it comes in at nodes without a pod too, and goes on in packets with less room."""
    site = "server { listen 80; root /tmp; add_header X-From $remote_addr; }"
    big = f"head -c {BIG_BYTES} /dev/zero >/tmp/big"
    await lab.apply(nginx("big", site, before=big))
    await lab.apply(service("big", 80, type="LoadBalancer"))
    vip = await address(lab, "big")
    await announced_by(lab, vip, *lab.nodes)
    [node] = await Stage(lab).ready_nodes("big")
    url = f"http://{vip}/big"

    def source(headers: str) -> str:
        return next((line.split()[1] for line in headers.splitlines() if line.startswith("X-From")), "")

    async def head() -> str:
        return source(await fetch(lab, url, "--head"))

    async def download() -> str:
        # Packets that are too big never arrive. The limit only has to tell that from a busy machine.
        options = "--max-time", "15", "-D", "-", "-o", "/dev/null", "-w", "%{size_download}"
        code, got = await lab.run(FAR_CLIENT.name, ["curl", "-sS", *options, url])
        assert code == 0, got
        assert got.endswith(str(BIG_BYTES)), got
        assert source(got), got
        return source(got)

    for other in lab.nodes:
        async with routed_through(lab, vip, other):
            # A speaker can advertise the route before its node has the Service's rules.
            await lab.wait(head, SOON_S, f"{other} passes a request on to the pod")
            sender = await download()
        assert (sender == str(lab.plan.node(other).pod_network[0])) == (other != node), f"through {other}"
    await set_policy(lab, "big", "Local")
    await announced_by(lab, vip, node)
    assert await download() == str(FAR_CLIENT.address)


async def test_a_service_of_both_families_is_reached_at_both_addresses(lab: Lab) -> None:
    await lab.apply(nginx("both", "server { listen 80; listen [::]:80; return 200 $remote_addr; }"))
    local = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
    await lab.apply(service("both", 80, **local, ipFamilyPolicy="RequireDualStack"))

    async def addresses() -> list[str]:
        ingress = (await lab.api.get(f"{SERVICES}/both", Service)).status.load_balancer.ingress
        return [entry.ip for entry in ingress if len(ingress) == 2]

    four, six = await lab.wait(addresses, SOON_S, "two addresses")
    assert (ip_address(four) in ROUTED_POOL, ip_address(six) in ROUTED_POOL6) == (True, True)

    async def reached() -> bool:
        seen = [await fetch(lab, url) for url in (f"http://{four}/", f"http://[{six}]/")]
        return seen == [str(FAR_CLIENT.address), str(FAR_CLIENT.address6)]

    await lab.wait(reached, SOON_S, "answers over IPv4 and IPv6, to the client's own address")


@pytest.mark.alone
async def test_next_hops_are_the_nodes_with_ready_pods(lab: Lab, tmp_path: Path) -> None:
    """Pods move one after the other, while a client asks all the time.

    It loses at most what is under way when a route changes.
    """
    stage = Stage(lab)
    path = "/apis/apps/v1/namespaces/default/deployments/moving"
    await lab.apply(nginx("moving", "server { listen 80; return 200; }"))
    await lab.apply(service("moving", 80, type="LoadBalancer", externalTrafficPolicy="Local"))
    vip = await address(lab, "moving")

    async def follows(count: int, without: str = "") -> list[str]:
        async def ready() -> list[str]:
            nodes = await stage.ready_nodes("moving")
            return nodes if len(nodes) == count and without not in nodes else []

        nodes = await lab.wait(ready, SOON_S, f"{count} pods ready") if count else []
        await announced_by(lab, vip, *nodes)
        return nodes

    for count in (1, 3, 2):
        await lab.api.patch(path, {"spec": {"replicas": count}}, msgspec.Raw)
        nodes = await follows(count)
    probe = await start_probe(
        lab.far_client_exec, tmp_path / "probe", "http", vip, 80, rate=200, timeout_s=0.9
    )
    for node in nodes:
        await stage.cordon(node, True)
        [moved] = [pod for pod in await stage.pods("app=moving") if pod.spec.node_name == node]
        await lab.api.delete(f"{PODS}/{moved.metadata.name}")
        await follows(2, without=node)
        await stage.cordon(node, False)
    await probe.stop()
    record = probe.record()
    lost = {sent.number for sent in record.sent} - {answer.number for answer in record.answered}
    # The router may send the rest of a connection to another node then. A node without a pod would cost far more.
    assert len(lost) < len(record.sent) / 100
    await lab.api.patch(path, {"spec": {"replicas": 0}}, msgspec.Raw)
    await follows(0)


async def test_an_ingress_controller_has_http_tcp_and_udp_on_one_address(lab: Lab) -> None:
    await lab.apply(nginx("site", 'server { listen 80; return 200 "site"; }'))
    await lab.apply(service("site", 80))
    await lab.apply(
        {**shell_pod("echo", ""), "spec": {"containers": [{"name": "echo", "image": "vipring/echo"}]}}
    )
    await lab.apply(service("echo", 7, ports=[port("tcp", 7, "TCP"), port("udp", 7, "UDP")]))
    site, echo = [await cluster_ip(lab, name) for name in ("site", "echo")]
    streams = " ".join(f"server {{ listen 7000{kind}; proxy_pass {echo}:7; }}" for kind in ("", " udp"))
    await lab.apply(
        nginx("ingress", f"server {{ listen 80; location / {{ proxy_pass http://{site}; }} }}", streams)
    )
    ports = [port("http", 80, "TCP"), port("tcp", 7000, "TCP"), port("udp", 7000, "UDP")]
    await lab.apply(service("ingress", 80, type="LoadBalancer", ports=ports))
    vip = await address(lab, "ingress")
    await announced_by(lab, vip, *lab.nodes)

    async def answers() -> bool:
        asked = [(sys.executable, "-c", ASK, kind, vip) for kind in ("SOCK_STREAM", "SOCK_DGRAM")]
        got = [(await lab.run(FAR_CLIENT.name, command))[1] for command in asked]
        return [await fetch(lab, f"http://{vip}"), *got] == ["site", "echo asked", "echo asked"]

    await lab.wait(answers, SOON_S, "HTTP, TCP and UDP are answered")


def port(name: str, number: int, protocol: str) -> dict[str, object]:
    return {"name": name, "port": number, "protocol": protocol}


async def cluster_ip(lab: Lab, name: str) -> str:
    return (await lab.api.get(f"{SERVICES}/{name}", dict))["spec"]["clusterIP"]
