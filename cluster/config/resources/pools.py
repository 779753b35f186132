"""Parses a single IPAddressPool object."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

from cluster.address import Network
from cluster.annotations import SPREAD, is_on
from cluster.config.model import Pool, Reservation
from cluster.config.ping import ANNOTATION as PING
from cluster.config.prefixes import MAX_PREFIXES, Prefix, host_bits, largest_blocks, parse_prefixes
from cluster.config.resources.checks import selectors, spec_of, unique
from cluster.config.resources.kinds import Resource
from cluster.config.resources.specs import PoolSpec, ServiceAllocation
from cluster.errors import ConfigError
from cluster.text import quoted


class WrittenPool(NamedTuple):
    """A parsed IPAddressPool, before advertisements are attached to it.

    Advertisements select it by `labels`. `entries` has the networks of each entry of spec.addresses.
    """

    pool: Pool
    labels: Mapping[str, str]
    entries: list[list[Network]]
    blocks: list[list[Network]]
    """The largest CIDR of each entry in spec.addresses, against which BGP aggregation lengths are checked.

    CIDRs with the same IP family and prefix length give the same result, so only the first of them is kept.
    """
    host_bits: tuple[str, ...] = ()
    """A warning for each CIDR in spec.addresses that has host bits set."""
    written: tuple[str, ...] = ()
    """The entries of spec.addresses as the user wrote them."""

    def prefixes(self) -> Iterator[Prefix]:
        """Yield each network of the pool, with the field path of its entry in spec.addresses."""
        for number, (entry, text) in enumerate(zip(self.entries, self.written, strict=True)):
            yield from (
                Prefix(network, self.pool.name, f"spec.addresses[{number}]", text) for network in entry
            )


def pool_of(resource: Resource, last_good: Pool | None = None) -> WrittenPool:
    """Parse an IPAddressPool. An invalid annotation falls back to its value in `last_good`. Raises ConfigError."""
    spec = spec_of(resource, PoolSpec)
    entries = []
    count = 0
    for number, text in enumerate(spec.addresses):
        try:
            entries.append(parse_prefixes(text))
        except ValueError as error:
            raise ConfigError(
                f"spec.addresses[{number}]: invalid CIDR {quoted(text, only_ascii=True)}: {error}"
            ) from None
        count += len(entries[-1])
        if count > MAX_PREFIXES:
            raise ConfigError(f"spec.addresses: all pools together must make at most {MAX_PREFIXES} CIDRs")
    allocation = spec.service_allocation
    pool = Pool(
        resource.metadata.name,
        networks=tuple(network for entry in entries for network in entry),
        auto_assign=spec.auto_assign,
        avoid_buggy_ips=spec.avoid_buggy_ips,
        priority=allocation.priority if allocation is not None else 0,
        reservation=_reservation(allocation) if allocation is not None else None,
        ping=is_on(resource.metadata.annotations, PING, last_good is not None and last_good.ping),
        spread=is_on(resource.metadata.annotations, SPREAD, last_good is not None and last_good.spread),
    )
    masked = tuple(host_bits(spec.addresses, "spec.addresses"))
    return WrittenPool(
        pool, resource.metadata.labels, entries, largest_blocks(entries), masked, spec.addresses
    )


def networks_in(resource: Resource) -> Iterator[Network]:
    """Yield the networks of all parsable entries in spec.addresses, even if the pool is otherwise invalid."""
    entries = resource.spec.get("addresses")
    for text in entries if isinstance(entries, list) else ():
        with suppress(ValueError):
            yield from parse_prefixes(str(text))


def _reservation(raw: ServiceAllocation) -> Reservation:
    path = "spec.serviceAllocation"
    return Reservation(
        frozenset(unique(raw.namespaces, f"{path}.namespaces")),
        selectors(raw.namespace_selectors, f"{path}.namespaceSelectors"),
        selectors(raw.service_selectors, f"{path}.serviceSelectors"),
    )
