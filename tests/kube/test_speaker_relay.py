"""The relay as an operator sees it, beside Kubernetes' own kube-proxy: privileges, status, maintenance and the flag."""

import json
import os
import signal
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path

import anyio
import msgspec

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.stage import Stage, read_page, until
from tests.lab.support.services import events, shell

SOON_S = 90
NET_ADMIN = 1 << 12
NET_RAW = 1 << 13
CLIENT = """
import socket, sys
with socket.create_connection((sys.argv[1], 80), timeout=30) as connection:
    print("connected", flush=True)
    connection.settimeout(None)
    connection.recv(1)
"""
BUSY_CLIENT = """
import http.client, sys, time
connection = http.client.HTTPConnection(sys.argv[1], timeout=30)
connection.connect()
print("connected", flush=True)
def timed_request():
    time.sleep(0.1)
    began = time.monotonic()
    connection.request("GET", "/")
    connection.getresponse().read()
    return time.monotonic() - began
while timed_request() < 1:
    pass
timed_request()
"""
"""Ends well once its connection has outlived a pause."""


async def relay(stage, node):
    pod = (await stage.speaker_pods())[node]
    return json.loads(await read_page(stage.lab, pod))["relay"]


async def all_proven(stage):
    async def proven():
        for node in stage.nodes:
            found = {
                each["node"] for each in (await relay(stage, node))["neighbours"] if each["state"] == "proven"
            }
            if found != set(stage.nodes) - {node}:
                return False
        return True

    await until("not every neighbour is proven", proven, SOON_S)


def processes(namespace):
    """The /proc status of the speaker in this network namespace and of its children, by name."""
    found = []
    for proc in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if str((proc / "ns/net").readlink()) == namespace:
                found.append(
                    dict(line.split(":\t", 1) for line in (proc / "status").read_text().splitlines())
                )
    (parent,) = (each["PPid"] for each in found if each["Name"] == "vipring-arp")
    return {
        "speaker" if each["Pid"] == parent else each["Name"]: each
        for each in found
        if parent in (each["Pid"], each["PPid"])
    }


async def speaker_processes(lab, node):
    return processes((await shell(lab, node, "readlink /proc/self/ns/net")).strip())


async def explain(lab, *options):
    command = [
        sys.executable,
        "-m",
        "vipring",
        "explain",
        "nginx",
        "--kubeconfig",
        str(lab.kubeconfig),
        *options,
    ]
    return (await anyio.run_process(command, env={**os.environ, "COLUMNS": "200"})).stdout.decode()


async def wait_drained(lab, node, seconds):
    command = [sys.executable, "-m", "vipring", "status", f"--kubeconfig={lab.kubeconfig}"]
    return await anyio.run_process([*command, f"--wait-drained={node}", f"--timeout={seconds}"], check=False)


async def only_one_process_keeps_net_admin(lab):
    held = {name: int(each["CapPrm"], 16) for name, each in (await speaker_processes(lab, "n1")).items()}
    assert held == {
        "speaker": NET_RAW,
        "vipring-arp": NET_RAW,
        "vipring-relay": NET_ADMIN | NET_RAW,
    }


async def maintenance_reports_its_connections(lab, owner, address):
    async def wait_for_event(reason):
        async def there():
            return bool(await events(lab, reason))

        await until(f"no Event {reason}", there, SOON_S)
        (event,) = await events(lab, reason)
        assert event["involvedObject"]["name"] == owner
        return event["message"]

    async with await lab.start("client", [sys.executable, "-c", CLIENT, address]) as client:
        try:
            label = {"metadata": {"labels": {"vipring.io/maintenance": "true"}}}
            await lab.api.patch(f"/api/v1/nodes/{owner}", label, msgspec.Raw)
            assert "still carries 1 open TCP connection" in await wait_for_event("connectionsOpen")
            assert "still carries: 1" in await explain(lab, "--node", owner)
            waited = await wait_drained(lab, owner, 0)
            assert (waited.returncode, b"still carries 1 open connection" in waited.stderr) == (1, True)
            assert not await events(lab, "connectionsEnded")
        finally:
            client.terminate()
    assert (await wait_drained(lab, owner, SOON_S)).returncode == 0
    await wait_for_event("connectionsEnded")


async def the_death_of_the_process_ends_the_speaker(lab, stage):
    os.kill(int((await speaker_processes(lab, "n2"))["vipring-relay"]["Pid"]), signal.SIGKILL)

    async def restarted():
        return len(lab.container_logs("n2", "speaker")) > 1

    await until("the speaker lives on", restarted, SOON_S)
    assert "the relay process has ended: status -9" in lab.container_logs("n2", "speaker")[0].read_text()
    await all_proven(stage)


async def off_removes_the_rules_and_the_process(lab, stage):
    assert "vipring_relay" in await shell(lab, "n1", "nft list tables")
    await lab.apply(install.vipring(["--relay=off"]))
    await speakers_rolled(stage)
    for node in stage.nodes:
        assert "vipring_relay" not in await shell(lab, node, "nft list tables")
        assert "vipring-relay" not in await speaker_processes(lab, node)
    assert ": off" in await explain(lab)


async def a_pause_without_the_relay_breaks_no_connection(lab, stage, address):
    async def settled_owner():
        owners = {view.owner(address) for view in (await stage.statuses(stage.nodes)).values()}
        return owners.pop() if len(owners) == 1 else None

    async def answers():
        return (await lab.run("client", ["curl", "-s", "--max-time", "2", f"http://{address}/"]))[0] == 0

    await stage.ring_is(stage.nodes, SOON_S)
    await until("the address has no owner", settled_owner, SOON_S)
    await until("nginx does not answer", answers, SOON_S)
    owner = await settled_owner()
    async with await lab.start("client", [sys.executable, "-c", BUSY_CLIENT, address]) as client:
        await lab.pause(owner, 2)
        with anyio.fail_after(SOON_S):
            assert await client.wait() == 0
    assert any("takeoverWaits" in lab.container_logs(node, "speaker")[-1].read_text() for node in stage.nodes)


async def test_the_relay_from_installation_to_removal():
    async with Lab(3, settings=LabSettings(kubernetes="real")) as lab:
        stage = Stage(lab)
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply([install.secret(install.random_key())])
        await lab.apply(install.pool_config())
        await lab.apply(install.vipring(["--relay=on"]))
        await lab.apply(install.manifest("example-nginx.yaml"))
        address = (await stage.external_ips(["nginx"], SOON_S))["nginx"]
        await speakers_rolled(stage)
        await until("nginx has no ready endpoint", partial(stage.ready_nodes, "nginx"), SOON_S)
        await all_proven(stage)
        await only_one_process_keeps_net_admin(lab)

        print(await explain(lab))
        document = json.loads(await explain(lab, "--json"))
        (vip,) = document["vips"]
        (found,) = document["relay"][vip["owner"]]["addresses"]
        assert found["groups"] == {"eth0": vip["ranking"]}

        await maintenance_reports_its_connections(lab, vip["owner"], address)
        await the_death_of_the_process_ends_the_speaker(lab, stage)
        await off_removes_the_rules_and_the_process(lab, stage)
        await a_pause_without_the_relay_breaks_no_connection(lab, stage, address)
