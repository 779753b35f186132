"""Derives the API servers' EndpointSlice from `default/kubernetes`. Pure.

See docs/internals/controller.md#the-api-address.
"""

from collections.abc import Collection
from typing import Final

import msgspec

from cluster.address import parsed
from cluster.annotations import CONTROL_PLANE
from cluster.objects import (
    SERVICE_NAME,
    Endpoint,
    EndpointConditions,
    Node,
    Object,
    ObjectMeta,
    Service,
)

API_PORT_NAME: Final = "https"
"""The name of the API servers' port, in `default/kubernetes` and in the chart's Service."""
_READY: Final = EndpointConditions(ready=True)
_STOPPED: Final = EndpointConditions(ready=False, serving=True, terminating=True)
"""The conditions of a control-plane node whose API server is not listed in `default/kubernetes`.

The node's kube-proxy often uses only that server, and learns of its return up to a minute late. With these conditions
it keeps its rule for the server meanwhile. Speakers choose such a node only if no node with a ready server is left.
"""


class NamedPort(Object, frozen=True):
    """One entry of EndpointSlice.ports."""

    name: str = ""
    port: int = 0


class ServerSlice(Object, frozen=True):
    """An EndpointSlice with the names of its ports."""

    metadata: ObjectMeta = ObjectMeta()
    address_type: str = ""
    endpoints: list[Endpoint] | None = None
    ports: list[NamedPort] | None = None


class ApiServer(msgspec.Struct, frozen=True):
    """An API server behind the address."""

    address: str
    """The server's own address."""
    node: str = ""
    """Its node. Empty if no Node has that address."""


class ApiServers(msgspec.Struct, frozen=True):
    """The Service of the API servers' address, and what it leads to."""

    service: str
    """The Service's namespace and name."""
    servers: tuple[ApiServer, ...] = ()
    """The servers in its EndpointSlice."""


def wanted_slice(service: Service, source: ServerSlice, nodes: Collection[Node]) -> ServerSlice | None:
    """Return the slice for `service` with the ready servers of `source`, or None if there is none.

    An empty slice would make kube-proxy refuse the address. A worker's kube-proxy that reaches the API servers by
    this address could then never learn of their return.
    """
    family = next(iter(service.spec.ip_families), source.address_type)
    ready = (endpoint for endpoint in source.endpoints or () if endpoint.conditions.ready is not False)
    found = dict(_located(address, family, nodes) for endpoint in ready for address in endpoint.addresses[:1])
    if not any(found) or not source.ports:
        return None
    stopped = {
        _own_address(node, family): node.metadata.name
        for node in nodes
        if CONTROL_PLANE in node.metadata.labels and node.metadata.name not in found.values()
    }
    endpoints = [
        Endpoint([address], _READY if address in found else _STOPPED, name)
        for address, name in sorted((stopped | found).items())
        if address
    ]
    # Any further port, such as RKE2's for joining nodes, has the same number on the servers.
    ports = [
        NamedPort(port.name, source.ports[0].port if port.name == API_PORT_NAME else port.port)
        for port in service.spec.ports
    ]
    name = service.metadata.name
    namespace = service.metadata.namespace
    labels = {SERVICE_NAME: name, "endpointslice.kubernetes.io/managed-by": "controller.vipring.io"}
    # `uid` is that of the Service, which `manifest` makes the owner.
    return ServerSlice(
        ObjectMeta(name, namespace, service.metadata.uid, labels=labels), family, endpoints, ports
    )


def _located(address: str, family: str, nodes: Collection[Node]) -> tuple[str, str | None]:
    """Return a server's address in `family`, or "" if it has none, and its node, which policy Local needs.

    `default/kubernetes` lists only one IP family. For the other family, the InternalIP of the server's Node is used.
    """
    holders = [node for node in nodes if any(listed.address == address for listed in node.status.addresses)]
    node = holders[0] if len(holders) == 1 else Node()
    return _own_address(node, family, address), node.metadata.name or None


def _own_address(node: Node, family: str, preferred: str = "") -> str:
    """Return the first address in `family` among `preferred` and the node's InternalIPs, or "" if there is none."""
    own = (listed.address for listed in node.status.addresses if listed.type == "InternalIP")
    return next(
        (
            address
            for address in (preferred, *own)
            if (ip := parsed(address)) and f"IPv{ip.version}" == family
        ),
        "",
    )


def differs(present: ServerSlice | None, wanted: ServerSlice) -> bool:
    """Whether another program has deleted the slice, or changed what the controller wrote."""
    return (
        present is None
        or (present.endpoints, present.ports) != (wanted.endpoints, wanted.ports)
        or not wanted.metadata.labels.items() <= present.metadata.labels.items()
    )


def manifest(wanted: ServerSlice) -> dict[str, object]:
    """Return the body for a server-side apply. The Service owns the slice, so Kubernetes deletes both together."""
    meta = wanted.metadata
    owner = {"apiVersion": "v1", "kind": "Service", "name": meta.name, "uid": meta.uid}
    return {
        **msgspec.to_builtins(wanted),
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": meta.name, "labels": meta.labels, "ownerReferences": [owner]},
    }


def servers_in(piece: ServerSlice | None) -> tuple[ApiServer, ...]:
    """Return the ready servers that a slice lists."""
    endpoints = [
        endpoint for endpoint in (piece and piece.endpoints) or () if endpoint.conditions.ready is not False
    ]
    return tuple(
        ApiServer(address, endpoint.node_name or "")
        for endpoint in endpoints
        for address in endpoint.addresses[:1]
    )
