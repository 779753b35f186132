"""BGP routers of the lab: a client behind them reaches Services whose addresses nodes announce."""

import contextlib
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from chaos.instruments.probe_figures import whole_s
from chaos.instruments.running import start_probe
from chaos.lab.lab import Lab
from chaos.lab.plan import FAR_CLIENT, FAR_NETWORK, NODE_ASN, ROUTED_POOL, ROUTER_ASN, ROUTERS, RouterKind
from chaos.lab.routers.bird import Bird
from chaos.lab.routers.config import Bfd, BgpNeighbour, RouterConfig
from chaos.lab.routers.gobgp import GoBgp
from chaos.lab.routers.router import Router
from tests.lab.support.services import SETTINGS, SOON_S, ready_on, service, visitors, wait

pytestmark = [pytest.mark.timeout(120), pytest.mark.slow(seconds=25)]
WEB = str(ROUTED_POOL[7])
ECHO = str(ROUTED_POOL[8])
NODES = ("n1", "n2")


@pytest.fixture(scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with Lab(3, settings=msgspec.structs.replace(SETTINGS, routers=("frr", "bird"))) as running:
        for node in NODES:
            web = {"image": "nginx:1", "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1}}
            await running.apply(pod("web", node, web))
            await running.apply(
                pod("echo", node, {"image": "vipring/echo", "env": [{"name": "NODE_NAME", "value": node}]})
            )
        await serve(running, "web", WEB, 80, "TCP")
        await serve(running, "echo", ECHO, 7, "UDP")
        yield running


def pod(app: str, node: str, container: dict[str, object]) -> dict[str, object]:
    meta = {"name": f"{app}-{node}", "labels": {"app": app}}
    spec = {"nodeName": node, "containers": [{"name": app, **container}], "terminationGracePeriodSeconds": 1}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec}


async def serve(lab: Lab, app: str, vip: str, port: int, protocol: str) -> None:
    ports = [{"port": port, "protocol": protocol}]
    await lab.apply(service(app, port, type="LoadBalancer", externalTrafficPolicy="Local", ports=ports))
    await ready_on(lab, app, NODES)
    status = {"status": {"loadBalancer": {"ingress": [{"ip": vip}]}}}
    await lab.api.patch(f"/api/v1/namespaces/default/services/{app}/status", status, msgspec.Raw)


def announcer(
    lab: Lab,
    node: str,
    directory: Path,
    vip: str = WEB,
    *,
    kind: type[Router] = GoBgp,
    bfd: Bfd | None = None,
) -> Router:
    """Announces an address from a node, as a speaker would."""
    routers = tuple(
        BgpNeighbour(
            address=str(r.address), asn=ROUTER_ASN, bfd=bfd, connect_retry_s=1, short_error_wait=True
        )
        for r in ROUTERS.values()
    )
    config = RouterConfig(
        asn=NODE_ASN, router_id=lab.node_address(node), neighbours=routers, networks=(f"{vip}/32",)
    )
    return kind(config, enter=lab.entrance(node), directory=directory / node)


async def connect(lab: Lab, kind: RouterKind) -> None:
    """Have a router connect to the nodes, instead of waiting for them: GoBGP takes its time."""
    nodes = tuple(
        BgpNeighbour(
            address=lab.node_address(node), asn=NODE_ASN, bfd=Bfd(), connect_retry_s=1, short_error_wait=True
        )
        for node in lab.nodes
    )
    router = lab.routers[kind]
    await router.reconfigure(replace(router.config, neighbours=nodes))


async def through(lab: Lab, kind: RouterKind, vip: str, *nodes: str) -> None:
    """Wait until a router's kernel has these nodes as next hops of an address, and no others."""

    async def there() -> bool:
        hops = (await lab.routers[kind].kernel_routes()).get(f"{vip}/32", frozenset())
        return hops == {lab.node_address(node) for node in nodes}

    await lab.wait(there, SOON_S, f"{kind} has a way to {vip} through {nodes}")


async def answers(lab: Lab, pods: set[str], what: str) -> None:
    """Wait until just these Pods answer the far client, each time from another port."""
    command = ["curl", "-sS", "--max-time", "1", "-o", "/dev/null", "-D", "-", f"http://{WEB}/"]

    async def there() -> bool:
        found = set()
        for _ in range(12):
            code, text = await lab.run(FAR_CLIENT.name, command)
            found |= {line.removeprefix("X-Pod: ") for line in text.splitlines() if "X-Pod" in line} or {
                str(code)
            }
        return found == pods

    await wait(lab, there, SOON_S, what)


async def test_nodes_learn_where_the_far_client_is(lab: Lab, tmp_path: Path) -> None:
    async with announcer(lab, "n1", tmp_path) as node:

        async def learnt() -> bool:
            paths = (await node.routes()).get(str(FAR_NETWORK), ())
            return {path.next_hop for path in paths} == {str(router.address) for router in ROUTERS.values()}

        await lab.wait(learnt, SOON_S, "both routers announce the far network")


@pytest.mark.parametrize("kind", ["frr", "bird"])
async def test_the_far_client_reaches_a_service_through_all_nodes_that_announce_it(
    lab: Lab, kind: RouterKind, tmp_path: Path
) -> None:
    both = {"web-n1", "web-n2"}
    await connect(lab, kind)
    back = ["ip", "route", "replace", "default", "via", str(ROUTERS[kind].far_address)]
    assert (await lab.run(FAR_CLIENT.name, back))[0] == 0
    path = "/api/v1/namespaces/default/services/web"
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(announcer(lab, "n1", tmp_path))
        async with announcer(lab, "n3", tmp_path):
            await through(lab, kind, WEB, "n1", "n3")
            await lab.api.patch(path, {"spec": {"externalTrafficPolicy": "Cluster"}}, msgspec.Raw)
            await answers(lab, both, "both Pods answer, also through a node without one")
        await stack.enter_async_context(announcer(lab, "n2", tmp_path))
        await through(lab, kind, WEB, "n1", "n2")
        await lab.api.patch(path, {"spec": {"externalTrafficPolicy": "Local"}}, msgspec.Raw)

        async def kept() -> bool:
            await answers(lab, both, "the router spreads connections over both nodes")
            seen = [await visitors(lab, f"web-{node}") for node in NODES]
            return all(each[-1:] == [str(FAR_CLIENT.address)] for each in seen)

        await wait(lab, kept, SOON_S, "Pods see the far client's own address under policy Local")
    await through(lab, kind, WEB)


async def test_routers_forget_a_node_without_power(lab: Lab, tmp_path: Path) -> None:
    """BFD finds out long before the hold time ends; what goes through the other node loses nothing."""
    flows = 20
    async with (
        announcer(lab, "n1", tmp_path, ECHO, kind=Bird, bfd=Bfd()),
        announcer(lab, "n2", tmp_path, ECHO, kind=Bird, bfd=Bfd()),
    ):
        for kind in lab.routers:
            await connect(lab, kind)
            await through(lab, kind, ECHO, "n1", "n2")
            for node in NODES:

                async def watched(kind: RouterKind = kind, node: str = node) -> bool:
                    return (await lab.routers[kind].sessions())[lab.node_address(node)].bfd == "up"

                await lab.wait(watched, SOON_S, f"{kind} watches {node}")
        probe = await start_probe(
            lab.far_client_exec, tmp_path / "probe", "udp", ECHO, 7, rate=250, flows=flows
        )

        async def steady() -> bool:
            return probe.steady(1.0)

        await lab.wait(steady, SOON_S, "answers")
        fault = await lab.power_off("n1")
        try:
            for kind in lab.routers:
                await through(lab, kind, ECHO, "n2")
            await lab.wait(steady, SOON_S, "answers without n1")
            await probe.stop()
        finally:
            await lab.power_on("n1")
        for kind in lab.routers:
            await through(lab, kind, ECHO, "n1", "n2")

    record = probe.record()
    before = {answer.number % flows: answer.by for answer in record.answered if answer.at < fault}
    assert set(before.values()) == {"n1", "n2"}
    lost = {sent.number for sent in record.sent} - {answer.number for answer in record.answered}
    assert {before[number % flows] for number in lost} == {"n1"}
    assert 0 < whole_s(record, since=fault) < 10
