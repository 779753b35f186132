"""Decides the addresses of one Service, by MetalLB's steps (controller/service.go). Pure."""

import contextlib
import dataclasses
from collections.abc import Iterable, Sequence
from functools import lru_cache

from cluster.address import Address, parsed
from cluster.annotations import (
    ADDRESS_ANNOTATIONS,
    FROM_POOL,
    POOL_ANNOTATIONS,
    first_annotation,
)
from cluster.eventreasons import OnService
from cluster.objects import Service
from cluster.remedies.allocation import Allocation
from cluster.services.families import Version, missing_version, needs_both, versions_of
from cluster.services.sharing import backend_key, sharing_key
from cluster.services.status import displaced
from cluster.text import in_quotes, shown
from controller.allocator.errors import AllocationError, PendingCode, RequestError
from controller.allocator.outcome import (
    ClearReason,
    EventFact,
    Findings,
    LogFact,
    Outcome,
    cleared,
    ingress_of,
)
from controller.allocator.poolstate import Terms
from controller.allocator.reasons import listed
from controller.allocator.request import choices_of, requested_addresses
from controller.allocator.search import Allocator

_remembered = lru_cache(maxsize=2**15)(parsed)
"""A cached address parser for clusterIPs and statuses. Uncached parsing takes a quarter of the start-up time."""


def forget_parsed() -> None:
    """Empty the cache of addresses, which would keep those of deleted services for days."""
    _remembered.cache_clear()


def is_ours(service: Service, lb_class: str = "") -> bool:
    """Whether the service is for this load balancer, which has this `--lb-class`."""
    return service.is_of_class(lb_class)


def status_addresses(service: Service) -> list[Address | None]:
    """Return the IP address of each ingress entry in the status, with None for an entry without a valid one."""
    return [_remembered(entry.ip) for entry in service.status.load_balancer.ingress]


def current_addresses(service: Service) -> tuple[Address, ...]:
    """The addresses in the status, in its order: one, or one of each family. Host names are ignored.

    Empty if the status has a malformed address or several of one family, because such a status has no defined meaning.
    """
    found = [_remembered(entry.ip) for entry in service.status.load_balancer.ingress if entry.ip]
    addresses = tuple(address for address in found if address is not None)
    return addresses if len({address.version for address in addresses}) == len(found) else ()


def terms_of(service: Service) -> Terms:
    """The ports and keys that decide whether the Service can share an address."""
    spec = service.spec
    return Terms(
        ports=frozenset((port.protocol, port.port) for port in spec.ports),
        sharing_key=sharing_key(service),
        backend_key=backend_key(spec.selector, local=spec.external_traffic_policy == "Local"),
        port_bits=service.port_bits,
    )


def reassert(service: Service, current: Iterable[Address], allocator: Allocator) -> None:
    """Register a Service's `current` addresses with the allocator, where allowed, before new ones are assigned."""
    if obstacle_of(service):
        return
    key = service.metadata.key
    terms = terms_of(service)
    held = []
    for address in current:
        if address.version in versions_of(service):
            with contextlib.suppress(AllocationError):
                allocator.check(key, address, terms)
                held.append(address)
    if held:
        allocator.hold(key, held, terms)


def settled(service: Service, current: tuple[Address, ...], allocator: Allocator) -> bool:
    """Whether reconciling would neither remove an address from the Service nor try to assign one.

    The Service's `current` addresses must already be registered with the allocator, by `reassert`.
    """
    if obstacle_of(service):
        return not current
    key = service.metadata.key
    if allocator.addresses_of(key) != current or len(current) < len(versions_of(service)):
        return False
    return len(_keep(service, current, terms_of(service), allocator, Findings(key, allocator.source))) == len(
        current
    )


