"""Records the support bundle that is kept of a release: `python -m tests.released.record_bundle FILE`, as root.

The lab has two nodes and three Services. A drill crashes the speaker on n1, and a fourth Service names an unknown pool.
"""

import sys
from pathlib import Path

import anyio

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from vipring import manifests

SERVICES = {"echo-1": "198.18.1.0", "echo-2": "198.18.1.1", "echo-3": "198.18.1.2"}


def service(name: str, address: str) -> dict:
    """An echo Service with a TCP port too, because `doctor --connect` needs one."""
    made = install.echo_service(name, address)
    made["spec"]["ports"] = [
        {"name": protocol.lower(), "port": install.ECHO_PORT, "protocol": protocol}
        for protocol in ("UDP", "TCP")
    ]
    return made


async def as_client(lab: Lab, *words: str) -> tuple[int, str]:
    return await lab.run(
        "client", [sys.executable, "-m", "vipring", *words, "--kubeconfig", str(lab.kubeconfig)]
    )


async def record(file: Path) -> None:
    async with Lab(2, settings=LabSettings(relay=True)) as lab:
        stage = Stage(lab)
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply([*manifests.documents(install.vipring()), install.secret(install.random_key())])
        await lab.apply(manifests.documents(install.pool_config()))
        await lab.apply([install.echo_pod(node) for node in stage.nodes])
        await stage.ring_is(stage.nodes, 90)
        await lab.apply([service(name, address) for name, address in SERVICES.items()])

        async def is_well() -> bool:
            status, _ = await as_client(lab, "doctor", "--connect")
            return status == 0

        await stage.external_ips(list(SERVICES), 60)
        await until("the cluster is not well", is_well, 90)
        status, output = await as_client(lab, "drill", "default/echo-1", "--yes")
        assert status == 0, output
        await stage.ring_is(stage.nodes, 90)
        await until("the cluster is not well after the drill", is_well, 90)

        lost = install.echo_service("lost")
        lost["metadata"]["annotations"] = {"metallb.io/address-pool": "missing"}
        await lab.apply([lost])

        async def has_the_fault() -> bool:
            _, output = await as_client(lab, "doctor", "--connect", "--bundle", str(file))
            return "UnknownPool" in output

        await until("doctor does not find the unknown pool", has_the_fault, 90)


if __name__ == "__main__":
    anyio.run(record, Path(sys.argv[1]).absolute())
