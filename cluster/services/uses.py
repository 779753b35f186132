"""The pool addresses that a Service uses although vipring did not give them to it. Pure.

kube-proxy sends such an address's traffic to that Service, so the address is not free.
"""

from enum import StrEnum
from functools import lru_cache, partial
from typing import Final, NamedTuple

from cluster.address import Address, lenient_address
from cluster.config.model import Config
from cluster.config.reservations import Reservations
from cluster.limits import MAX_EXTERNAL_IPS, MAX_INGRESS
from cluster.objects import Service

_REMEMBERED: Final = 4096
"""The size of the LRU cache that maps an entry of spec.externalIPs to its pool."""


class Via(StrEnum):
    """The way in which a Service uses a pool address that vipring did not assign to it."""

    EXTERNAL_IPS = "externalIPs"
    OTHER_CLASS = "otherClass"
    """The address is in the status of a Service with another loadBalancerClass."""


class UsedAddress(NamedTuple):
    """An address of `pool` that a Service has in spec.externalIPs, or got from another load balancer."""

    address: Address
    pool: str
    via: Via


class UseReader:
    """Finds the pool addresses that Services have in spec.externalIPs, or got from another load balancer.

    An instance serves one configuration. `reservations` must have the pools of `config`, and the Namespaces' labels.
    """

    def __init__(self, config: Config, reservations: Reservations, lb_class: str = "") -> None:
        self._reservations = reservations
        self._lb_class = lb_class
        self._in_status = partial(_in_pool, config, Via.OTHER_CLASS)
        self._external = lru_cache(_REMEMBERED)(partial(_in_pool, config, Via.EXTERNAL_IPS))

    def used_by(self, service: Service, *, labels_expected: bool = False) -> list[UsedAddress]:
        """Return the pool addresses in a Service's spec.externalIPs and, if it has another class, in its status.

        The Service may be of any type. Each address is returned once, even if it is also assigned to the Service.
        Pools that serviceAllocation reserves for other Services are skipped, so that a tenant cannot occupy another's
        addresses by listing them. `labels_expected` means that the labels of the Service's Namespace may still arrive.
        A pool that selects Namespaces by label is then not skipped merely because those labels are unknown.
        """
        entries = [*map(self._external, service.spec.external_ips[:MAX_EXTERNAL_IPS])]
        if not service.is_of_class(self._lb_class):
            ingress = service.status.load_balancer.ingress[:MAX_INGRESS]
            entries += (self._in_status(each.ip) for each in ingress)
        if not entries:
            return []
        found = {each.address: each for each in entries if each is not None}.values()
        unsure = labels_expected and self._reservations.lacks_labels(service.metadata.namespace)
        pools = {each.pool for each in found}
        closed = {pool for pool in pools if self._reservations.bar(pool, service, holds=unsure)}
        return [each for each in found if each.pool not in closed]


def _in_pool(config: Config, via: Via, text: str) -> UsedAddress | None:
    address = lenient_address(text)
    if address is None or (pool := config.pool_of(address)) is None or pool.bars(address):
        return None
    return UsedAddress(address, pool.name, via)
