"""A spread Service under policy Local behind FRR, without BFD.

Its route leads only to a node that relays to its Pod.
"""

import json
import re
import secrets
import sys
from collections.abc import AsyncIterator

import anyio
import msgspec
import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.plan import FAR_CLIENT
from chaos.routed import Routing, Way
from chaos.stage import Stage
from election.order import digest
from tests.lab.support.bgp_cluster import address, announced_by, fetch, nginx
from tests.lab.support.services import SETTINGS, SOON_S, service, wait

pytestmark = pytest.mark.timeout(180)
BLOCK = "table ip block { chain out { type filter hook output priority 0; ct state untracked drop; }; }"
"""An output firewall that admits only tracked packets. It drops all that the relay sends."""


@pytest.fixture
async def lab() -> AsyncIterator[Lab]:
    async with Lab(3, settings=msgspec.structs.replace(SETTINGS, routers=("frr",), relay=True)) as running:
        await running.apply(install.manifest("namespace.yaml"))
        await running.apply([install.secret(secrets.token_hex(16)), Routing().config()])
        await running.apply(install.manifest("vipring.yaml"))
        await Stage(running).ring_is(running.nodes, 90)
        yield running


async def vipring(lab: Lab, *arguments: str) -> str:
    command = [sys.executable, "-m", "vipring", *arguments, "--kubeconfig", str(lab.kubeconfig)]
    return (await anyio.run_process(command, check=False)).stdout.decode()


async def annotate(lab: Lab, value: str) -> None:
    patch = {"metadata": {"annotations": {"vipring.io/spread": value}}}
    await lab.api.patch("/api/v1/namespaces/default/services/web", patch, msgspec.Raw)


async def test_the_next_hop_follows_the_annotation_a_death_and_the_relay(lab: Lab) -> None:
    stage = Stage(lab)
    (hop,) = Way(lab, Routing()).next_hops
    first, second, last = sorted(lab.nodes, key=lambda node: digest(node, hop))
    web = nginx("web", "server { listen 80; return 200 $remote_addr; }")
    web["spec"]["template"]["spec"]["nodeName"] = last
    await lab.apply([web, service("web", 80, type="LoadBalancer", externalTrafficPolicy="Local")])
    vip = await address(lab, "web")

    async def served_through(node: str, next_hop: str) -> None:
        async def served() -> bool:
            holds = any(each.address == hop and each.announcing for each in (await stage.status(node)).vips)
            answer = await fetch(lab, f"http://{vip}/", "--connect-timeout", "0.5")
            return (holds or next_hop != hop) and answer == str(FAR_CLIENT.address)

        await announced_by(lab, vip, next_hop)
        await wait(lab, served, SOON_S, f"the client is served through {node}, and the Pod sees its address")

    await served_through(last, last)
    await annotate(lab, "true")
    await served_through(first, hop)
    assert re.search(rf"{vip}  spread by {last} on \w+: {last} 100%", await vipring(lab, "explain", "web"))
    overview = json.loads(await vipring(lab, "status", "--json"))
    assert [row["shares"] for row in overview["addresses"] if row["address"] == vip] == [{last: 1.0}]
    assert "NotSpread" not in [each["id"] for each in overview["findings"]]

    await lab.power_off(first)
    await served_through(second, hop)

    code, said = await lab.run(second, ["nft", BLOCK])
    assert code == 0, said
    await served_through(last, last)
    assert f"{vip} has no floating next hop on {last}: " in await vipring(lab, "explain", "web")
