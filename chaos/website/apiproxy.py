"""A TCP proxy on each node stands for that node's API server. The Service default/kubernetes leads to the proxies."""

from __future__ import annotations

import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

import msgspec

from chaos.errors import ChaosError
from chaos.lab.lab import Lab
from chaos.lab.plan import API_ADDRESS, API_PORT

_MODULE: Final = Path("/usr/lib/nginx/modules/ngx_stream_module.so")
_SLICE: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
_CHOSEN: Final = re.compile(r"goto endpoint-\w+-default/kubernetes/tcp/https__([\d.]+)/")


async def start(lab: Lab) -> None:
    """Start the proxies. They end with the lab. Raises ChaosError or LabError."""
    if not _MODULE.exists():
        raise ChaosError(
            "nginx lacks its stream module; install it with: apt-get install libnginx-mod-stream"
        )
    for node in lab.nodes:
        config = lab.run_dir / f"api-proxy-{node}.conf"
        config.write_text(
            f"load_module {_MODULE}; daemon off; master_process off; pid {config}.pid; events {{}}\n"
            f"stream {{ server {{ listen {API_PORT}; proxy_pass {API_ADDRESS}:{API_PORT}; proxy_timeout 1h; }} }}\n"
        )
        await lab.start(node, ["sh", "-c", 'echo; exec nginx -e stderr -c "$0"', str(config)])


async def publish(lab: Lab, nodes: Collection[str]) -> None:
    """Make the proxies of these nodes the Service's endpoints. Open connections stay where they are."""
    endpoints = [{"addresses": [lab.node_address(node)], "conditions": {"ready": True}} for node in nodes]
    await lab.api.patch(_SLICE, {"endpoints": endpoints}, msgspec.Raw)


async def lead_to(lab: Lab, nodes: Collection[str]) -> None:
    """`publish`, and wait until every kube-proxy follows. Raises LabError."""
    await publish(lab, nodes)

    async def followed() -> bool:
        tables = [(await lab.run(node, ["nft", "list table ip kube-proxy"]))[1] for node in lab.nodes]
        return all(set(_CHOSEN.findall(table)) == set(map(lab.node_address, nodes)) for table in tables)

    await lab.wait(followed, 60, f"default/kubernetes leads to {', '.join(nodes)}")


async def connections(lab: Lab, node: str, source: str) -> int:
    """How many connections from this address are open at a node's proxy."""
    _, listed = await lab.run(
        node, ["ss", "-Htn", "state", "established", f"sport = :{API_PORT} and dst {source}"]
    )
    return len(listed.splitlines())
