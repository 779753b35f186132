"""The objects of the soak's cluster: pools, advertisements, Services and their Pods. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from typing import Final

from chaos import install
from chaos.family import Family
from chaos.instruments import backend
from chaos.lab.plan import DATA_NETWORK, NODE_ASN, ROUTED_POOL, ROUTER_ASN, ROUTERS
from chaos.routed import NEXT_HOPS

NODES: Final = ("n1", "n2", "n3", "n4")
SPARED: Final = "n1"
"""This node's speaker and controller are never restarted, so that their growth can be measured."""
DEFAULT: Final = "default"
IMAGE: Final = "vipring/backend"
SYSTEM: Final = f"namespaces/{install.NAMESPACE}"
RESOURCES: Final = f"/apis/metallb.io/v1beta1/{SYSTEM}"
PEER: Final = f"/apis/metallb.io/v1beta2/{SYSTEM}/bgppeers/router"

_TENANT_NETWORKS: Final = (ip_network("198.18.16.0/20"), ip_network("2001:2:0:1::2:0/116"))
SIDE_RANGES: Final = ("198.18.3.0/28", "198.18.3.16/28")
"""The pool `side` is renumbered from one to the other."""
POOLS: Final[Mapping[str, list[str]]] = {
    "main": ["198.18.1.0/26", "2001:2:0:1::1:0/122"],
    "fixed": ["198.18.2.1-198.18.2.9"],
    "side": [SIDE_RANGES[0]],
    "tenants": [str(network) for network in _TENANT_NETWORKS],
}
ADVERTISEMENTS: Final = {"main": ["main", "fixed", "tenants"], "side": ["side"]}
FLOATING: Final = [str(hop) for hop in NEXT_HOPS[Family.IPV4]]
NEXT_HOPS_ANNOTATION: Final = {"vipring.io/next-hops": f"{'-'.join(FLOATING)}/{DATA_NETWORK.prefixlen}"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Spec:
    """What the soak wants of a Service. With `few`, it selects only the Pods that have this label."""

    local: bool = False
    spread: bool = False
    few: bool = False
    dual_stack: bool = False
    affinity: bool = False
    protocols: tuple[str, ...] = ("TCP",)
    port: int = 80
    pool: str | None = None
    address: str | None = None
    sharing_key: str | None = None


@dataclass(frozen=True, slots=True)
class Backend:
    """A Pod that runs chaos/instruments/backend.py."""

    namespace: str
    node: str
    few: bool = False


_BOTH: Final = ("TCP", "UDP")
LAYER2_SERVICES: Final = {
    "default/cluster": Spec(),
    "default/cluster-few": Spec(few=True, protocols=_BOTH),
    "default/cluster-spread": Spec(few=True, spread=True),
    "default/local-few": Spec(local=True, few=True),
    "default/local-spread": Spec(local=True, spread=True, protocols=_BOTH),
    "default/dual": Spec(dual_stack=True, protocols=_BOTH),
    "default/dual-local": Spec(dual_stack=True, local=True, spread=True, few=True),
    "default/dns": Spec(protocols=("UDP",), port=53),
    "default/shared-a": Spec(address="198.18.2.9", sharing_key="shared"),
    "default/shared-b": Spec(address="198.18.2.9", sharing_key="shared", port=90),
    "default/fixed": Spec(address="198.18.2.1"),
    "default/side": Spec(pool="side"),
}
BGP_SERVICES: Final = {
    "default/bgp-cluster": Spec(pool="routed"),
    "default/bgp-local": Spec(pool="routed", local=True, few=True),
    "default/bgp-spread": Spec(pool="routed", local=True, spread=True),
}
_TENANT_SIZE: Final = 6


def is_routed(address: str) -> bool:
    """Whether the address is advertised by BGP, and not in layer 2."""
    return ip_address(address) in ROUTED_POOL


def tenant_services(number: int) -> dict[str, Spec]:
    """The Services of a short-lived namespace. Their names are new, and so are their addresses for 680 tenants."""
    found = {}
    for index in range(_TENANT_SIZE):
        network = _TENANT_NETWORKS[index % 3 == 2]
        serial = number * _TENANT_SIZE + index
        found[f"tenant-{number}/service-{serial}"] = Spec(
            address=str(network[serial % network.num_addresses]),
            local=index % 2 == 1,
            spread=index > 3,
            protocols=_BOTH[: 1 + (index == 0)],
        )
    return found


def resource(kind: str, name: str, spec: object, **metadata: object) -> dict[str, object]:
    """One of MetalLB's resources."""
    return {
        "apiVersion": f"metallb.io/{'v1beta2' if kind == 'BGPPeer' else 'v1beta1'}",
        "kind": kind,
        "metadata": {"name": name, "namespace": install.NAMESPACE, **metadata},
        "spec": spec,
    }


def layer2_resources() -> list[dict[str, object]]:
    """The pools and advertisements with which the soak begins."""
    pools = [
        resource("IPAddressPool", name, {"addresses": addresses, "autoAssign": name == "main"})
        for name, addresses in POOLS.items()
    ]
    interfaces = {"side": ["eth0"]}
    return pools + [
        resource("L2Advertisement", name, {"ipAddressPools": names, "interfaces": interfaces.get(name, [])})
        for name, names in ADVERTISEMENTS.items()
    ]


def bgp_resources() -> list[dict[str, object]]:
    """A routed pool, and FRR as a peer with BFD and floating next hops."""
    peer = {
        "peerAddress": str(ROUTERS["frr"].address),
        "peerASN": ROUTER_ASN,
        "myASN": NODE_ASN,
        "bfdProfile": "default",
    }
    return [
        resource("IPAddressPool", "routed", {"addresses": [str(ROUTED_POOL)], "autoAssign": False}),
        resource("BFDProfile", "default", {}),
        resource("BGPPeer", "router", peer, annotations=NEXT_HOPS_ANNOTATION),
        resource("BGPAdvertisement", "routed", {"ipAddressPools": ["routed"]}),
    ]


def service(key: str, spec: Spec, *, load_balancer: bool = True) -> dict[str, object]:
    """A Service as a merge patch, in which None removes a field."""
    namespace, name = key.split("/")
    annotations = {
        "vipring.io/spread": "true" if spec.spread else None,
        "metallb.io/loadBalancerIPs": spec.address,
        "metallb.io/allow-shared-ip": spec.sharing_key,
        "metallb.io/address-pool": spec.pool,
    }
    policy = "Local" if spec.local else "Cluster"
    first = "IPv6" if ":" in (spec.address or "") else "IPv4"
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace, "annotations": annotations},
        "spec": {
            "type": "LoadBalancer" if load_balancer else "ClusterIP",
            "selector": {"app": "backend", "few": "yes" if spec.few else None},
            "ports": [
                {"name": each.lower(), "port": spec.port, "targetPort": backend.LINE_PORT, "protocol": each}
                for each in spec.protocols
            ],
            "externalTrafficPolicy": policy if load_balancer else None,
            "sessionAffinity": "ClientIP" if spec.affinity else "None",
            "ipFamilyPolicy": "RequireDualStack" if spec.dual_stack else "SingleStack",
            "ipFamilies": ["IPv4", "IPv6"] if spec.dual_stack else [first],
        },
    }


def without_none(value: object) -> object:
    """A merge patch as an object that can be created."""
    if not isinstance(value, dict):
        return value
    return {key: without_none(each) for key, each in value.items() if each is not None}


def pod(name: str, wanted: Backend) -> dict[str, object]:
    """A backend, which the reporter may mark."""
    labels = {"app": "backend", "few": "yes" if wanted.few else "no", "vipring.io/mark-unready": "true"}
    container = {"name": "backend", "image": IMAGE, "env": [{"name": "POD_NAME", "value": name}]}
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": {"nodeName": wanted.node, "terminationGracePeriodSeconds": 1, "containers": [container]},
    }
