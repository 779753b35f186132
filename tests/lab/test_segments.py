"""Nodes of a real lab that lose one of their two segments, also with a speaker of the release in the ring."""

import json
from functools import partial
from ipaddress import ip_network
from typing import Any

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, read_page, until
from election.order import digest
from vipring import manifests

POOLS = ("198.18.1.0/24", "198.19.0.128/27")
"""On the nodes' data network, and on the one that the ring runs on."""
NODES = ("n1", "n2", "n3")
DATA, MGMT = (
    next(str(one) for one in ip_network(pool) if min(NODES, key=lambda node: digest(node, str(one))) == "n1")
    for pool in POOLS
)
"""An address in each, of which n1 is the owner."""


async def vips(stage: Stage) -> dict[str, dict[str, Any]]:
    """Each address as every speaker sees it, by node."""
    found: dict[str, dict[str, Any]] = {}
    for node, pod in (await stage.speaker_pods()).items():
        for vip in json.loads(await read_page(stage.lab, pod))["vips"]:
            by_node = found.setdefault(vip["address"], {})
            by_node[node] = vip
    return found


async def announced(stage: Stage, address: str, *, but: str = "") -> bool:
    """Whether all agree on who owns an address, another node than `but`, and that one alone announces it."""
    seen = (await vips(stage)).get(address, {})
    owners = {vip["owner"] for vip in seen.values()}
    announcing = [node for node, vip in seen.items() if vip["announcing"]]
    return len(seen) == len(stage.nodes) and announcing == [*owners] and but not in owners


async def owned(stage: Stage, node: str) -> bool:
    """Whether a node owns both addresses, as every speaker sees it."""
    seen = await vips(stage)
    return {vip["owner"] for address in (DATA, MGMT) for vip in seen[address].values()} == {node}


async def all_announced(stage: Stage, *, but: str = "") -> None:
    for address in (DATA, MGMT):
        there = partial(announced, stage, address, but=but)
        await until(f"{address} is not announced by one that all agree on", there, 60)


async def test_a_segment_that_is_dead_for_all_takes_no_address_of_another_with_it() -> None:
    async with Lab(3, settings=LabSettings(internal_network="mgmt", ipv6=False)) as lab:
        stage = Stage(lab)
        await install_and_wait(stage)

        async def left_alone() -> bool:
            seen = (await vips(stage))[DATA].values()
            return all(set(vip["excluded"].values()) == {"segmentLost"} and not vip["owner"] for vip in seen)

        assert await owned(stage, "n1")
        before = (await vips(stage))[MGMT]
        for node in stage.nodes:
            await lab.disconnect(node)
        await until(f"{DATA} has an owner", left_alone, 60)
        assert {node: vip["since"] for node, vip in (await vips(stage))[MGMT].items()} == {
            node: vip["since"] for node, vip in before.items()
        }, "it has not moved"
        assert await announced(stage, MGMT)
        for node in stage.nodes:
            await lab.connect(node)
        await all_announced(stage)


async def install_and_wait(stage: Stage) -> None:
    """An address on each network, announced."""
    lab = stage.lab
    await lab.apply(install.manifest("namespace.yaml"))
    await lab.apply(manifests.documents(install.vipring()))
    await lab.apply([install.secret(install.random_key())])
    await lab.apply(manifests.documents(install.pool_config(*POOLS)))
    await lab.apply(install.echo_objects(stage.nodes, {"data": (DATA,), "mgmt": (MGMT,)}))
    await stage.ring_is(stage.nodes, 90)
    await all_announced(stage)
