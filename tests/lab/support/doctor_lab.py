"""A healthy lab with layer 2 and BGP, and `vipring doctor` run on its client."""

import secrets
import subprocess
import sys
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import NamedTuple

import msgspec

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.plan import NODE_ASN, ROUTED_POOL, ROUTER_ASN
from chaos.lab.routers.config import Bfd
from chaos.stage import Stage
from tests.lab.support.bgp_cluster import ROUTER
from tests.lab.support.services import SETTINGS, resource

RING_KEY = secrets.token_hex(16)
BGP_PASSWORD = secrets.token_hex(8)
WEB = "198.18.1.1"
SHOP = "198.18.1.2"
ROUTED = str(ROUTED_POOL[1])
ADDRESSES = {"web": WEB, "shop": SHOP, "routed": ROUTED}
PEER = {
    "myASN": NODE_ASN,
    "peerASN": ROUTER_ASN,
    "peerAddress": ROUTER,
    "password": BGP_PASSWORD,
    "holdTime": "27s",
}
"""With a hold time of 30 s or more, doctor notes SlowBgpFailover."""
POOLS = (
    resource("IPAddressPool", "lan", addresses=["198.18.1.0/24"]),
    resource("IPAddressPool", "wan", addresses=[str(ROUTED_POOL)], autoAssign=False),
)


class Output(NamedTuple):
    """What a command did."""

    code: int
    text: str
    errors: str


def tcp_service(name, *addresses, **spec):
    """A LoadBalancer Service in front of the echo Pods."""
    service = install.echo_service(name, *addresses)
    service["spec"] |= {"ports": [{"name": "echo", "port": install.ECHO_PORT}], **spec}
    return service


async def expect_at_router(lab, **changes):
    """Change what FRR expects of the nodes."""
    router = lab.routers["frr"]
    (nodes,) = router.config.neighbours
    await router.reconfigure(replace(router.config, neighbours=(replace(nodes, **changes),)))


@asynccontextmanager
async def empty_lab(nodes=3, **more):
    """Nodes, FRR, and a client that reaches the API server. A node may stall for 10 s before it is not ready."""
    settings = msgspec.structs.replace(
        SETTINGS,
        routers=("frr",),
        relay=True,
        ipv6=False,
        node_grace_s=10.0,
        restart_backoff_max_s=1.0,
        **more,
    )
    async with Lab(nodes, settings=settings) as lab:
        # The router is on the nodes' segment, and would redirect the client past itself.
        await run(
            lab,
            "frr",
            ["sysctl", "-qw", *(f"net.ipv4.conf.{each}.send_redirects=0" for each in ("all", "eth0"))],
        )
        await run(lab, "client", ["ip", "route", "add", str(ROUTED_POOL), "via", ROUTER])
        yield lab


async def install_vipring(lab):
    """The shipped manifests, two Services on layer 2 and one behind the router."""
    await expect_at_router(lab, password=BGP_PASSWORD, bfd=Bfd(1000, 5))
    await lab.apply(install.manifest("namespace.yaml"))
    await lab.apply(install.manifest("crds.yaml"))
    await lab.apply(
        [
            install.secret(RING_KEY),
            *POOLS,
            resource("L2Advertisement", "lan", ipAddressPools=["lan"]),
            resource("BGPAdvertisement", "wan", ipAddressPools=["wan"]),
            resource("BGPPeer", "frr", **PEER),
            resource("BFDProfile", "calm", receiveInterval=1000, transmitInterval=1000),
            *map(install.echo_pod, lab.nodes),
            *(tcp_service(name, address) for name, address in ADDRESSES.items()),
        ]
    )
    await lab.apply(install.manifest("vipring.yaml"))
    await Stage(lab).ring_is(lab.nodes, 120)


async def doctor(lab, *arguments, kubeconfig=None):
    """The real command, on the client."""
    command = [sys.executable, "-m", "vipring", "doctor", f"--kubeconfig={kubeconfig or lab.kubeconfig}"]
    process = await lab.client_exec([*command, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    text, errors = [b"".join([piece async for piece in each]) for each in (process.stdout, process.stderr)]
    return Output(await process.wait(), text.decode(), errors.decode())
