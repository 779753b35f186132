"""Keeps a Service's last pool address while another controller, such as k3s's ServiceLB, overwrites its status. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping

from cluster.address import Address
from cluster.annotations import RESERVED, reserved_addresses
from cluster.objects import Service
from cluster.services.sharing import sharing_key
from cluster.services.slim import is_announceable
from speaker.decide.views import addresses_of


class LastAddresses:
    """Which Services have an address that their status does not show.

    A Service keeps its addresses while its status shows only such as are in no pool. An empty status gives them up, and so does
    another Service that shows the address, unless both may share it: no address gets two users.
    """

    def __init__(self) -> None:
        self._kept: dict[str, tuple[Address, ...]] = {}

    def kept(self, key: str) -> tuple[Address, ...]:
        """What a Service has though its status does not show it."""
        return self._kept.get(key, ())

    def addresses(
        self,
        service: Service,
        before: tuple[Address, ...],
        in_pool: Callable[[Address], bool],
        users: Mapping[Address, Collection[str]],
        services: Mapping[str, Service],
    ) -> tuple[Address, ...]:
        """The addresses that a service has, `before` of which it had so far. A speaker that starts learns them from an annotation.

        `users` are the keys of the Services that have an address, `services` what is known of them.
        """
        self._kept.pop(service.metadata.key, None)
        found = addresses_of(service)
        if not service.status.load_balancer.ingress or any(map(in_pool, found)):
            return found
        before = before or reserved_addresses(service)
        others = {address: users.get(address, ()) for address in before if in_pool(address)}
        free = tuple(address for address, keys in others.items() if not self._shown(service, keys, services))
        if free:
            self._kept[service.metadata.key] = free
        return free or found

    def forget(self, key: str) -> None:
        """The Service has no address any more."""
        self._kept.pop(key, None)

    def losers(self, service: Service, users: Iterable[str], services: Mapping[str, Service]) -> list[str]:
        """Of these users of an address that `service` has those that kept it and lose it by that."""
        if service.metadata.key in self._kept:
            return []
        keepers = (key for key in users if key in self._kept and key in services)
        return [key for key in keepers if not may_share(service, services[key])]

    def _shown(self, service: Service, users: Iterable[str], services: Mapping[str, Service]) -> bool:
        """Whether the status of one of these users shows the address, and it does not share it with the service."""
        return any(
            key != service.metadata.key
            and key not in self._kept
            and key in services
            and not may_share(service, services[key])
            for key in users
        )


def overwritten(services: Iterable[Service], in_pool: Callable[[Address], bool], lb_class: str = "") -> bool:
    """Whether another controller seems to write the status of one of these, and only an Event may tell its address."""
    return any(
        is_announceable(service, lb_class)
        and RESERVED not in service.metadata.annotations
        and bool(shown := addresses_of(service))
        and not any(map(in_pool, shown))
        for service in services
    )


def may_share(one: Service, other: Service) -> bool:
    """Whether both carry the same key for sharing an address."""
    return sharing_key(one) == sharing_key(other) != ""