def left_alone(service: Service, allocator: Allocator, lb_class: str = "") -> Outcome:
    """The outcome for another load balancer's Service: a warning if its status shows an address of our pools."""
    ours = [
        address for address in status_addresses(service) if address is not None and allocator.covers(address)
    ]
    if not ours:
        return Outcome(None)
    key = service.metadata.key
    reserved = [address for address in ours if key in allocator.external_uses.users(address)]
    names = ", ".join(f'"{address}"' for address in reserved or ours)
    state = (
        "is given to others only on request, but"
        if reserved
        else "may be given to others, because its pool is for other Services, and"
    )
    text = f'IP {names} of "{key}" {state} vipring does not announce it: '
    if lb_class:
        text += f"it serves only Services with spec.loadBalancerClass {in_quotes(lb_class)} (--lb-class)"
    else:
        text += (
            f'spec.loadBalancerClass "{shown(service.spec.load_balancer_class or "")}" asks for another load balancer. '
            "If a Gateway or an operator owns the Service, "
            "have it omit the class and ask for the address by the annotation "
            f"{ADDRESS_ANNOTATIONS[0]}. "
            "Otherwise change the Service's type to ClusterIP and back to LoadBalancer, without a class"
        )
    return Outcome(None, events=(EventFact("Warning", OnService.OTHER_LOAD_BALANCER_CLASS, text),))


def converge(
    service: Service, current: Sequence[Address], allocator: Allocator, former: Sequence[Address] = ()
) -> Outcome:
    """Assign a Service the addresses that it should have. It changes only the allocator.

    `current` are the addresses in its status, or those about to be written there. Each that is still allowed stays.
    For a family that it lacks, it gets its `former` address if that is allowed.
    Call `reassert` for all Services first, or an address in some status could be assigned to another Service.
    """
    key = service.metadata.key
    obstacle = obstacle_of(service)
    if obstacle:
        allocator.release(key)
        held = ",".join(
            entry.ip or entry.hostname
            for entry in ingress_of(current) or service.status.load_balancer.ingress
        )
        return Outcome(None, obstacle=obstacle.value, facts=(cleared(key, held, obstacle),) if held else ())
    found = Findings(key, allocator.source)
    terms = terms_of(service)
    if allocator.source == "resources" and needs_both(service) and len(versions_of(service)) < 2:
        found.record_too_few_cluster_ips(_not_enough(service))
    kept = _keep(service, current, terms, allocator, found)
    former = _regainable(service, former, terms, allocator)
    if kept:
        allocator.hold(key, kept, terms)
    else:
        allocator.release(key)
        try:
            addresses = _allocate(service, terms, allocator, former)
        except AllocationError as error:
            found.record_failure(str(error), error.code, error.advice)
            return found.outcome((), None)
        if not addresses:
            return dataclasses.replace(found.outcome((), None), awaits_pools=True)
        found.record_assignment(_in_order(service, addresses), allocator.pool_of(key))
    if not found.invalid:
        try:
            added = _assign_second(service, terms, allocator, former)
        except AllocationError as error:
            found.record_one_only(
                allocator.addresses_of(key)[0],
                str(error),
                needs_both=needs_both(service),
                advice=error.advice,
            )
        else:
            if added is not None:
                found.record_assignment((added,), allocator.pool_of(key), additional=True)
    # Sort the addresses only if one was added, so that taking over from MetalLB rewrites no status just for its order.
    now = allocator.addresses_of(key)
    if len(now) > len(kept):
        allocator.hold(key, _in_order(service, now), terms)
    return found.outcome(allocator.addresses_of(key), allocator.pool_of(key))


def _in_order(service: Service, addresses: Iterable[Address]) -> list[Address]:
    """The addresses in the order of the service's ipFamilies."""
    return sorted(addresses, key=lambda address: address.version != versions_of(service)[0])


def unclear_status(service: Service, outcome: Outcome) -> tuple[LogFact, ...]:
    """Return the log line for replacing an ambiguous status, such as one with several addresses of one family."""
    lost = displaced(service, outcome.ingress)
    if not lost or outcome.obstacle:
        return ()
    why = "a status with several addresses of one family, or with only a host name, counts for nothing"
    return (cleared(service.metadata.key, ",".join(lost), ClearReason.UNCLEAR_STATUS, why),)


