"""Fills a node with Pods that are API objects only.

Each is behind a Service that has real endpoints on the other nodes.
"""

import signal
from datetime import UTC, datetime
from typing import Final

import msgspec

from chaos.lab.clock import now_text
from chaos.stage import until
from chaos.website import objects
from chaos.website.objects import APP, APP_PORT
from chaos.website.site import WITHIN_S, Site, add_addresses

PODS: Final = 110
"""With the real nginx."""
_FIRST_ADDRESS: Final = 50
OPT_IN: Final = {"vipring.io/mark-unready": "true"}


async def fill(site: Site, node: str) -> None:
    """The node's kubelet is stopped for good, or it would run the Pods. Its nginx answers on their addresses."""
    lab = site.lab
    plan = site.lab.plan.node(node)
    addresses = {
        f"crowd-{number}": str(plan.pod_network[_FIRST_ADDRESS + number]) for number in range(PODS - 1)
    }
    await add_addresses(await site.pod(APP, node), addresses.values())
    others = [other for other in lab.nodes if other != node]
    for other in others:
        await site.stage.label((await site.pod(APP, other)).metadata.name, dict.fromkeys(addresses, "yes"))
    before = len(await site.stage.ready_nodes())
    await lab.apply([objects.service(name, {name: "yes"}, APP_PORT) for name in addresses])
    await lab.kill(node, "kubelet", signal.SIGSTOP)
    for name, address in addresses.items():
        await lab.apply(objects.sleeper(name, node, {name: "yes", **OPT_IN}))
        conditions = [
            {"type": kind, "status": "True", "lastTransitionTime": now_text()}
            for kind in ("ContainersReady", "Ready")
        ]
        status = {
            "phase": "Running",
            "podIP": address,
            "hostIP": str(plan.internal_ip),
            "conditions": conditions,
        }
        await lab.api.patch(f"/api/v1/namespaces/default/pods/{name}/status", {"status": status}, msgspec.Raw)

    async def renew_and_check() -> bool:
        await renew_lease(site, node)
        return len(await site.stage.ready_nodes()) == before + len(addresses) * len(lab.nodes)

    await until(f"the Pods on {node} do not become endpoints", renew_and_check, WITHIN_S)


async def renew_lease(site: Site, node: str) -> None:
    """Do it for the stopped kubelet, so that Kubernetes does not give the node up early."""
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    lease = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}"
    await site.lab.api.patch(lease, {"spec": {"renewTime": now}}, msgspec.Raw)
