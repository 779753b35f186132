"""A lab with awkward conditions.

It has the ring's network apart, a switch that suppresses ARP and NDP, a host that answers everything, and a starved
container.
"""

import json
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import anyio
import pytest

from chaos.instruments import observer
from chaos.instruments.running import MARTIANS
from chaos.lab.lab import Lab
from chaos.lab.network import awkward
from chaos.lab.plan import STRANGER
from chaos.lab.settings import LabSettings
from cluster.objects import Node
from tests.lab.support.services import SOON_S

pytestmark = [pytest.mark.timeout(60), pytest.mark.slow(seconds=20)]
ABSENT = {4: "198.18.99.99", 6: "2001:2:0:1::99:99"}
ASK = """
import socket, sys, time
family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
socket.socket(family, socket.SOCK_DGRAM).sendto(b"", (sys.argv[1], 9))
time.sleep(0.5)
"""

both_families = pytest.mark.parametrize("version", [4, 6], ids=["arp", "ndp"])


@pytest.fixture(scope="module")
async def lab() -> AsyncIterator[Lab]:
    async with Lab(2, settings=LabSettings(internal_network="mgmt")) as running:
        yield running


async def resolve_anew(lab: Lab, host: str, address: str) -> str:
    """The MAC address that a host's kernel finds for an address when it asks anew.

    It is empty if none is found within half a second.
    """
    await lab.run(host, ["ip", "neigh", "flush", "dev", "eth0"])
    await lab.run(host, [sys.executable, "-I", "-S", "-c", ASK, address])
    _, output = await lab.run(host, ["ip", "neigh", "show", address, "dev", "eth0"])
    _, _, entry = output.partition("lladdr ")
    return entry.split()[0] if entry else ""


async def resolve_until_answered(lab: Lab, host: str, address: str) -> str:
    """Like `resolve_anew`, but the host asks until it gets an answer."""
    return await lab.wait(lambda: resolve_anew(lab, host, address), SOON_S, f"an answer for {address}")


async def answers(lab: Lab, path: Path, vip: str, senders: tuple[str, ...]) -> set[str]:
    """Who answers the observer's questions from these senders."""
    from_ = [word for sender in senders for word in ("--sender", sender)]
    script = [sys.executable, "-I", "-S", observer.__file__, "eth0", "--vip", vip, *from_, "--seconds", "0.3"]
    code, output = await lab.run("observer", [*script, "--out", str(path)])
    assert code == 0, output
    lines = (await anyio.Path(path).read_text()).splitlines()
    return {event[3] for event in map(json.loads, lines) if event[0] == "a"}


async def test_nodes_are_known_by_their_management_addresses(lab: Lab) -> None:
    nodes, _ = await lab.api.list("/api/v1/nodes", Node)
    found = {
        n.metadata.name: [a.address for a in n.status.addresses if a.type == "InternalIP"] for n in nodes
    }
    assert found == {
        "n1": ["198.19.0.11", "2001:2:0:2::b"],
        "n2": ["198.19.0.12", "2001:2:0:2::c"],
    }
    assert lab.node_address("n1") == "198.18.0.11"


@both_families
async def test_a_suppressing_switch_answers_for_the_dead_but_not_the_observer(lab: Lab, version: int) -> None:
    plan = lab.plan.node("n1")
    mac = lab.node_mac("n1")
    n1 = str(plan.address if version == 4 else plan.address6)
    program = await awkward.suppress(lab)
    try:
        assert await resolve_until_answered(lab, "client", n1) == mac, (
            "flooded, since the switch did not know it"
        )
        await lab.disconnect("n1")
        try:
            assert await resolve_until_answered(lab, "client", n1) == mac, "answered from the cache"
            assert await resolve_anew(lab, "observer", n1) == ""
        finally:
            await lab.connect("n1")
    finally:
        await awkward.flood(lab, program)
    await lab.disconnect("n1")
    try:
        assert await resolve_anew(lab, "client", n1) == ""
    finally:
        await lab.connect("n1")


@both_families
async def test_a_stranger_answers_for_what_is_not_there(lab: Lab, version: int) -> None:
    absent = ABSENT[version]
    assert await resolve_anew(lab, "client", absent) == ""
    program = await awkward.meddle(lab)
    try:
        assert await resolve_until_answered(lab, "client", absent) == STRANGER.mac
    finally:
        await awkward.end(program)
    assert await resolve_anew(lab, "client", absent) == ""


async def test_kernels_answer_hosts_and_not_martians(lab: Lab, tmp_path: Path) -> None:
    await awkward.run(lab, "n2", ["ip", "addr", "add", "198.18.1.9/32", "dev", "lo"])
    ordinary = await answers(lab, tmp_path / "ordinary", "198.18.1.9", ("198.18.0.3",))
    assert ordinary == {lab.node_mac("n2")}
    assert await answers(lab, tmp_path / "martians", "198.18.1.9", MARTIANS) == set()