def awaited_pool(service: Service, current: Sequence[Address], allocator: Allocator) -> str:
    """Return why the pools no longer allow one of the Service's `current` addresses, or "" if they allow all.

    A non-empty result justifies a grace period, in which the Service keeps the address in case a suitable pool
    appears. So the result is also empty if the Service would give the address up anyway, for example because it
    requests another address or another existing pool. A request that only an invalid pool could meet is an exception.
    """
    asked = first_annotation(service, POOL_ANNOTATIONS)[1] if allocator.source == "resources" else ""
    if why := _awaited_correction(service, current, asked, allocator):
        return why
    astray = {
        address: where for address in current if (where := _misplaced(service, address, asked, allocator))
    }
    if not astray or obstacle_of(service):
        return ""
    if allocator.has_pool(asked) and asked != service.metadata.annotations.get(FROM_POOL):
        return ""
    wanted = set(versions_of(service))
    with contextlib.suppress(AllocationError):
        wanted -= {address.version for address in requested_addresses(service) if address not in current}
    return next(
        (f'"{address}" is {where}' for address, where in astray.items() if address.version in wanted), ""
    )


def _awaited_correction(
    service: Service, current: Sequence[Address], asked: str, allocator: Allocator
) -> str:
    """Return why the Service's request cannot be met until an invalid pool is corrected, or "" if it need not wait."""
    if not allocator.invalid or not current or obstacle_of(service):
        return ""
    if asked in allocator.invalid:
        for address in current:
            if allocator.pool_at(address) != asked:
                return f'"{address}" is not in pool "{shown(asked)}", which is invalid'
    with contextlib.suppress(AllocationError):
        for address in requested_addresses(service):
            invalid = (
                None
                if address in current or allocator.covers(address)
                else allocator.invalid.listing(address)
            )
            if invalid is not None:
                return f'"{current[0]}" is to give way to "{address}" of pool "{shown(invalid)}", which is invalid'
    return ""


def holding_pool(service: Service, current: Sequence[Address], allocator: Allocator) -> str | None:
    """Return the invalid pool for whose correction a Service keeps the addresses that the pools no longer allow it.

    That is a pool which the Service asks for, or which could succeed the one that it has lost or been excluded from.
    """
    invalid = allocator.invalid
    if not invalid or not current:
        return None
    names: list[str | None] = [first_annotation(service, POOL_ANNOTATIONS)[1], *map(invalid.holding, current)]
    with contextlib.suppress(AllocationError):
        names += map(invalid.listing, requested_addresses(service))
    if all(map(allocator.covers, current)):
        reserved, _ = allocator.reservations.rounds(service)
        source = service.metadata.annotations.get(FROM_POOL, "")
        names += (*map(allocator.pool_at, current), source, *reserved)
        if not allocator.has_pool(source):
            # The pool that covers the addresses now may overlap their true successor, whose addresses are unreadable.
            names += (pool.name for pool in invalid.left_out if not pool.networks)
    return next((name for name in names if name in invalid), None)


def keep_requested(service: Service, allocator: Allocator) -> None:
    """Set aside the addresses that a Service requests, directly or by pool, so that no other Service takes them.

    It is called while the Service still keeps its old addresses for a grace period.
    """
    try:
        requested = requested_addresses(service)
    except AllocationError:
        return
    asked = _asked_pool(service, requested, allocator)
    pool = allocator.pool_at(requested[0]) if requested else asked
    if not pool or not allocator.has_pool(pool) or asked not in ("", pool):
        return
    if not allocator.reservations.bar(pool, service):
        key = service.metadata.key
        staying = (address for address in allocator.addresses_of(key) if allocator.pool_at(address) == pool)
        wanted: dict[Version, Address | None] = dict.fromkeys(versions_of(service))
        wanted |= {address.version: address for address in (*staying, *requested)}
        allocator.keep_for(key, pool, wanted, terms_of(service))


def _misplaced(service: Service, address: Address, asked: str, allocator: Allocator) -> str:
    """Why the pools do not let the Service keep an address; empty if they do. `asked` is the pool that it requests."""
    if not allocator.covers(address):
        return "in no pool"
    home = allocator.pool_at(address)
    if asked not in ("", home):
        return f"not in pool {in_quotes(asked)}"
    closed = allocator.reservations.bar(home, service, holds=True)
    return f'in pool "{home}", whose serviceAllocation leaves the Service out' if closed else ""


def obstacle_of(service: Service) -> ClearReason | None:
    """Return MetalLB's reason code if the Service must not have any address."""
    if service.spec.type != "LoadBalancer":
        return ClearReason.NOT_LOAD_BALANCER
    return None if _remembered(service.spec.cluster_ip) else ClearReason.NO_CLUSTER_IP


