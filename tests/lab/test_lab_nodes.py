"""The local test cluster: nodes die, are cut off, and come back."""

import os
import time
from functools import partial
from pathlib import Path

import anyio
import pytest

from chaos.lab.lab import Lab
from chaos.lab.objects.nodes import Node
from tests.lab.support.services import (
    SOON_S,
    command,
    delete,
    pod,
    ready_on,
    restarts,
    service,
    shell_pod,
    until,
    wait,
)

pytestmark = [pytest.mark.timeout(120), pytest.mark.slow(seconds=15)]


def processes(lab: Lab, node: str) -> set[int]:
    """Processes of a node: all that share the uts namespace of its agent, or descend from it."""
    found: dict[int, int] = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            found[int(path.parent.name)] = int(path.read_text().rpartition(")")[2].split()[1])
        except OSError:
            continue
    agents = {pid for pid in found if f"{lab.run_dir}/{node}.json" in command(pid)}
    more = agents
    while more:
        more = {pid for pid, parent in found.items() if parent in agents} - agents
        agents |= more
    return agents


async def test_power_off_and_on(lab: Lab) -> None:
    await lab.apply(shell_pod("there", "echo up; while :; do sleep 0.2; done", nodeName="n2"))
    await lab.apply(service("there", 7))
    await ready_on(lab, "there", ["n2"])
    before = processes(lab, "n2")
    assert len(before) >= 2
    assert (await lab.run("n1", ["bash", "-c", "echo > /dev/udp/198.18.0.12/9; ip neigh flush all"]))[0] == 0

    at = await lab.power_off("n2")
    assert at <= time.monotonic()
    assert not before & {int(pid) for pid in os.listdir("/proc") if pid.isdigit()}
    assert "LOWER_UP" in (await lab.run("n1", ["ip", "-o", "link", "show", "eth0"]))[1]
    assert "LOWER_UP" in (await lab.run("n2", ["ip", "-o", "link", "show", "eth0"]))[1]
    # The kernel of n2's namespace would still answer: that nothing arrives is the bridge's doing.
    code, _ = await lab.run("n1", ["curl", "-sS", "--max-time", "1", "http://198.18.0.12:7/"])
    assert code in (7, 28)
    assert "FAILED" in (await lab.run("n1", ["ip", "neigh", "show", "198.18.0.12"]))[1] or code == 28

    async def unknown() -> bool:
        node = await lab.api.get("/api/v1/nodes/n2", Node)
        return any(c.type == "Ready" and c.status == "Unknown" for c in node.status.conditions)

    await wait(lab, unknown, SOON_S, "n2 Unknown")
    await ready_on(lab, "there", [])

    await lab.power_on("n2")
    await ready_on(lab, "there", ["n2"])
    found = await pod(lab, "there")
    assert restarts(found) == 1
    node = await lab.api.get("/api/v1/nodes/n2", Node)
    assert node.ready

    async def untainted() -> bool:
        return not (await lab.api.get("/api/v1/nodes/n2", Node)).spec.taints

    await wait(lab, untainted, SOON_S, "n2 without taints")
    await lab.api.delete("/api/v1/namespaces/default/services/there")
    await delete(lab, "there")


async def test_a_node_cut_off_from_the_api_keeps_its_pods_running(lab: Lab) -> None:
    await lab.apply(shell_pod("alone", "echo up; while :; do sleep 0.2; done", nodeName="n3"))
    await until(lab, "alone", "is ready", lambda p: p.ready)
    await lab.disconnect("n3", "mgmt")
    await until(lab, "alone", "is given up", lambda p: not p.ready)
    await lab.connect("n3", "mgmt")
    found = await until(lab, "alone", "is ready again", lambda p: p.ready)
    assert restarts(found) == 0
    await delete(lab, "alone")


async def answers(lab: Lab, node: str) -> bool:
    """Whether the node's kernel refuses a connection, which curl tells from a timeout."""
    ask = ["curl", "--noproxy", "*", "--max-time", "0.5", f"http://{lab.node_address(node)}:7/"]
    return (await lab.run("client", ask))[0] == 7


async def has_carrier(lab: Lab, node: str) -> bool:
    return "LOWER_UP" in (await lab.run(node, ["ip", "-o", "link", "show", "eth0"]))[1]


async def test_a_paused_node_runs_nothing_and_answers_nothing(lab: Lab) -> None:
    def stopped(node: str) -> set[bool]:
        return {"\tT (" in Path(f"/proc/{pid}/status").read_text() for pid in processes(lab, node)}

    async def paused() -> bool:
        return stopped("n1") == {True}

    await lab.apply(shell_pod("paused", "echo up; exec sleep 600", nodeName="n1"))
    await until(lab, "paused", "is ready", lambda p: p.ready)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(lab.pause, "n1", 3)
        await wait(lab, paused, SOON_S, "the pause")
        assert not await answers(lab, "n1")
        assert await has_carrier(lab, "n1")
    assert stopped("n1") == {False}
    await wait(lab, partial(answers, lab, "n1"), SOON_S, "an answer")
    await delete(lab, "paused")


@pytest.mark.parametrize("keep_carrier", [True, False])
async def test_a_restart_of_the_switch(lab: Lab, keep_carrier: bool) -> None:
    async def silent() -> bool:
        return not await answers(lab, "n1")

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(partial(lab.restart_switch, 3, keep_carrier=keep_carrier))
        await wait(lab, silent, SOON_S, "the restart")
        assert [await has_carrier(lab, node) for node in lab.nodes] == [keep_carrier] * len(lab.nodes)
    for node in lab.nodes:
        await wait(lab, partial(answers, lab, node), SOON_S, "an answer")
