"""Builds the controller's list of Services for `/status?view=services`, which `vipring status` checks. Pure."""

from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Final

import msgspec

from cluster.address import Address, lenient_address
from cluster.config.model import Config
from cluster.config.reservations import Reservations
from cluster.limits import MAX_PORTS
from cluster.objects import Service
from cluster.services.uses import UsedAddress, UseReader

VIEW: Final = "services"
MOST: Final = 4
"""The maximum number of items, such as addresses, that one Service adds to each list in the inventory."""
_ITEMS_PER_ITERATION: Final = 500
"""How many Services and addresses are processed before yielding to the event loop.

A higher value blocks other tasks for longer.
"""
_GATEWAY_LABELS: Final = (
    "gateway.networking.k8s.io/gateway-name",
    "gateway.envoyproxy.io/owning-gateway-name",
)


class Entry(msgspec.Struct, frozen=True, array_like=True):
    """A Service of type LoadBalancer, with the first addresses in its status."""

    uid: str
    addresses: tuple[str, ...]


class Use(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A pool address that `service` uses although vipring did not assign it to that Service.

    `via` is "externalIPs" or "otherClass". `gateway` names the Gateway for which the Service was created, if any.
    `holders` are Services to which the address is assigned. With `same_port`, one of them may have a port in common
    with `service`.
    """

    service: str
    address: str
    pool: str
    via: str
    gateway: str = ""
    holders: tuple[str, ...] = ()
    same_port: bool = False


class Inventory(msgspec.Struct, frozen=True):
    """The controller's view of all LoadBalancer Services, and of pool addresses used without an assignment.

    `load_balancers` is null unless the controller is the leader and has listed the Services.
    """

    load_balancers: dict[str, Entry] | None = None
    uses: tuple[Use, ...] = ()


def entry(uid: str, addresses: Iterable[str]) -> Entry:
    """Build a Service's inventory entry from its UID and the first few addresses in its status."""
    return Entry(uid, tuple(filter(None, addresses))[:MOST])


def gateway_of(service: Service) -> str:
    """The name of the Gateway for which the Service was created, by its labels. Empty for any other Service."""
    return next(filter(None, map(service.metadata.labels.get, _GATEWAY_LABELS)), "")


def inventory_in_batches(
    services: Sequence[Service], config: Config | None, lb_class: str
) -> Iterator[Inventory | None]:
    """Build the inventory in batches. Yields None whenever other tasks should run, and the Inventory last."""
    entries: dict[str, Entry] = {}
    holders: dict[Address | None, list[Service]] = {}
    for service in _in_batches(services):
        if service is None:
            yield None
        elif service.spec.type == "LoadBalancer":
            shown = entry(service.metadata.uid, (each.ip for each in service.status.load_balancer.ingress))
            entries[service.metadata.key] = shown
            for text in shown.addresses if service.is_of_class(lb_class) else ():
                holders.setdefault(lenient_address(text), []).append(service)
    # An empty `Reservations` makes the reader include pools that serviceAllocation reserves for other Services.
    # kube-proxy ignores that field, so a Service can still divert the traffic of such a pool's address.
    reader = None if config is None else UseReader(config, Reservations(), lb_class)
    uses: list[Use] = []
    for service in _in_batches(services):
        if service is None:
            yield None
        elif reader is not None and (used := reader.used_by(service)):
            ingress = service.status.load_balancer.ingress if service.is_of_class(lb_class) else ()
            if held := {lenient_address(each.ip) for each in ingress}:
                used = [each for each in used if each.address not in held]
            uses += (_use(service, each, holders.get(each.address, [])) for each in _worst(used, holders))
    yield Inventory(entries, tuple(uses))


def _in_batches(services: Sequence[Service]) -> Iterator[Service | None]:
    work = 0
    for service in services:
        yield service
        work += 1 + len(service.spec.external_ips) + len(service.status.load_balancer.ingress)
        if work >= _ITEMS_PER_ITERATION:
            work = 0
            yield None


def _worst(used: Sequence[UsedAddress], assigned: Container[Address | None]) -> Iterator[UsedAddress]:
    """Select which of a Service's addresses from spec.externalIPs or another load balancer to report.

    At most `MOST` are returned. Those that vipring has `assigned` to another Service come first.
    """
    clashing = (each for each in used if each.address in assigned)
    return islice(chain(clashing, (each for each in used if each.address not in assigned)), MOST)


def _use(service: Service, used: UsedAddress, holders: Sequence[Service]) -> Use:
    rivals = [each for each in holders if _may_share_port(service, each)]
    return Use(
        service=service.metadata.key,
        address=str(used.address),
        pool=used.pool,
        via=used.via,
        gateway=gateway_of(service),
        holders=tuple(each.metadata.key for each in (rivals or holders)[:MOST]),
        same_port=bool(rivals),
    )


def _may_share_port(one: Service, other: Service) -> bool:
    """Whether two Services may have a port in common. True if either has over MAX_PORTS, as its list is truncated."""
    first, second = ({(port.protocol, port.port) for port in each.spec.ports} for each in (one, other))
    return max(len(first), len(second)) > MAX_PORTS or not first.isdisjoint(second)
