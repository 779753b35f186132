"""Clusters of any size as the objects that `vipring plan` reads.

Each shape lets other kinds of objects grow with the Services.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from ipaddress import IPv4Address
from typing import Final

Tree = dict[str, object]
HOME: Final = "metallb-system"
SERVICES_A_NODE: Final = 40
SERVICES_A_POOL: Final = 16
_FIRST: Final = IPv4Address("198.18.0.0")
_FIRST_NODE: Final = IPv4Address("198.19.128.1")


def _object(version: str, kind: str, name: str, namespace: str = "", **rest: object) -> Tree:
    meta = {"name": name, "namespace": namespace, "labels": rest.pop("labels", {})}
    return {"apiVersion": version, "kind": kind, "metadata": meta, **rest}


def _resource(kind: str, name: str, labels: Mapping[str, str] | None = None, **spec: object) -> Tree:
    version = "metallb.io/v1beta2" if kind == "BGPPeer" else "metallb.io/v1beta1"
    return _object(version, kind, name, HOME, labels=labels or {}, spec=spec)


def _label(key: str, number: int) -> list[Tree]:
    return [{"matchLabels": {key: str(number)}}]


def _node_count(services: int) -> int:
    return max(2, services // SERVICES_A_NODE)


def _nodes(services: int) -> Iterator[Tree]:
    """Racks of two nodes."""
    for number in range(_node_count(services)):
        status = {"addresses": [{"type": "InternalIP", "address": str(_FIRST_NODE + number)}]}
        yield _object("v1", "Node", f"n{number}", labels={"rack": str(number // 2)}, status=status)


def _services(count: int, *, namespaces: bool = False, policy: str = "Cluster") -> Iterator[Tree]:
    """Services with one ready endpoint each. As many as fill a pool are a team."""
    for number in range(count):
        name = f"s{number}"
        team = number // SERVICES_A_POOL
        namespace = f"team-{team}" if namespaces else "default"
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "externalTrafficPolicy": policy}
        yield _object("v1", "Service", name, namespace, labels={"team": str(team)}, spec=spec)
        ready = [{"addresses": ["198.19.250.1"], "nodeName": f"n{number % _node_count(count)}"}]
        labels = {"kubernetes.io/service-name": name}
        yield _object("discovery.k8s.io/v1", "EndpointSlice", name, namespace, labels=labels, endpoints=ready)


def _teams(services: int) -> range:
    return range(-(-services // SERVICES_A_POOL))


def _pool(team: int, **spec: object) -> Tree:
    addresses = [f"{_FIRST + team * SERVICES_A_POOL}/28"]
    return _resource("IPAddressPool", f"p{team}", {"team": str(team)}, addresses=addresses, **spec)


def one_pool(services: int, policy: str = "Cluster") -> Iterator[Tree]:
    """Layer 2 with one pool."""
    yield _resource("IPAddressPool", "all", addresses=[f"{_FIRST}/16"])
    yield _resource("L2Advertisement", "all")
    yield from _services(services, policy=policy)


def many_pools(services: int) -> Iterator[Tree]:
    """Small pools that fill up one after the other. Each has its own advertisement."""
    for team in _teams(services):
        yield _pool(team)
        yield _resource("L2Advertisement", f"a{team}", ipAddressPools=[f"p{team}"])
    yield from _services(services)


def tenants(services: int) -> Iterator[Tree]:
    """A Namespace for each team, with a pool that is reserved for it and announced from one rack. All by selectors."""
    for team in _teams(services):
        yield _object("v1", "Namespace", f"team-{team}", labels={"team": str(team)})
        yield _pool(team, serviceAllocation={"namespaceSelectors": _label("team", team)})
        rack = _label("rack", team % (_node_count(services) // 2))
        yield _resource(
            "L2Advertisement", f"a{team}", ipAddressPoolSelectors=_label("team", team), nodeSelectors=rack
        )
    yield from _services(services, namespaces=True)


def selected_services(services: int) -> Iterator[Tree]:
    """One pool, with an advertisement for the Services of each team."""
    yield _resource("IPAddressPool", "all", addresses=[f"{_FIRST}/16"])
    for team in _teams(services):
        yield _resource("L2Advertisement", f"a{team}", serviceSelectors=_label("team", team))
    yield from _services(services)


def too_few_addresses(services: int) -> Iterator[Tree]:
    """Pools for half of the Services."""
    yield from map(_pool, _teams(services // 2))
    yield _resource("L2Advertisement", "all")
    yield from _services(services)


def racks(services: int) -> Iterator[Tree]:
    """BGP with one pool, and two routers for each rack."""
    yield _resource("IPAddressPool", "all", addresses=[f"{_FIRST}/16"])
    yield _resource("BGPAdvertisement", "all")
    for number in range(_node_count(services)):
        yield _resource(
            "BGPPeer",
            f"b{number}",
            myASN=64512,
            peerASN=64513,
            peerAddress=str(IPv4Address("198.19.0.1") + number),
            nodeSelectors=_label("rack", number // 2),
        )
    yield from _services(services)


SHAPES: Final[Mapping[str, Callable[[int], Iterator[Tree]]]] = {
    "one pool": one_pool,
    "policy Local": lambda services: one_pool(services, "Local"),
    "many pools": many_pools,
    "tenants": tenants,
    "serviceSelectors": selected_services,
    "too few addresses": too_few_addresses,
    "BGP": racks,
}


def cluster(shape: str, services: int) -> str:
    """The JSON of a cluster of one of the SHAPES."""
    items = [*_nodes(services), *SHAPES[shape](services)]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