def _keep(
    service: Service, current: Sequence[Address], terms: Terms, allocator: Allocator, found: Findings
) -> list[Address]:
    """Return the `current` addresses that the Service can keep, and record the loss of the others in `found`."""
    kept = []
    for address in current:
        try:
            unfit = _unfit(service, address, terms, allocator)
        except RequestError as error:
            found.record_invalid_request(str(error))
            unfit = None
        if unfit is None:
            kept.append(address)
        else:
            found.record_loss(address, *unfit)
    if len(kept) == 1 < len(current) and (pool := _pool_to_follow(service, kept[0], terms, allocator)):
        why = f"the Service asks for an address of pool {in_quotes(pool)}, and one pool must hold both"
        last = kept.pop()
        found.record_loss(last, ClearReason.DIFFERENT_POOL_REQUESTED, why)
    return kept


def _regainable(
    service: Service, former: Sequence[Address], terms: Terms, allocator: Allocator
) -> list[Address]:
    try:
        return [address for address in former if _unfit(service, address, terms, allocator) is None]
    except RequestError:
        return []


def _pool_to_follow(service: Service, kept: Address, terms: Terms, allocator: Allocator) -> str | None:
    """Return the pool to which a dual-stack Service must move, giving up the address `kept`, or None.

    It moves if it requests its other address from a different pool, and that pool can provide both families.
    """
    try:
        requested = requested_addresses(service)
        pool = next(
            (allocator.pool_at(address) for address in requested if address.version != kept.version), None
        )
        if pool is None or pool == allocator.pool_at(kept) or len(requested) > 1:
            return None
        allocator.check(service.metadata.key, requested[0], terms)
    except AllocationError:
        return None
    asked = _asked_pool(service, requested, allocator)
    if asked not in ("", pool) or allocator.reservations.bar(pool, service):
        return None
    return pool if allocator.has_room(service.metadata.key, pool, kept.version, terms) else None


def _unfit(
    service: Service, current: Address, terms: Terms, allocator: Allocator
) -> tuple[ClearReason, str] | None:
    """Why the Service cannot keep an address, as a code and a sentence; None if it can.

    Raises RequestError if the address is allowed, but the Service's request for an address is invalid.
    """
    if current.version not in versions_of(service):
        return ClearReason.FAMILY_MISMATCH, f"the Service has no IPv{current.version} clusterIP"
    try:
        allocator.check(service.metadata.key, current, terms)
    except AllocationError as error:
        if allocator.covers(current):
            return ClearReason.IN_USE_BY_ANOTHER, str(error)
        return ClearReason.NOT_ALLOWED_BY_CONFIG, str(error)
    home = allocator.pool_at(current)
    if closed := allocator.reservations.bar(home, service, holds=True):
        return ClearReason.NOT_ALLOWED_BY_CONFIG, closed
    try:
        requested = requested_addresses(service)
    except RequestError:
        raise
    except AllocationError as error:
        return ClearReason.DIFFERENT_IP_REQUESTED, str(error)
    for address in requested:
        if address.version == current.version and address != current:
            return ClearReason.DIFFERENT_IP_REQUESTED, f'the Service asks for "{address}"'
    pool = _asked_pool(service, requested, allocator)
    if pool and pool != home:
        return ClearReason.DIFFERENT_POOL_REQUESTED, f"the Service asks for pool {in_quotes(pool)}"
    return None


def _asked_pool(service: Service, requested: Sequence[Address], allocator: Allocator) -> str:
    """Return the name of the pool that the Service requests by annotation, or "".

    If the configuration comes from a ConfigMap, the annotation is ignored when specific addresses are `requested`.
    """
    return (
        ""
        if requested and allocator.source == "configmap"
        else first_annotation(service, POOL_ANNOTATIONS)[1]
    )


def _allocate(
    service: Service, terms: Terms, allocator: Allocator, former: Sequence[Address]
) -> tuple[Address, ...]:
    """Assign addresses to a Service that has none, or none yet if it must wait for the pools to settle.

    If it requests an address, it gets no other of that family.
    """
    if needs_both(service) and len(versions_of(service)) < 2:
        raise AllocationError(_not_enough(service), remedy=Allocation.ONE_CLUSTER_IP)
    requested = requested_addresses(service)
    # Try to give the Service its former addresses back: first together, then each alone, because they might now be in
    # different pools.
    for wanted in dict.fromkeys((tuple(former), *zip(former))) if former else ():
        with contextlib.suppress(AllocationError):
            return _allocate_with(service, [*dict.fromkeys((*requested, *wanted))], terms, allocator)
    return _allocate_with(service, requested, terms, allocator)


