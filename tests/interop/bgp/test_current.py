"""The current FRR, as docs/reference/bgp.md configures it. .ci/run names the first test."""

import os

import pytest

from chaos.lab.routers import manual
from chaos.lab.routers.frr import Frr
from speaker.bgp.peer import RESTART_S
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import SOON_S, V4, becomes, config, stage
from tools import routers

pytestmark = [pytest.mark.interop, pytest.mark.anyio, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def current(monkeypatch):
    monkeypatch.setenv("PATH", str(routers.current()), prepend=os.pathsep)


async def forwarding(on, nodes):
    """Start the router and a speaker. Returns the peer's entry in the ConfigMap."""
    example = manual.router_config("frr", [nodes], bfd=False)
    router = Frr(example, enter=on.network.hosts["frr"].enter, directory=on.directory / "frr")
    on.routers["frr"] = await on.stack.enter_async_context(router)
    assert int((await router.command("show version")).split()[1].split(".")[0]) >= 10
    peer = on.peer("frr", asn=manual.ROUTER_ASN, my_asn=manual.NODE_ASN)
    on.start(peer)
    await becomes(lambda: on.in_kernel("frr"), {V4}, 60)
    return peer


async def renewed(on, hold_time_s):
    """Wait for a session with this hold time, and for its routes. Returns its status."""
    key = on.key("frr")
    await becomes(lambda: on.speaker.peers.get(key, {}).get("hold_time_s"), hold_time_s, RESTART_S + SOON_S)
    await becomes(lambda: on.stale("frr"), set())
    await becomes(lambda: on.in_kernel("frr"), {V4})
    return on.speaker.peers[key]


async def test_a_listed_node_keeps_its_routes_through_a_restart_and_an_edit(tmp_path):
    async with stage(["frr"], tmp_path) as on:
        peer = await forwarding(on, on.address(NODE))
        lost = await on.watch("frr")
        on.speaker.end()
        await becomes(lambda: on.stale("frr"), {V4})
        on.start(peer)
        await renewed(on, 90)
        on.speaker.say(config({**peer, "hold_time": "60s"}))
        status = await renewed(on, 60)
        assert (lost(), status["restart_refused"]) == ([], False)


async def test_a_listen_range_refuses_the_next_session_and_the_status_says_so(tmp_path):
    async with stage(["frr"], tmp_path) as on:
        peer = await forwarding(on, "198.18.0.0/24")
        on.speaker.say(config({**peer, "hold_time": "60s"}))
        assert (await renewed(on, 60))["restart_refused"]
