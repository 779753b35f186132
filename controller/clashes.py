"""Two Services on one address: which one keeps it, and the warning that both get. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain

from cluster.address import Address
from cluster.objects import Service
from cluster.services.uses import UsedAddress, Via
from controller.allocator import Allocator
from controller.externaluses import EXAMINED
from controller.outcome import EventFact
from controller.pools import Terms
from controller.reasons import used_by


def seniority(service: Service) -> tuple[bool, str]:
    """A sort key for the oldest Service first. A Service from a file has no creation time, and sorts last."""
    created = service.metadata.creation_timestamp
    return not created, created or ""


def predates(service: Service, other: Service) -> bool:
    """Whether a Service was last written before the other. False if the resource versions are not numbers.

    A Service that predates its own known version comes from a restore of etcd. Not every restore shows in this way.
    """
    ours, theirs = service.metadata.resource_version, other.metadata.resource_version
    return ours.isdecimal() and theirs.isdecimal() and int(ours) < int(theirs)


def users_of_held(key: str, allocator: Allocator) -> list[str]:
    """The Services whose `clash_warning` depends on what this one holds."""
    return [
        user for address in allocator.addresses_of(key) for user in allocator.external_uses.examined(address)
    ]


def set_uses(key: str, used: Sequence[UsedAddress], terms: Terms, allocator: Allocator) -> list[str]:
    """Pass a Service's external uses to the allocator. Returns the Services whose `clash_warning` may have changed."""
    if allocator.external_uses.has(key, used, terms):
        return []
    before = [*_examined_at(key, allocator)]
    allocator.use(key, used, terms)
    now = [*_examined_at(key, allocator)]
    # On each address that the Service no longer uses, the next user becomes one of the first EXAMINED.
    successors = (
        allocator.external_uses.examined(address)[EXAMINED - 1 :] for address in {*before}.difference(now)
    )
    return [*chain(*map(allocator.holders, dict.fromkeys(before + now)), *successors)]


def clash_warning(key: str, allocator: Allocator) -> tuple[EventFact, ...]:
    """An Event if the Service holds an address that another uses, or uses one that another holds. It names the first such pair."""
    for address, holder, user in _pairs(key, allocator):
        via, terms = allocator.external_uses.users(address)[user], allocator.external_uses.terms[user]
        # kube-proxy tells Services on one address apart by their ports, but two load balancers both announce it.
        if via is Via.OTHER_CLASS or allocator.holders(address)[holder].common_port(terms):
            text = (
                f"{used_by(address, user, via)}, but it is the address of {holder}, so clients may reach the wrong Service; "
                "give one of them another address"
            )
            return (EventFact("Warning", "addressClash", text),)
    return ()


def _pairs(key: str, allocator: Allocator) -> Iterator[tuple[Address, str, str]]:
    """Address, holder and user, where the Service is one of the two."""
    for address in allocator.addresses_of(key):
        holders = allocator.holders(address)
        yield from (
            (address, key, user) for user in allocator.external_uses.examined(address) if user not in holders
        )
    for address in _examined_at(key, allocator):
        if key not in (holders := allocator.holders(address)):
            yield from ((address, holder, key) for holder in holders)


def _examined_at(key: str, allocator: Allocator) -> Iterator[Address]:
    """The addresses for which the Service is among the first EXAMINED users."""
    return (
        use.address
        for use in allocator.external_uses.of(key)
        if key in allocator.external_uses.examined(use.address)
    )
