"""A whole lab in the guest: an API server, a controller, and two nodes with their speakers."""

import os
import socket
import time

import anyio

from chaos import install
from chaos.lab import kernel
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH
from chaos.lab.settings import LabSettings
from chaos.lab.waiting import wait
from chaos.layouts import set_carrier
from chaos.scenarios.maintenance import label
from chaos.stage import Stage
from cluster.errors import ClusterError
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import TEE
from vipring import manifests

CASES = Cases()
CONNECTIONS = 100
WITHIN_S = 90


async def until(what: str, condition):
    """Ask rarely, because all processes share one emulated CPU."""
    return await wait(condition, WITHIN_S, what, every_s=2, excused=(ClusterError,))


async def install_with_service(stage: Stage) -> str:
    """Returns the Service's address."""
    objects = list(manifests.documents(install.vipring(["--fast-lane-pace=1s"])))
    for each in objects:
        if each["kind"] == "Deployment":
            each["spec"]["replicas"] = 1
    *pods, service = install.echo_objects(stage.nodes, {"echo": ()})
    service["spec"]["ports"][0]["protocol"] = "TCP"
    await stage.lab.apply(install.manifest("namespace.yaml"))
    await stage.lab.apply([install.secret(install.random_key()), *manifests.documents(install.pool_config())])
    await stage.lab.apply([*objects, *pods, service])

    async def proven() -> bool:
        views = (await stage.statuses(stage.nodes)).values()
        states = [{one.state for one in view.relay.neighbours} for view in views if view.ready]
        return states == [{"proven"}] * len(stage.nodes)

    await until("ready speakers that prove each other", proven)
    for view in (await stage.statuses(stage.nodes)).values():
        assert (4 in view.relay.tee_versions) == (TEE in os.environ), view.relay
    return (await stage.external_ips(["echo"], WITHIN_S))["echo"]


async def announcer(stage: Stage, address: str, among: set[str]) -> str:
    """Wait until one of these nodes announces the address, and no other."""

    async def alone() -> str | None:
        views = await stage.statuses(stage.nodes)
        nodes = [
            n for n, view in views.items() for vip in view.vips if vip.address == address and vip.announcing
        ]
        return nodes[0] if len(nodes) == 1 and nodes[0] in among else None

    return await until(f"one of {among} announces {address}", alone)


def client_sockets(lab: Lab) -> list[socket.socket]:
    with open("/proc/self/ns/net", "rb") as before:
        kernel.enter(lab.entrance("client")[1].removeprefix("--net="), kernel.CLONE_NEWNET)
        try:
            return [socket.socket() for _ in range(CONNECTIONS)]
        finally:
            kernel.enter(f"/proc/self/fd/{before.fileno()}", kernel.CLONE_NEWNET)


def answers(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"?\n")
        return connection.recv(100).endswith(b"?\n")
    except OSError:
        return False


def try_connecting(attempt: socket.socket, address: str) -> bool:
    with attempt:
        attempt.settimeout(0.1)
        return not attempt.connect_ex((address, install.ECHO_PORT)) and answers(attempt)


async def play(lab: Lab) -> tuple[str, str]:
    """Returns the address and its owner."""
    stage = Stage(lab)
    address = await install_with_service(stage)
    owner = await announcer(stage, address, set(lab.nodes))

    async def forwarded() -> bool:
        return all(try_connecting(each, address) for each in client_sockets(lab)[:10])

    await until("the Service answers", forwarded)
    connections = client_sockets(lab)
    for each in connections:
        each.settimeout(10)
        each.connect((address, install.ECHO_PORT))
    assert sum(map(answers, connections)) == CONNECTIONS

    for value, among in (("true", set(lab.nodes) - {owner}), (None, {owner})):
        await label(stage, owner, value)
        node = await announcer(stage, address, among)

        async def client_follows(node: str = node) -> bool:
            return lab.node_mac(node) in (await lab.run("client", ["ip", "neighbour", "show", address]))[1]

        await until(f"the client sends to {node}", client_follows)
        kept = sum(map(answers, connections))
        print(f"{kept} of {CONNECTIONS} connections work through {node}")
        assert kept == CONNECTIONS
    return address, owner


async def play_on_vlan(lab: Lab) -> None:
    """The clients' frames are tagged on the nodes' cables. Neither the VLAN nor its trunk has an address."""
    for node in lab.plan.nodes:
        port = node.data_port
        vlan = "type vlan id 10"
        await run(lab, SWITCH, f"ip link set {port} nomaster".split())
        await run(lab, SWITCH, f"ip link add {port}.10 link {port} up master br-data {vlan}".split())
        await run(lab, node.name, f"ip link add eth0.10 link eth0 up {vlan}".split())
    address, owner = await play(lab)
    attempts = client_sockets(lab)
    pulled = time.monotonic()
    await set_carrier(lab, lab.plan.node(owner).data_port, up=False)
    assert await anyio.to_thread.run_sync(any, (try_connecting(each, address) for each in attempts))
    print(f"a new connection works {time.monotonic() - pulled:.2f} s after the loss of the carrier")
    await announcer(Stage(lab), address, set(lab.nodes) - {owner})


@CASES.add
def maintenance():
    in_lab(play, LabSettings(relay=True))


@CASES.add
def vlan_without_addresses():
    in_lab(play_on_vlan, LabSettings(relay=True, internal_network="mgmt", data_addresses=False))


def in_lab(act, settings: LabSettings) -> None:
    async def main() -> None:
        async with Lab(2, settings=settings) as lab:
            try:
                await act(lab)
            except Exception:  # the logs end with the guest, so they are printed
                for log in lab.run_dir.rglob("*.log"):
                    print(log, log.read_text()[-2000:])
                raise

    anyio.run(main)
