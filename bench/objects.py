"""An API server with so many Services in it, as a process of its own: `python -m bench.objects --help`.

Prints `ready` once it serves. Every Service has an address of each family asked for, and for each an EndpointSlice of
two endpoints, whose nodes are those of the cluster in turn.
"""

import argparse
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Final

import anyio

from chaos.family import Family
from chaos.lab.apiserver.server import ApiServer, listening_socket
from chaos.lab.apiserver.store import SERVICE_NETWORK, SERVICE_NETWORK6, Store

NAMESPACE: Final = "metallb-system"
LABELS: Final = {"app": "metallb", "component": "speaker"}
FIRST_NODE: Final = IPv4Address("198.18.0.11")
FIRST_VIP: Final = IPv4Address("198.18.64.0")
FIRST_VIP6: Final = IPv6Address("2001:2:0:1::1:0")
POOLS: Final = ("198.18.64.0/18", "2001:2:0:1::1:0/112")
ENDPOINTS: Final = 2
_VIPS: Final = {4: FIRST_VIP, 6: FIRST_VIP6}
_PODS: Final = {4: IPv4Address("198.19.0.0"), 6: IPv6Address("2001:2:0:2::")}


def twin(address: IPv4Address) -> IPv6Address:
    """The IPv6 address of a host beside its IPv4 address."""
    return IPv6Address("2001:2:0:1::") + (int(address) & 0xFFFF)


def add_nodes(store: Store, count: int, pools: Sequence[str] = POOLS) -> None:
    """Nodes n1 …, each with the Pod of its speaker, and the configuration."""
    kinds = store.kinds
    store.create(kinds.by_resource("namespaces"), "", {"metadata": {"name": NAMESPACE}})
    config = f"address-pools:\n- {{name: lan, protocol: layer2, addresses: [{', '.join(pools)}]}}\n"
    store.create(
        kinds.by_resource("configmaps"),
        NAMESPACE,
        {"metadata": {"name": "config"}, "data": {"config": config}},
    )
    pods = kinds.by_resource("pods")
    for number in range(1, count + 1):
        address = FIRST_NODE + number - 1
        addresses = [{"type": "InternalIP", "address": str(each)} for each in (address, twin(address))]
        node = store.create(kinds.by_resource("nodes"), "", {"metadata": {"name": f"n{number}"}}).obj
        store.update(
            kinds.by_resource("nodes"),
            "",
            f"n{number}",
            {**node, "status": {"addresses": addresses}},
            status=True,
        )
        spec = {"nodeName": f"n{number}", "containers": [{"name": "speaker", "image": "vipring"}]}
        pod = store.create(
            pods, NAMESPACE, {"metadata": {"name": f"speaker-n{number}", "labels": LABELS}, "spec": spec}
        ).obj
        status = {"phase": "Running", "podIP": str(address)}
        store.update(pods, NAMESPACE, f"speaker-n{number}", {**pod, "status": status}, status=True)


def add_service(store: Store, number: int, among: int, family: Family = Family.IPV4) -> None:
    """One Service with its addresses and EndpointSlices."""
    kinds = store.kinds
    services = kinds.by_resource("services")
    name = f"web-{number}"
    # There are fewer node ports than Services.
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "allocateLoadBalancerNodePorts": False}
    spec |= family.service
    made = store.create(
        services,
        "default",
        {"metadata": {"name": name}, "spec": spec},
    ).obj
    status = {
        "loadBalancer": {"ingress": [{"ip": str(_VIPS[version] + number)} for version in family.versions]}
    }
    store.update(services, "default", name, {**made, "status": status}, status=True)
    for slice_number, version in enumerate(family.versions, start=1):
        endpoints = [
            {
                "addresses": [str(_PODS[version] + ENDPOINTS * number + each)],
                "nodeName": f"n{(number + each) % among + 1}",
                "conditions": {"ready": True, "serving": True, "terminating": False},
            }
            for each in range(ENDPOINTS)
        ]
        store.create(
            kinds.by_resource("endpointslices.discovery.k8s.io"),
            "default",
            {
                "metadata": {
                    "name": f"{name}-{slice_number}",
                    "labels": {"kubernetes.io/service-name": name},
                },
                "addressType": f"IPv{version}",
                "endpoints": endpoints,
                "ports": [{"port": 8080}],
            },
        )


async def serve(
    address: str, kubeconfig: Path, node_count: int, service_count: int, family: Family, pools: Sequence[str]
) -> None:
    """Serve until the process is ended."""
    networks = (SERVICE_NETWORK, SERVICE_NETWORK6)
    async with ApiServer([listening_socket(address)], service_networks=networks) as server:
        add_nodes(server.store, node_count, pools)
        for number in range(service_count):
            add_service(server.store, number, node_count, family)
        await anyio.Path(kubeconfig).write_text(server.kubeconfig())
        print("ready", flush=True)
        await anyio.sleep_forever()


def main() -> None:
    """Read the arguments and serve."""
    parser = argparse.ArgumentParser(prog="python -m bench.objects", description=__doc__)
    parser.add_argument("--address", default="127.0.0.1")
    parser.add_argument("--kubeconfig", type=Path, required=True)
    parser.add_argument("--nodes", type=int, required=True)
    parser.add_argument("--services", type=int, required=True)
    parser.add_argument("--family", type=Family, choices=list(Family), default=Family.IPV4)
    parser.add_argument("--pools", nargs="+", default=POOLS, metavar="RANGE")
    args = parser.parse_args()
    anyio.run(serve, args.address, args.kubeconfig, args.nodes, args.services, args.family, args.pools)


if __name__ == "__main__":
    main()
