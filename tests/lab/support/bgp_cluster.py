"""A lab that announces Services by BGP with the shipped manifests, and what its tests ask of it."""

import contextlib
import secrets
from collections.abc import AsyncIterator, Mapping
from pathlib import Path

import msgspec
import pytest
import yaml

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.plan import FAR_CLIENT, NODE_ASN, ROUTED_POOL, ROUTED_POOL6, ROUTER_ASN, ROUTERS
from chaos.stage import Stage
from tests.lab.support.services import SETTINGS, SOON_S, wait

STREAM = "/usr/lib/nginx/modules/ngx_stream_module.so"
ROUTER = str(ROUTERS["frr"].address)


@contextlib.asynccontextmanager
async def bgp_cluster() -> AsyncIterator[Lab]:
    """Three nodes with speakers and pods in a VXLAN, FRR as the router, and a client behind it."""
    settings = msgspec.structs.replace(SETTINGS, routers=("frr",), pod_network="vxlan")
    async with Lab(3, settings=settings) as lab:
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.secret(secrets.token_hex(16)))
        await configure(lab, {"peer-address": ROUTER, "peer-asn": ROUTER_ASN, "my-asn": NODE_ASN})
        await lab.apply(install.manifest("vipring.yaml"))
        # The start of the Pods must not count against the deadlines of the first test.
        await Stage(lab).ring_is(lab.nodes, 90)
        yield lab


async def configure(lab: Lab, *peers: Mapping[str, object]) -> None:
    """Speak with these routers."""
    pool = {"name": "default", "protocol": "bgp", "addresses": [str(ROUTED_POOL), str(ROUTED_POOL6)]}
    config = yaml.safe_dump({"peers": [dict(peer) for peer in peers], "address-pools": [pool]})
    metadata = {"name": "config", "namespace": install.NAMESPACE}
    await lab.apply(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"config": config}}
    )


def nginx(name: str, site: str, stream: str = "", *, before: str = ":") -> dict[str, object]:
    """A Deployment of nginx with these servers for HTTP and for TCP and UDP; the shell runs `before` ahead of it.

    It serves on for a moment when it is asked to end, as with a `preStop` hook that sleeps.
    """
    start = """
        printf %s "$CONFIG" >/tmp/nginx.conf
        nginx -c /tmp/nginx.conf & trap 'sleep 2; kill $!' TERM
        wait; wait
    """
    general = "user root root; daemon off; master_process off; pid /tmp/nginx.pid; error_log stderr notice;"
    config = f"{general} events {{}} http {{ access_log /dev/stdout; {site} }}"
    if stream:
        if not Path(STREAM).exists():
            pytest.fail("nginx passes on neither TCP nor UDP: apt-get install libnginx-mod-stream")
        config = f"load_module {STREAM}; {config} stream {{ {stream} }}"
    container = {
        "name": name,
        "image": "nginx:1",
        "command": ["sh", "-c", before + start],
        "env": [{"name": "CONFIG", "value": config}],
        "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1},
        "volumeMounts": [{"name": "work", "mountPath": "/var/lib/nginx"}],
    }
    spec = {"containers": [container], "volumes": [{"name": "work", "emptyDir": {}}]}
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }


async def address(lab: Lab, service: str) -> str:
    """The address that the controller gave a Service."""
    return (await Stage(lab).external_ips([service], SOON_S))[service]


async def announced_by(lab: Lab, vip: str, *nodes: str) -> None:
    """Wait until the router has exactly these nodes, or addresses, as next hops of an address."""
    expected = {lab.node_address(node) if node in lab.nodes else node for node in nodes}

    async def there() -> bool:
        return (await lab.routers["frr"].kernel_routes()).get(f"{vip}/32", frozenset()) == expected

    await wait(lab, there, SOON_S, f"{vip} is announced by {nodes}")


async def fetch(lab: Lab, url: str, *options: str) -> str:
    """What the client behind the router gets; empty where it gets nothing."""
    code, text = await lab.run(FAR_CLIENT.name, ["curl", "-sS", "--max-time", "5", *options, url])
    return text if code == 0 else ""
