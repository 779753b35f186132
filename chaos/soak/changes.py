"""What operators and tenants do: maintenance, updates, and changes of Services, Pods and resources."""

from dataclasses import replace
from typing import Final

import anyio

from chaos import install
from chaos.scenarios.maintenance import LABEL
from chaos.soak import objects
from chaos.soak.faults import kube_proxy_hangs
from chaos.soak.objects import DEFAULT, PEER, RESOURCES, SIDE_RANGES, SYSTEM, Backend, Spec
from chaos.soak.site import Site, service_path
from chaos.soak.steps import Action, Step

_POOLS: Final = f"{RESOURCES}/ipaddresspools"


async def set_maintenance(site: Site, node: str, *, on: bool) -> None:
    """Add or remove the label."""
    await site.patch_node(node, {"metadata": {"labels": {LABEL: "true" if on else None}}})


async def _maintenance(site: Site, step: Step) -> None:
    await set_maintenance(site, step.target, on=True)
    await anyio.sleep(step.seconds)
    await set_maintenance(site, step.target, on=False)


async def _cordon(site: Site, step: Step) -> None:
    await site.patch_node(step.target, {"spec": {"unschedulable": True}})
    await anyio.sleep(step.seconds)
    await site.patch_node(step.target, {"spec": {"unschedulable": False}})


async def _update(site: Site, step: Step) -> None:
    await site.delete_speaker(step.target)


async def _recreate_node(site: Site, step: Step) -> None:
    # kube-proxy would exit at the deletion, and the lab's node with it.
    async with site.locks[step.target], kube_proxy_hangs(site, step.target):
        old = await site.request("GET", f"/api/v1/nodes/{step.target}")
        await site.request("DELETE", f"/api/v1/nodes/{step.target}")
        await anyio.sleep(step.seconds)
        labels = {key: value for key, value in old["metadata"]["labels"].items() if key != LABEL}
        node = {
            "metadata": {"name": step.target, "labels": labels},
            "spec": {key: old["spec"][key] for key in ("podCIDR", "podCIDRs")},
            "status": old["status"],
        }
        await site.request("POST", "/api/v1/nodes", node)


async def _rotate_secret(site: Site, _: Step) -> None:
    patch = {"stringData": install.secret(install.random_key())["stringData"]}
    await site.request("PATCH", f"/api/v1/{SYSTEM}/secrets/memberlist", patch)


async def _tenant(site: Site, step: Step) -> None:
    """Replace the last tenant by a new one: a namespace, a Pod on the target, and Services with new addresses."""
    async with site.locks[TENANT]:
        for name, pod in list(site.backends.items()):
            if pod.namespace != DEFAULT:
                for key in [key for key in site.services if key.startswith(f"{pod.namespace}/")]:
                    await site.delete_service(key)
                await site.delete_backend(name)
                await site.request("DELETE", f"/api/v1/namespaces/{pod.namespace}")
        namespace = f"tenant-{step.kind}"
        await site.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        await site.add_backend(Backend(namespace, step.target))
        for key, spec in objects.tenant_services(int(step.kind)).items():
            await site.put_service(key, spec)


async def _recreate_service(site: Site, step: Step) -> None:
    async with site.locks[step.target]:
        site.renumbered.add(step.target)
        spec = site.services[step.target]
        if step.kind == "deleted":
            await site.request("DELETE", service_path(step.target))
        else:
            await site.put_service(step.target, spec, load_balancer=False)
        await anyio.sleep(step.seconds)
        await site.put_service(step.target, spec)


def _edited(spec: Spec, field: str) -> Spec:
    other_address = {"198.18.2.1": "198.18.2.2", "198.18.2.2": "198.18.2.1"}
    return {
        "policy": replace(spec, local=not spec.local),
        "spread": replace(spec, spread=not spec.spread),
        "selector": replace(spec, few=not spec.few),
        "port": replace(spec, port=spec.port ^ 0x1000),
        "affinity": replace(spec, affinity=not spec.affinity),
        # Only the pool `main` has both families.
        "addresses": replace(spec, address=other_address.get(spec.address or "", spec.address))
        if spec.address or spec.pool
        else replace(spec, dual_stack=not spec.dual_stack),
    }[field]


async def _edit_service(site: Site, step: Step) -> None:
    keys = [step.target]
    if site.services[step.target].sharing_key and step.kind in ("policy", "selector"):
        # Services that share an address must agree in these.
        keys = [key for key, spec in site.services.items() if spec.sharing_key]
    if step.kind == "addresses" or len(keys) > 1:
        site.renumbered.update(keys)
    for key in keys:
        async with site.locks[key]:
            await site.put_service(key, _edited(site.services[key], step.kind))


