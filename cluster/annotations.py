"""The annotations of Services and pools, and the labels of Nodes: where an address comes from, and how it is served."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from typing import Final

from cluster.address import Address
from cluster.errors import ConfigError
from cluster.objects import Service

ADDRESS_ANNOTATIONS: Final = ("metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs")
POOL_ANNOTATIONS: Final = ("metallb.io/address-pool", "metallb.universe.tf/address-pool")
FROM_POOL: Final = "metallb.io/ip-allocated-from-pool"
"""The annotation of a Service that has its address from an IPAddressPool."""
RESERVED: Final = "vipring.io/reserved-ips"
"""Written by the controller: the addresses of a Service whose status another controller overwrites."""
FORMER: Final = "vipring.io/former-ips"
"""Written by the controller: the addresses that a Service has lost with their pool, and gets back with it."""
SPREAD: Final = "vipring.io/spread"
"""On a Service or a pool: new connections are spread over the nodes (docs/spread.md)."""
SINGLE_DATAGRAMS: Final = "vipring.io/single-datagram-ports"
"""On a Service: further UDP ports on which each datagram stands alone (docs/relay.md)."""
EXCLUDE_LABEL: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
"""Label that keeps a node from announcing addresses, whatever its value. kubeadm puts it on control-plane nodes."""
MAINTENANCE_LABEL: Final = "vipring.io/maintenance"
"""Label that moves a node's addresses to others, whatever the flags say; with the value `false` it counts for nothing."""


def flag(annotations: Mapping[str, str], key: str) -> bool | None:
    """An annotation that is "true" or "false" in any letter case; None if it is absent. Raises ConfigError."""
    if key not in annotations:
        return None
    value = annotations[key].strip().lower()
    if value not in ("true", "false"):
        raise ConfigError(f'metadata.annotations.{key}: must be "true" or "false"')
    return value == "true"


def ignored(error: ConfigError | str) -> str:
    """The line for a bad value of an optional annotation, which never makes its object invalid."""
    return f"{error}; the annotation is ignored"


def bad_flags(annotations: Mapping[str, str], *keys: str) -> Iterator[str]:
    """A line for each of these annotations that `flag` refuses."""
    for key in keys:
        try:
            flag(annotations, key)
        except ConfigError as error:
            yield ignored(error)


def is_on(annotations: Mapping[str, str], key: str, last_good: bool = False) -> bool:
    """Whether `flag` is true. A bad value counts as `last_good`."""
    try:
        return bool(flag(annotations, key))
    except ConfigError:
        return last_good


def reserved_addresses(service: Service) -> tuple[Address, ...]:
    """The addresses in RESERVED."""
    return listed_addresses(service.metadata.annotations.get(RESERVED))


def listed_addresses(text: str | None) -> tuple[Address, ...]:
    """The addresses in one of the controller's annotations, one of a family at most; none if it holds anything else."""
    try:
        found = tuple(map(ip_address, text.split(","))) if text and "%" not in text else ()
    except ValueError:
        return ()
    return found if len({each.version for each in found}) == len(found) else ()


def first_annotation(service: Service, keys: tuple[str, ...]) -> tuple[str, str]:
    """Key and value of the first of these annotations that is there, even with an empty value."""
    annotations = service.metadata.annotations
    return next(((key, annotations[key]) for key in keys if key in annotations), (keys[0], ""))
