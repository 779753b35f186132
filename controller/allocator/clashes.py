"""Orders Services that compete for one address, and builds the warning about their clash. Pure."""

from collections.abc import Iterator, Sequence
from itertools import chain

from cluster.address import Address
from cluster.eventreasons import OnService
from cluster.objects import Service
from cluster.services.uses import UsedAddress, Via
from controller.allocator.externaluses import EXAMINED
from controller.allocator.outcome import EventFact
from controller.allocator.poolstate import Terms
from controller.allocator.reasons import used_by
from controller.allocator.search import Allocator


def seniority(service: Service) -> tuple[bool, str]:
    """A sort key for the oldest Service first. A Service from a file has no creation time, and sorts last."""
    created = service.metadata.creation_timestamp
    return not created, created or ""


def predates(service: Service, other: Service) -> bool:
    """Whether `service` has a lower resourceVersion than `other`. False if the versions are not numbers.

    If a Service's resourceVersion goes backwards, etcd was restored from a backup. This test can miss a restore.
    """
    ours, theirs = service.metadata.resource_version, other.metadata.resource_version
    return ours.isdecimal() and theirs.isdecimal() and int(ours) < int(theirs)


def users_of_held(key: str, allocator: Allocator) -> list[str]:
    """Return the Services that use an address assigned to Service `key`, for example in spec.externalIPs.

    Their clash warnings must be recomputed when that assignment changes.
    """
    return [
        user for address in allocator.addresses_of(key) for user in allocator.external_uses.examined(address)
    ]


def set_uses(key: str, used: Sequence[UsedAddress], terms: Terms, allocator: Allocator) -> list[str]:
    """Record the pool addresses that a Service has in spec.externalIPs or from another load balancer.

    Returns the Services whose clash warning may have changed.
    """
    if allocator.external_uses.has(key, used, terms):
        return []
    before = [*_examined_at(key, allocator)]
    allocator.use(key, used, terms)
    now = [*_examined_at(key, allocator)]
    # To bound the cost, only the first EXAMINED Services that use an address are checked for clashes. If this Service
    # has stopped using an address, the next Service in line moves up and must now be checked.
    successors = (
        allocator.external_uses.examined(address)[EXAMINED - 1 :] for address in {*before}.difference(now)
    )
    return [*chain(*map(allocator.holders, dict.fromkeys(before + now)), *successors)]


def clash_warning(key: str, allocator: Allocator) -> tuple[EventFact, ...]:
    """Return a warning Event about the Service's first address clash, or an empty tuple.

    In a clash, an address is assigned to one Service, and another has it in spec.externalIPs or from another load
    balancer.
    """
    for address, holder, user in _pairs(key, allocator):
        via = allocator.external_uses.users(address)[user]
        terms = allocator.external_uses.terms[user]
        # An address in spec.externalIPs clashes only if both Services have a port in common, because kube-proxy
        # separates Services by port. An address from another load balancer clashes regardless of ports, because that
        # load balancer and vipring would both announce it.
        if via is Via.OTHER_CLASS or allocator.holders(address)[holder].common_port(terms):
            text = (
                f"{used_by(address, user, via)}, but it is the address of {holder}, "
                "so clients may reach the wrong Service; "
                "give one of them another address"
            )
            return (EventFact("Warning", OnService.ADDRESS_CLASH, text),)
    return ()


def _pairs(key: str, allocator: Allocator) -> Iterator[tuple[Address, str, str]]:
    """Yield the possible clashes of Service `key` as (address, assigned Service, Service that also uses it)."""
    for address in allocator.addresses_of(key):
        holders = allocator.holders(address)
        yield from (
            (address, key, user) for user in allocator.external_uses.examined(address) if user not in holders
        )
    for address in _examined_at(key, allocator):
        if key not in (holders := allocator.holders(address)):
            yield from ((address, holder, key) for holder in holders)


def _examined_at(key: str, allocator: Allocator) -> Iterator[Address]:
    """Yield the Service's addresses from spec.externalIPs or another load balancer that need a clash check.

    To bound the cost, an address is skipped if at least EXAMINED other Services were recorded as using it earlier.
    """
    return (
        use.address
        for use in allocator.external_uses.of(key)
        if key in allocator.external_uses.examined(use.address)
    )
