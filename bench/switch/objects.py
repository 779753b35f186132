"""What the cluster's owner has: MetalLB's resources, and Services of nginx."""

from typing import Final

from bench.switch.cases import Case
from chaos.install import NAMESPACE
from chaos.lab.plan import NODE_ASN, ROUTED_POOL, ROUTER_ASN, ROUTERS
from chaos.website import objects
from chaos.website.objects import APP, APP_PORT, CALLER, Object

SERVICES: Final = {
    "cluster": (CALLER, "Cluster", "tuned"),
    "local": (APP, "Local", "tuned"),
    "plain": (CALLER, "Cluster", "plain"),
}
"""The workload, the traffic policy and the pool of each. CALLER runs on every node."""
NODES: Final = 3
_LOCAL_NODES: Final = 2
NEXT_HOPS: Final = {name: _LOCAL_NODES if app == APP else NODES for name, (app, _, _) in SERVICES.items()}
"""How many nodes announce each Service at rest."""


def node_asn(case: Case) -> int:
    """The AS of the speakers."""
    return ROUTER_ASN if case.session == "ibgp" else NODE_ASN


def _resource(kind: str, name: str, **spec: object) -> Object:
    version = "metallb.io/v1beta2" if kind == "BGPPeer" else "metallb.io/v1beta1"
    metadata = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def resources(case: Case) -> list[Object]:
    """A peer with BFD, and two pools. Only the advertisement of `tuned` has a local preference or a longer AS path."""
    tuning = {"localPref": 200} if case.session == "ibgp" else {"asPathPrepend": 2}
    peer = {"peerAddress": str(ROUTERS["frr"].address), "peerASN": ROUTER_ASN, "myASN": node_asn(case)}
    communities = ["64512:10", "large:64512:1:2"]
    return [
        _resource("BFDProfile", "fast", receiveInterval=300, transmitInterval=300, detectMultiplier=3),
        _resource("BGPPeer", "router", bfdProfile="fast", **peer),
        _resource("IPAddressPool", "tuned", addresses=[f"{ROUTED_POOL[10]}-{ROUTED_POOL[19]}"]),
        _resource("IPAddressPool", "plain", addresses=[f"{ROUTED_POOL[20]}-{ROUTED_POOL[29]}"]),
        _resource("BGPAdvertisement", "tuned", ipAddressPools=["tuned"], communities=communities, **tuning),
        _resource("BGPAdvertisement", "plain", ipAddressPools=["plain"], communities=["64512:20"]),
    ]


def workloads() -> list[Object]:
    """nginx and the SERVICES. None asks for an address, so a controller is free to change it."""
    found = objects.application(_LOCAL_NODES)
    for name, (app, policy, pool) in SERVICES.items():
        service = objects.service(
            name, {"app": app}, APP_PORT, type="LoadBalancer", externalTrafficPolicy=policy
        )
        service["metadata"]["annotations"] = {"metallb.io/address-pool": pool}
        found.append(service)
    return found
