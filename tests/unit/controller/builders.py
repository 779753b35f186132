"""Short ways to say a service, a pool and a configuration."""

import dataclasses
from ipaddress import ip_network
from typing import Any

import msgspec

from cluster.config.model import Config, Pool, Reservation
from cluster.config.selectors import Selector
from cluster.objects import (
    ConfigMap,
    LoadBalancerIngress,
    LoadBalancerStatus,
    Namespace,
    ObjectMeta,
    Service,
    ServiceStatus,
)


def pool(name: str, *networks: str, auto: bool = True, avoid_buggy: bool = False) -> Pool:
    return Pool(
        name=name,
        protocol="layer2",
        networks=tuple(ip_network(text) for text in networks),
        auto_assign=auto,
        avoid_buggy_ips=avoid_buggy,
    )


def kept(plain: Pool, priority: int = 0, *, names: str = "", teams: str = "", apps: str = "") -> Pool:
    """The pool for Namespaces of these names or with these labels `team`, and for Services with these labels `app`."""
    reservation = Reservation(
        frozenset(names.split()),
        tuple(Selector((("team", team),)) for team in teams.split()),
        tuple(Selector((("app", app),)) for app in apps.split()),
    )
    return dataclasses.replace(plain, priority=priority, reservation=reservation)


def resources(*pools: Pool) -> Config:
    return Config(pools, source="resources")


def team(namespace: str, name: str) -> Namespace:
    return Namespace(ObjectMeta(name=namespace, labels={"team": name}))


def patched(each: Service, ingress: list[LoadBalancerIngress], annotations: dict[str, str | None]) -> Service:
    """The Service after a write of its status."""
    merged = {
        key: value for key, value in (each.metadata.annotations | annotations).items() if value is not None
    }
    return Service(
        msgspec.structs.replace(each.metadata, annotations=merged),
        each.spec,
        ServiceStatus(LoadBalancerStatus(ingress)),
    )


def service(
    name: str = "web",
    *,
    ingress: Any = (),
    ports: Any = ("TCP/80",),
    annotations: dict[str, str] | None = None,
    namespace: str = "default",
    labels: dict[str, str] | None = None,
    uid: str = "",
    version: str = "",
    **spec: Any,
) -> Service:
    entries = [{"ip": entry} if isinstance(entry, str) else entry for entry in ingress]
    split = [port.split("/") for port in ports]
    return msgspec.convert(
        {
            "metadata": {
                "name": name,
                "namespace": namespace,
                "labels": labels or {},
                "uid": uid or f"uid-{name}",
                "resourceVersion": version,
                "annotations": annotations or {},
            },
            "spec": {
                "type": "LoadBalancer",
                "clusterIP": "10.0.0.1",
                "ports": [{"protocol": protocol, "port": int(number)} for protocol, number in split],
                **spec,
            },
            "status": {"loadBalancer": {"ingress": entries}},
        },
        Service,
    )


def dual(name: str = "web", policy: str = "PreferDualStack", first: int = 4, **rest: Any) -> Service:
    """A Service as the API server of a dual-stack cluster stores it; `first` is the family of its clusterIP."""
    return service(name, **{**stacks(policy, first), **rest})


def stacks(policy: str, first: int = 4) -> dict[str, Any]:
    """The fields of its spec that say so."""
    ips = ["10.0.0.1", "fd00::1"] if first == 4 else ["fd00::1", "10.0.0.1"]
    ips = ips[:1] if policy == "SingleStack" else ips
    families = ["IPv6" if ":" in ip else "IPv4" for ip in ips]
    return {"clusterIP": ips[0], "clusterIPs": ips, "ipFamilies": families, "ipFamilyPolicy": policy}


def config_map(*pools: str) -> ConfigMap:
    """A ConfigMap with pools given as `name: addresses, addresses`."""
    text = "address-pools:\n" + "".join(
        f"- name: {name}\n  protocol: layer2\n  addresses: {addresses.replace(' ', '').split(',')}\n"
        for name, addresses in (each.split(":", 1) for each in pools)
    )
    return ConfigMap(data={"config": text})
