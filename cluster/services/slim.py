"""Reduces Services and EndpointSlices to the fields that vipring uses, with a size limit on each. Pure.

Anyone who may create a Service can fill it with megabytes, which every speaker and controller would keep in memory.
"""

import hashlib
import sys
from collections.abc import Container, Mapping
from functools import lru_cache
from itertools import chain, islice
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.address import lenient_address
from cluster.annotations import KEYS, MAX_TEXT
from cluster.limits import MAX_EXTERNAL_IPS, MAX_INGRESS, MAX_LABEL_TEXT, MAX_LABELS, MAX_PORTS, Limit
from cluster.objects import (
    MANAGED_BY,
    SERVICE_NAME,
    Endpoint,
    EndpointConditions,
    EndpointSlice,
    LoadBalancerStatus,
    Namespace,
    Node,
    ObjectMeta,
    Service,
    ServicePort,
    ServiceSpec,
    ServiceStatus,
)
from cluster.services.portbits import port_bits
from cluster.services.sharing import sharing_key

LOAD_BALANCERS: Final = "spec.type=LoadBalancer"
"""A field selector for Services. Kubernetes before 1.31 refuses it."""
DEPRECATED_PREFIX: Final = "metallb.universe.tf/"
"""The controller posts a deprecation warning for Service annotations with this prefix."""
_MAX_DEPRECATED: Final = 8
_MAX_FINALIZERS: Final = 3
"""How many finalizers of a terminating Service are kept, so that messages can name them."""
_MAX_SLICE_PORTS: Final = 4
"""How many ports of an EndpointSlice are kept. They serve to probe a Pod, for which one is enough."""

_SERVICE: Final = msgspec.json.Decoder(Service)


class EndpointKind(NamedTuple):
    """The properties of an endpoint that decide which nodes may announce its Service. `node` is empty if unset."""

    node: str
    ready: bool
    serving: bool


def read_service(raw: msgspec.Raw) -> Service:
    """Decode a Service from a list or watch, and reduce it to the fields that vipring uses."""
    return slim_service(_SERVICE.decode(raw))


def read_announceable(lb_class: str, raw: msgspec.Raw) -> Service | None:
    """Decode a Service for a speaker, dropping the fields that only allocation needs.

    Returns None unless it is a LoadBalancer of class `lb_class`.
    """
    service = _SERVICE.decode(raw)
    return slim_service(service, allocating=False) if is_announceable(service, lb_class) else None


def is_announceable(service: Service, lb_class: str) -> bool:
    """Whether the Service is a LoadBalancer that speakers with this `--lb-class` serve."""
    return service.spec.type == "LoadBalancer" and service.is_of_class(lb_class)


def read_node(raw: msgspec.Raw) -> Node:
    """A Node without its annotations."""
    node = msgspec.json.decode(raw, type=Node)
    return replace(node, metadata=replace(node.metadata, annotations={}))


def read_namespace(raw: msgspec.Raw) -> Namespace:
    """A Namespace without its annotations."""
    return Namespace(replace(msgspec.json.decode(raw, type=Namespace).metadata, annotations={}))


def slim_service(service: Service, *, allocating: bool = True) -> Service:
    """Reduce a Service to the fields that vipring uses. The result's `past_limits` lists the exceeded size limits.

    Speakers assign no addresses and pass `allocating=False`. That also drops spec.externalIPs, the creation time and a
    terminating Service's finalizers.
    """
    meta = service.metadata
    spec = service.spec
    ingress = service.status.load_balancer.ingress
    annotations = _annotations(meta.annotations)
    if spec.type != "LoadBalancer" and not ingress and not spec.external_ips:
        return Service(
            replace(meta, labels={}, annotations=annotations, creation_timestamp=None, finalizers=()),
            ServiceSpec(type=spec.type, load_balancer_class=spec.load_balancer_class),
        )
    labels = meta.labels
    many_ports = len(spec.ports) > MAX_PORTS
    past = {
        Limit.LABELS: len(labels) > MAX_LABELS or sum(map(len, chain(*labels.items()))) > MAX_LABEL_TEXT,
        # Too many ports are reported only for a Service with the allow-shared-ip annotation, because only address
        # sharing needs the full port list.
        Limit.PORTS: many_ports and bool(sharing_key(service)),
        Limit.INGRESS: len(ingress) > MAX_INGRESS,
        Limit.EXTERNAL_IPS: len(spec.external_ips) > MAX_EXTERNAL_IPS,
    }
    return Service(
        replace(
            meta,
            labels={} if past[Limit.LABELS] else labels,
            annotations=annotations,
            creation_timestamp=meta.creation_timestamp if allocating else None,
            finalizers=meta.finalizers[:_MAX_FINALIZERS] if allocating and meta.deletion_timestamp else (),
        ),
        replace(
            spec,
            load_balancer_ip=_short(spec.load_balancer_ip),
            selector=_selector(spec.selector),
            ports=_ports(spec.ports),
            external_ips=_external_ips(spec.external_ips) if allocating else (),
        ),
        ServiceStatus(LoadBalancerStatus(ingress[:MAX_INGRESS])),
        tuple(limit for limit, is_past in past.items() if is_past),
        port_bits((each.protocol, each.port) for each in spec.ports) if past[Limit.PORTS] else b"",
    )