async def _move_endpoints(site: Site, step: Step) -> None:
    """The label `few` moves to the Pods of other nodes. With the kind `gap`, no Pod has it for a while."""

    async def label(nodes: list[str]) -> None:
        for name, pod in list(site.backends.items()):
            if pod.namespace == DEFAULT:
                site.backends[name] = replace(pod, few=pod.node in nodes)
                patch = {"metadata": {"labels": {"few": "yes" if pod.node in nodes else "no"}}}
                await site.request("PATCH", f"/api/v1/namespaces/{DEFAULT}/pods/{name}", patch)

    async with site.locks["backends"]:
        if step.kind == "gap":
            await label([])
            await anyio.sleep(step.seconds)
        await label(step.target.split(","))


async def _replace_pod(site: Site, step: Step) -> None:
    async with site.locks["backends"]:
        (name,) = [
            name for name, pod in site.backends.items() if (pod.namespace, pod.node) == (DEFAULT, step.target)
        ]
        gone = await site.delete_backend(name)
        await anyio.sleep(step.seconds)
        await site.add_backend(gone)


async def _recreate(site: Site, path: str, name: str, seconds: float) -> None:
    async with site.locks[f"{path}/{name}"]:
        old = await site.request("GET", f"{path}/{name}")
        await site.request("DELETE", f"{path}/{name}")
        await anyio.sleep(seconds)
        await site.request("POST", path, objects.resource(old["kind"], name, old["spec"]))


async def _recreate_pool(site: Site, step: Step) -> None:
    await _recreate(site, _POOLS, step.kind, step.seconds)


async def _renumber_pool(site: Site, _: Step) -> None:
    async with site.locks[f"{_POOLS}/side"]:
        site.renumbered.add(f"{DEFAULT}/side")
        (old,) = (await site.request("GET", f"{_POOLS}/side"))["spec"]["addresses"]
        new = [each for each in SIDE_RANGES if each != old]
        await site.request("PATCH", f"{_POOLS}/side", {"spec": {"addresses": new}})


async def _invalid_pool(site: Site, step: Step) -> None:
    spec = {"addresses": objects.POOLS["fixed"], "autoAssign": False}
    await site.request("POST", _POOLS, objects.resource("IPAddressPool", "overlapping", spec))
    await anyio.sleep(step.seconds)
    await site.request("DELETE", f"{_POOLS}/overlapping")


async def _recreate_advertisement(site: Site, step: Step) -> None:
    await _recreate(site, f"{RESOURCES}/l2advertisements", step.kind, step.seconds)


async def _select_nodes(site: Site, step: Step) -> None:
    path = f"{RESOURCES}/l2advertisements/{step.kind}"
    nodes = {"key": "kubernetes.io/hostname", "operator": "In", "values": step.target.split(",")}
    async with site.locks[path]:
        await site.request("PATCH", path, {"spec": {"nodeSelectors": [{"matchExpressions": [nodes]}]}})
        await anyio.sleep(step.seconds)
        await site.request("PATCH", path, {"spec": {"nodeSelectors": None}})


async def _edit_peer(site: Site, step: Step) -> None:
    hops = objects.NEXT_HOPS_ANNOTATION
    change, undo = {
        "hold-time": ({"spec": {"holdTime": "30s"}}, {"spec": {"holdTime": None}}),
        "next-hops": ({"metadata": {"annotations": None}}, {"metadata": {"annotations": hops}}),
    }[step.kind]
    await site.request("PATCH", PEER, change)
    await anyio.sleep(step.seconds)
    await site.request("PATCH", PEER, undo)


_FIELDS: Final = ("policy", "policy", "spread", "spread", "selector", "port", "affinity", "addresses")
TENANT: Final = "tenant"
"""Every round has one such step, whose kind is the round's number."""
CHANGES: Final = {
    TENANT: Action(_tenant, 0, "node"),
    "maintenance": Action(_maintenance, 5, "node"),
    "cordon": Action(_cordon, 2, "node"),
    "update": Action(_update, 4, "mortal", lasts=False),
    "recreate-node": Action(_recreate_node, 2, "mortal"),
    "rotate-secret": Action(_rotate_secret, 1, lasts=False),
    "recreate-service": Action(_recreate_service, 4, "service", ("deleted", "deleted", "ClusterIP")),
    "edit-service": Action(_edit_service, 12, "service", _FIELDS, lasts=False),
    "move-endpoints": Action(_move_endpoints, 5, "nodes", ("", "", "gap")),
    "replace-pod": Action(_replace_pod, 3, "node"),
    "recreate-pool": Action(_recreate_pool, 2, "", tuple(objects.POOLS)),
    "renumber-pool": Action(_renumber_pool, 1, lasts=False),
    "invalid-pool": Action(_invalid_pool, 1),
    "recreate-advertisement": Action(_recreate_advertisement, 2, "", tuple(objects.ADVERTISEMENTS)),
    "select-nodes": Action(_select_nodes, 2, "nodes", tuple(objects.ADVERTISEMENTS)),
    "edit-peer": Action(_edit_peer, 2, "", ("hold-time", "next-hops"), routed=True),
}