def _allocate_with(
    service: Service, requested: Sequence[Address], terms: Terms, allocator: Allocator
) -> tuple[Address, ...]:
    key = service.metadata.key
    asked = _asked_pool(service, requested, allocator)
    if allocator.invalid.is_left_out(asked):
        raise allocator.invalid.error(f'the Service asks for pool "{shown(asked)}"', asked)
    for address in requested:
        allocator.check(key, address, terms)
    _check_pools(requested, allocator)
    versions = {address.version for address in requested}
    choices = [choice for choice in choices_of(service) if versions.issubset(choice)]
    pool = allocator.pool_at(requested[0]) if requested else asked
    if not pool:
        return _allocate_anywhere(service, choices, terms, allocator)
    if closed := allocator.reservations.bar(pool, service):
        raise AllocationError(closed, remedy=Allocation.POOL_RESERVED, pools=[pool])
    if asked and asked != pool:
        raise AllocationError(
            f"requested loadBalancer IP(s) {listed(requested, allocator.source)} is not compatible with "
            f"requested address pool {shown(asked)}: it is in pool {pool}",
            remedy=Allocation.WRONG_POOL,
        )
    try:
        return allocator.choose(key, choices, terms, pool, requested)
    except AllocationError as error:
        if pool in allocator.invalid:
            raise allocator.invalid.error(str(error), pool) from None
        raise


def _allocate_anywhere(
    service: Service, choices: Sequence[Sequence[Version]], terms: Terms, allocator: Allocator
) -> tuple[Address, ...]:
    """Assign addresses to a Service that leaves the choice of pool to us, unless the pools are still changing.

    The search runs even then, so that a Service which no pool can serve keeps its reason. A failure names an invalid
    pool that is meant for the Service.
    """
    key = service.metadata.key
    rounds = allocator.reservations.rounds(service)
    invalid = allocator.invalid
    try:
        addresses = allocator.find(key, choices, terms, rounds=rounds)
    except AllocationError as error:
        if not invalid or error.code is PendingCode.INVALID_POOL:
            raise
        tried = (name for names in rounds for name in names if name in invalid and allocator.has_pool(name))
        if (name := next(tried, invalid.open_to_all())) is not None:
            raise invalid.error(str(error), name) from None
        raise
    if allocator.settling.must_wait(key):
        return ()
    allocator.hold(key, addresses, terms)
    return addresses


def _assign_second(
    service: Service, terms: Terms, allocator: Allocator, former: Sequence[Address]
) -> Address | None:
    """Assign a dual-stack Service its missing second address, from the pool of its first, and return it.

    Returns None if no address is missing. Raises AllocationError if the second address cannot be assigned.
    """
    key = service.metadata.key
    held = allocator.addresses_of(key)
    missing = missing_version(service, held[0].version)
    if missing is None or len(held) > 1:
        return None
    if missing not in versions_of(service):
        raise AllocationError(_not_enough(service), remedy=Allocation.ONE_CLUSTER_IP)
    same_pool = (address for address in former if allocator.pool_at(address) == allocator.pool_of(key))
    for address in (*requested_addresses(service), *same_pool):
        if address.version == missing:
            _check_pools((*held, address), allocator)
            allocator.hold(key, (*held, address), terms)
            return address
    return allocator.add(key, missing, terms)


def _not_enough(service: Service) -> str:
    has = " ".join(map(shown, service.spec.cluster_ips or [service.spec.cluster_ip]))
    return f"Service requires dual stack but not enough clusterips [{has}]"


def _check_pools(addresses: Sequence[Address], allocator: Allocator) -> None:
    """Raise AllocationError if these are addresses of two pools."""
    pools = dict.fromkeys(pool for address in addresses if (pool := allocator.pool_at(address)) is not None)
    if len(pools) > 1:
        names = ", ".join(f'"{address}"' for address in addresses)
        raise AllocationError(
            f"{names} are in different pools, {' and '.join(pools)}: one pool must hold both",
            remedy=Allocation.TWO_POOLS,
        )
