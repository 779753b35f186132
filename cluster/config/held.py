"""Remembers how addresses in use were announced before they lost their pool or a kind of advertisement. Pure.

While a pool or an advertisement is invalid, it may be the successor of a deleted one, so these addresses stay
announced as before. The controller stores the records, so that a speaker that starts elects the same owners.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Mapping

import msgspec

from cluster.address import Address, by_number
from cluster.config.model import Advertisement, BgpAdvertisement, Config, Layer2Advertisement, Pool
from cluster.config.prefixes import parse_address


class Held(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored form of addresses with their former pool. It includes the fields of the advertisements' classes."""

    addresses: tuple[str, ...]
    pool: str
    layer2: tuple[Layer2Advertisement, ...] = ()
    bgp: tuple[BgpAdvertisement, ...] = ()
    ping: bool = False
    spread: bool = False


def to_records(former: Mapping[Address, Pool]) -> tuple[Held, ...]:
    """Convert each address's former pool to the stored form, in an order that depends only on the content."""
    grouped: dict[Pool, list[str]] = {}
    for address in sorted(former, key=by_number):
        grouped.setdefault(former[address], []).append(str(address))
    return tuple(
        Held(
            tuple(addresses),
            pool.name,
            tuple(found for found in pool.advertisements if isinstance(found, Layer2Advertisement)),
            pool.bgp_advertisements,
            pool.ping,
            pool.spread,
        )
        for pool, addresses in grouped.items()
    )


def from_records(records: Iterable[Held]) -> dict[Address, Pool]:
    """Return the former pool of each stored address. The pools have no networks."""
    former: dict[Address, Pool] = {}
    for record in records:
        advertisements: tuple[Advertisement, ...] = (*record.layer2, *record.bgp)
        pool = Pool(record.pool, advertisements=advertisements, ping=record.ping, spread=record.spread)
        former |= dict.fromkeys(filter(None, map(parse_address, record.addresses)), pool)
    return former


def former_pools(
    config: Config,
    in_use: Iterable[tuple[Address, str]],
    earlier: Callable[[Address, str], Iterable[Pool | None]],
) -> dict[Address, Pool]:
    """Return the former pool of each address in use that `config` has no pool for, or announces by fewer protocols.

    `in_use` pairs each address with the name of the pool that it came from. `earlier` yields the pools that may have
    announced it, most trusted first.
    """
    former = {}
    for address, name in in_use:
        present = config.pool_of(address) if config.allows(address) else None
        for pool in filter(None, earlier(address, name)):
            if present is None or not pool.protocols <= present.protocols:
                former[address] = pool
                break
    return former


def with_held(config: Config, former: Mapping[Address, Pool]) -> Config:
    """Return the configuration with `held` set, so that speakers go on announcing the addresses in `former`."""
    held = {}
    merged: dict[tuple[int, str], Pool] = {}
    for address, old in former.items():
        new = config.pool_of(address)
        if new is None or new.bars(address):
            held[address] = old
            continue
        if (id(old), new.name) not in merged:
            merged[id(old), new.name] = with_lost_advertisements(new, old)
        held[address] = merged[id(old), new.name]
    return dataclasses.replace(config, held=held)


def with_lost_advertisements(new: Pool, old: Pool) -> Pool:
    """Return the pool `new`, plus the advertisements of `old` for each protocol that `new` lacks."""
    lost = (
        advertisement for advertisement in old.advertisements if advertisement.protocol not in new.protocols
    )
    return dataclasses.replace(
        new, advertisements=(*new.advertisements, *lost), protocol="", bgp_advertisements=()
    )
