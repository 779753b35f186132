"""Selects the endpoints to probe with TCP SYNs when their node does not answer pings. Pure."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import ip_address
from typing import Final, Protocol

from announcer.relay.probes import EndpointAddress
from cluster.address import is_special
from cluster.objects import MANAGED_BY, EndpointPort, EndpointSlice, Service

MAX_ENDPOINTS: Final = 16
"""The most endpoints to probe per node and namespace. They are tried one after another until one answers."""
MAX_PORTS: Final = 4
"""The most TCP ports on which one endpoint is probed, where only an accepted SYN shows that its Pod is there."""
MAX_READ: Final = 5000
"""The most endpoints of a namespace that are scanned when selecting the ones to probe."""
CONTROLLER: Final = (MANAGED_BY, "endpointslice-controller.k8s.io")
"""The label of EndpointSlices that Kubernetes derives from Pods. Slices without it can list false IPs or nodes."""

type Listed = tuple[EndpointAddress, ...]
"""The IP address of one endpoint, paired with each port on which it is probed."""


class _Objects(Protocol):
    @property
    def services(self) -> Mapping[str, Service]: ...
    def slices(self, key: str) -> Collection[EndpointSlice]: ...


def trusted_slices(view: _Objects, keys: Iterable[str]) -> Iterator[EndpointSlice]:
    """Yield the EndpointSlices of the Services in `keys` that have a selector, up to about MAX_READ endpoints.

    The slices of a Service without a selector could be forged, because Kubernetes does not reconcile them, whatever
    their labels.
    """
    read = 0
    for key in keys:
        service = view.services.get(key)
        for piece in view.slices(key) if service is not None and service.spec.selector else ():
            yield piece
            if (read := read + 1 + len(piece.endpoints or ())) >= MAX_READ:
                return


def pods_to_try(node: str, slices: Iterable[EndpointSlice], skip: Collection[bytes] = ()) -> list[Listed]:
    """Select a few Pods on a node to probe by SYN, on their Services' ports, which NetworkPolicies should admit.

    The packed IPs in `skip` are left out. TCP ports and serving Pods are preferred. Another protocol's port number or a
    Pod that is not serving will also do, because even a TCP reset shows that the Pod is reachable.
    """
    found: dict[str, list[int]] = {}
    others: dict[str, list[int]] = {}
    for piece in slices:
        if piece.address_type == "FQDN" or CONTROLLER not in piece.metadata.labels.items():
            continue
        ports = tcp_ports(piece) or _valid(piece.ports or ())[:1]
        for each in (piece.endpoints or ()) if ports else ():
            if each.node_name == node and each.addresses and pod_address(each.addresses[0]) not in skip:
                text = each.addresses[0]
                kind = found if each.conditions.serving or each.conditions.ready is not False else others
                if text in kind or len(kind) < MAX_ENDPOINTS:
                    kind[text] = list(dict.fromkeys(kind.get(text, []) + ports))[:MAX_PORTS]
        if len(found) == MAX_ENDPOINTS:
            break
    return [
        tuple(EndpointAddress(address, port) for port in ports)
        for text, ports in (found or others).items()
        if (address := pod_address(text))
    ]


def endpoints_to_try(node: str, slices: Iterable[EndpointSlice]) -> list[EndpointAddress]:
    """The Pods of `pods_to_try` with one port each, which is enough where a reset counts as an answer."""
    return [pod[0] for pod in pods_to_try(node, slices)]


def tcp_ports(piece: EndpointSlice) -> list[int]:
    """The slice's lowest TCP ports, up to MAX_PORTS."""
    return _valid(each for each in piece.ports or () if each.protocol in {None, "TCP"})[:MAX_PORTS]


def _valid(ports: Iterable[EndpointPort]) -> list[int]:
    return sorted({each.port for each in ports if each.port is not None and 0 < each.port <= 0xFFFF})


def pod_address(text: str) -> bytes | None:
    """The packed address, or None if no Pod can have it."""
    try:
        address = ip_address(text)
    except ValueError:
        return None
    return None if is_special(address) or getattr(address, "ipv4_mapped", None) else address.packed