def slim_slice(piece: EndpointSlice) -> EndpointSlice:
    """Reduce an EndpointSlice to what speakers use. Like kube-proxy, they use only an endpoint's first address."""
    meta = piece.metadata
    labels = {key: meta.labels[key] for key in (SERVICE_NAME, MANAGED_BY) if key in meta.labels}
    numbered = (each for each in piece.ports or () if each.port)
    ports = sorted(numbered, key=lambda each: (each.protocol not in {None, "TCP"}, each.port))
    return EndpointSlice(
        ObjectMeta(meta.name, meta.namespace, meta.uid, meta.resource_version, labels=labels),
        piece.address_type,
        [
            replace(each, addresses=each.addresses[:1]) if len(each.addresses) > 1 else each
            for each in piece.endpoints or ()
        ],
        tuple(ports[:_MAX_SLICE_PORTS]),
    )


def folded(piece: EndpointSlice, nodes: Container[str]) -> EndpointSlice:
    """Compress a slice to one address-less endpoint for each distinct (node, ready, serving) state.

    The original counts are kept in the field `folded`. A node name that is not in `nodes` is treated as unset.
    """
    kinds = {
        kind if kind.node in nodes else EndpointKind("", kind.ready, kind.serving)
        for kind in map(kind_of, piece.endpoints or ())
    }
    return replace(piece, endpoints=[*map(endpoint_of, sorted(kinds))], ports=None, folded=piece.counts)


def kind_of(endpoint: Endpoint) -> EndpointKind:
    """Return an endpoint's node and conditions. An unset `ready` condition counts as ready."""
    conditions = endpoint.conditions
    return EndpointKind(endpoint.node_name or "", conditions.ready is not False, conditions.serving is True)


@lru_cache(maxsize=4096)
def endpoint_of(kind: EndpointKind) -> Endpoint:
    """Return an address-less endpoint with this node and these conditions. It is cached, so that slices share it."""
    return Endpoint([], EndpointConditions(kind.ready, kind.serving), kind.node or None)


def _annotations(annotations: Mapping[str, str]) -> dict[str, str]:
    deprecated = islice((key for key in annotations if key.startswith(DEPRECATED_PREFIX)), _MAX_DEPRECATED)
    read = {
        key: _short(annotations[key]) for key in KEYS if key in annotations and "Service" in KEYS[key].kinds
    }
    return dict.fromkeys(deprecated, "") | read


def _external_ips(texts: tuple[str, ...]) -> tuple[str, ...]:
    """Return the first MAX_EXTERNAL_IPS addresses in canonical form, as zero padding can be arbitrarily long."""
    found = map(lenient_address, texts[:MAX_EXTERNAL_IPS])
    return tuple(str(each) for each in found if each is not None)


def _ports(ports: list[ServicePort]) -> list[ServicePort]:
    """Keep the first MAX_PORTS ports, plus one port for each protocol among the rest.

    A speaker must see all of a Service's protocols, because some protocols cannot be relayed to another node.
    """
    further = {each.protocol: each for each in ports[MAX_PORTS:]}
    return [
        ServicePort(each.port, sys.intern(each.protocol)) for each in (*ports[:MAX_PORTS], *further.values())
    ]


def _selector(selector: dict[str, str]) -> dict[str, str]:
    text = msgspec.json.encode(selector, order="sorted")
    return selector if len(text) <= MAX_TEXT else {"sha256": hashlib.sha256(text).hexdigest()}


def _short(text: str) -> str:
    """Shorten an overlong text to its beginning and its SHA-256 digest, so that different texts stay different."""
    if len(text) <= MAX_TEXT:
        return text
    return f"{text[:64]}... (sha256 {hashlib.sha256(text.encode(errors='surrogatepass')).hexdigest()})"
