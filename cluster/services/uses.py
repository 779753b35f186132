"""The pool addresses that a Service uses although vipring did not give them to it. Pure.

kube-proxy sends such an address's traffic to that Service, so the address is not free.
"""

from __future__ import annotations

from enum import StrEnum
from functools import lru_cache, partial
from typing import Final, NamedTuple

from cluster.address import Address, lenient_address
from cluster.config.model import Config
from cluster.config.reservations import Reservations
from cluster.limits import MAX_EXTERNAL_IPS, MAX_INGRESS
from cluster.objects import Service

_REMEMBERED: Final = 4096
"""Entries of spec.externalIPs whose pool is remembered."""


class Via(StrEnum):
    """Where a Service has an address that it does not hold."""

    EXTERNAL_IPS = "externalIPs"
    OTHER_CLASS = "otherClass"
    """In its status, as a Service of another load balancer."""


class UsedAddress(NamedTuple):
    """An address of `pool` that a Service uses."""

    address: Address
    pool: str
    via: Via


class UseReader:
    """Finds the pool addresses that Services use, under one configuration.

    `reservations` must have the pools of `config`, and the Namespaces' labels.
    """

    def __init__(self, config: Config, reservations: Reservations, lb_class: str = "") -> None:
        self._reservations = reservations
        self._lb_class = lb_class
        self._in_status = partial(_in_pool, config, Via.OTHER_CLASS)
        self._external = lru_cache(_REMEMBERED)(partial(_in_pool, config, Via.EXTERNAL_IPS))

    def used_by(self, service: Service, *, labels_expected: bool = False) -> list[UsedAddress]:
        """The pool addresses that a Service of any type uses, each once, whether it holds them or not.

        Only the pools that are open to the Service count, so that no tenant blocks a reserved one.
        With `labels_expected`, unknown labels do not close a pool yet.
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
