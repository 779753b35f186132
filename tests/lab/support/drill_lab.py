"""A lab in which `vipring drill` is run from the client, and the lab's own record of the same gap.

python -m tests.lab.support.drill_lab 10      # so many drills in one lab, and how far each was off
"""

import asyncio
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass

import msgspec
from anyio.abc import Process

from chaos import install
from chaos.instruments import probe_figures, running
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from vipring import manifests
from vipring.drill.report import DrillDocument

SERVICE = "web"
PORTS = [{"name": each.lower(), "port": install.ECHO_PORT, "protocol": each} for each in ("UDP", "TCP")]
AGREES_MS = 100.0
"""Both clients share the cores with everything else here.

`python -m tests.lab.support.drill_lab 10` measures how well they agree.
"""
RATE = 250.0
SETTINGS = LabSettings(
    relay=True, quick_takeover=True, restart_s=1.0, restart_backoff_s=1.0, restart_backoff_max_s=1.0
)
"""A killed container is started again after a second, as in a real cluster."""


@dataclass(frozen=True)
class Measured:
    """One drill: what it said, and what the lab's own client recorded, in milliseconds."""

    said: DrillDocument
    recorded_ms: float
    output: str


@asynccontextmanager
async def drilled_lab(nodes: int = 3, *, website: bool = False) -> AsyncIterator[tuple[Lab, str]]:
    """A lab with vipring and one echo Service; the lab and the Service's address.

    With `website`, the Pods run nginx, and no relay avoids those of a dead node.
    """
    async with Lab(nodes, settings=SETTINGS) as lab:
        stage = Stage(lab)
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(manifests.documents(install.vipring(["--relay=off"] * website)))
        await lab.apply([install.secret(install.random_key())])
        await lab.apply(manifests.documents(install.pool_config()))
        objects = install.echo_objects(stage.nodes, {SERVICE: (), "echo-2": (), "echo-3": ()})
        for service in objects[-3:]:
            service["spec"]["ports"] = [{"name": "http", "port": 80, "protocol": "TCP"}] if website else PORTS
        for pod in objects[:-3] if website else ():
            pod["spec"]["containers"] = [{"name": "nginx", "image": "nginx"}]
        await lab.apply(objects)
        await stage.ring_is(stage.nodes, 90)
        vip = (await stage.external_ips([SERVICE], 60))[SERVICE]
        await until_ready(stage)
        yield lab, vip


async def until_ready(stage: Stage) -> None:
    """Wait for the relay, and for a ready Pod on each node."""

    async def relays_decided() -> bool:
        relays = [view.relay for view in (await stage.statuses(stage.nodes)).values()]
        return all(one.decided for one in relays)

    async def all_serve() -> bool:
        return len(await stage.ready_nodes(SERVICE)) == len(stage.nodes)

    await until("the relay does not find its neighbours", relays_decided, 30)
    await until("not all Pods are ready", all_serve, 30)


Act = Callable[[Process], Awaitable[object]]


async def drill(
    lab: Lab, arguments: Sequence[str], *, once: str = "", act: Act | None = None
) -> tuple[int, str, str]:
    """`vipring drill` from the lab's client; exit status, output, and what it told beside it.

    `act` is done once it tells `once`.
    """
    command = [
        sys.executable,
        "-m",
        "vipring",
        "drill",
        SERVICE,
        "--kubeconfig",
        str(lab.kubeconfig),
        *arguments,
    ]
    process = await lab.client_exec(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert process.stdout is not None
    assert process.stderr is not None
    told = ""
    async for piece in process.stderr:
        told += piece.decode()
        if act is not None and once in told:
            await act(process)
            act = None
    output = b"".join([piece async for piece in process.stdout])
    return await process.wait(), output.decode(), told


async def drill_and_measure(
    lab: Lab, vip: str, *arguments: str, once: str = "", act: Act | None = None
) -> Measured:
    """A drill, beside which the lab's own client sends echoes through the same address."""
    probe = await running.start_probe(
        lab.client_exec, lab.run_dir / "probe.jsonl", "udp", vip, install.ECHO_PORT, rate=RATE
    )
    try:

        async def steady() -> bool:
            return probe.steady(1.0)

        await until(f"{vip} is not answered steadily", steady, 30)
        began = time.monotonic()
        code, out, err = await drill(lab, ["--yes", "--json", *arguments], once=once, act=act)
        assert code == 0, f"{out}\n{err}"
        await probe.stop()
    finally:
        probe.kill()
    gap = probe_figures.longest_gap(probe.record(), fault=began)
    return Measured(msgspec.json.decode(out, type=DrillDocument), gap.seconds * 1000, err)


async def _compare(count: int) -> None:
    async with drilled_lab() as (lab, vip):
        off = []
        for number in range(1, count + 1):
            found = await drill_and_measure(lab, vip)
            said = found.said
            assert said.gap_ms is not None
            off.append(said.gap_ms - found.recorded_ms)
            print(
                f"{number:3}  said {said.gap_ms:7.1f} ms, "
                f"recorded {found.recorded_ms:7.1f} ms, off by {off[-1]:+5.1f} ms; "
                f"noticed {said.noticed_ms}, announced {said.announced_ms}, served {said.served_ms}",
                flush=True,
            )
        print(f"furthest off: {max(off, key=abs):+.1f} ms")


if __name__ == "__main__":
    asyncio.run(_compare(int(sys.argv[1])))
