"""Remembers how addresses in use were announced before they lost their pool or an advertisement. Pure.

While a pool or an advertisement is invalid, it may be the successor of a deleted one, so these addresses stay
announced as before. The controller stores the records, so that a speaker that starts elects the same owners.
"""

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
    """Return the pool by which to go on announcing each address in use that has lost its pool or an advertisement.

    `in_use` pairs each address with the name of the pool that it came from. `earlier` yields the pools that may have
    announced it, most trusted first. The result includes the present advertisements, so that passing it as an earlier
    pool next time reveals their loss too.
    """
    former = {}
    merged: dict[tuple[int, str], Pool | None] = {}
    for address, name in in_use:
        present = config.pool_of(address) if config.allows(address) else None
        for old in filter(None, earlier(address, name)):
            if present is not None and (id(old), present.name) not in merged:
                merged[id(old), present.name] = _with_lost_advertisements(present, old)
            pool = old if present is None else merged[id(old), present.name]
            if pool is not None:
                former[address] = pool
                break
    return former


def _with_lost_advertisements(new: Pool, old: Pool) -> Pool | None:
    """Return the pool `new` plus the advertisements that only `old` has, or None if there are none.

    An advertisement that was only edited, or only renamed, is not lost.
    """
    present = set(new.advertisements)
    names = set(map(_identity, new.advertisements))
    lost = [found for found in old.advertisements if found not in present and _identity(found) not in names]
    return with_advertisements(new, lost) if lost else None


def with_advertisements(pool: Pool, added: Iterable[Advertisement]) -> Pool:
    """Return the pool with further advertisements, in the order that they would have if their resources existed."""
    advertisements = tuple(sorted((*pool.advertisements, *added), key=_identity))
    return dataclasses.replace(pool, advertisements=advertisements, protocol="", bgp_advertisements=())


def _identity(advertisement: Advertisement) -> tuple[bool, str]:
    return isinstance(advertisement, BgpAdvertisement), advertisement.name
