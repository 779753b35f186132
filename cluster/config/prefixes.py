"""Entries of a pool's `addresses`: CIDRs and ranges, and whether any two overlap."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from cluster.address import Address, Network
from cluster.errors import ConfigError

# A range of 2**128 addresses is at most 254 CIDRs; the cap keeps a hostile list of such ranges small.
MAX_PREFIXES: Final = 10_000
ZONE: Final = "[-A-Za-z0-9_.+@]{1,15}"
PEER_ADDRESS: Final = (
    "must be an IPv4 or IPv6 address; a link-local one may name its interface, as in fe80::1%eth0"
)
_DECIMAL = re.compile(r"0{0,90}[0-9]{1,3}", re.ASCII)
_ALLOWED = "must be a CIDR such as 192.168.1.0/24 or a range such as 192.168.1.240-192.168.1.250"


@dataclass(frozen=True, slots=True)
class Prefix:
    """A network of a pool, with the path of the entry it comes from."""

    network: Network
    pool: str
    path: str


def parse_address(text: str) -> Address | None:
    """An address without zone, IPv4-mapped form or leading zeros; None for anything else."""
    if "%" in text:
        return None
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return None
    return address


def parse_peer_address(text: str) -> Address | None:
    """The same, but a link-local IPv6 address may have an interface name as its zone (RFC 4007 section 11)."""
    head, percent, zone = text.partition("%")
    address = parse_address(head)
    if not percent:
        return address
    return IPv6Address(text) if is_on_link(address) and re.fullmatch(ZONE, zone) else None


def is_on_link(address: Address | None) -> bool:
    """Whether it is a link-local IPv6 address. Providers route those of IPv4 to their BGP routers."""
    return isinstance(address, IPv6Address) and address.is_link_local


def parse_prefixes(text: str) -> list[Network]:
    """The networks of one entry: a CIDR, its host bits masked off, or the fewest that make up a range.

    Raises ValueError saying what is wrong and what is allowed.
    """
    if "-" in text:
        return _range(text)
    head, slash, length = text.strip().partition("/")
    address = parse_address(head)
    if address is not None and not slash:
        raise ValueError(f"must be a CIDR or a range: this one address is {address}/{address.max_prefixlen}")
    if address is None or not slash or not _DECIMAL.fullmatch(length) or int(length) > address.max_prefixlen:
        raise ValueError(_ALLOWED)
    return [ipaddress.ip_network((address, int(length)), strict=False)]


def host_bits(entries: Iterable[str], path: str) -> Iterator[str]:
    """A remark on each CIDR whose address is not the first of its network. The entries at `path` must be valid."""
    for number, text in enumerate(entries):
        written = parse_address(text.strip().partition("/")[0])
        if written is not None and written != (network := parse_prefixes(text)[0])[0]:
            yield (
                f"{path}[{number}]: the host bits of {text.strip()} have no effect, "
                f"so it means {network[0]} to {network[-1]}"
            )


def _range(text: str) -> list[Network]:
    first, last = (parse_address(end.strip()) for end in text.split("-", 1))
    if first is None or last is None:
        raise ValueError(_ALLOWED)
    if isinstance(first, IPv4Address) and isinstance(last, IPv4Address) and first <= last:
        return list(ipaddress.summarize_address_range(first, last))
    if isinstance(first, IPv6Address) and isinstance(last, IPv6Address) and first <= last:
        return list(ipaddress.summarize_address_range(first, last))
    if first.version != last.version:
        raise ValueError("both ends of a range must be of the same address family")
    raise ValueError("the first address of a range must not be above the last")


def find_overlap(prefixes: Iterable[Prefix]) -> tuple[Prefix, Prefix] | None:
    """Two prefixes that share an address, the one defined first in front; None when there are none."""
    return next(overlaps(prefixes), None)


def overlaps(prefixes: Iterable[Prefix]) -> Iterator[tuple[Prefix, Prefix]]:
    """Such pairs, in one pass. The pool of each second prefix is left out from then on, and the others do not overlap."""
    indexed = sorted(
        enumerate(prefixes),
        key=lambda item: (item[1].network.version, int(item[1].network[0]), item[1].network.prefixlen),
    )
    # CIDRs either nest or are apart, so the one with the highest end so far meets every overlap.
    reach: tuple[int, Prefix] | None = None
    left_out: set[str] = set()
    for index, prefix in indexed:
        if prefix.pool in left_out:
            continue
        if reach is not None and reach[1].pool not in left_out:
            other = reach[1].network
            if other.version == prefix.network.version and int(prefix.network[0]) <= int(other[-1]):
                first, second = sorted(((index, prefix), reach), key=lambda item: item[0])
                yield first[1], second[1]
                left_out.add(second[1].pool)
        if prefix.pool not in left_out:
            reach = (index, prefix)


def largest_blocks(entries: Iterable[Sequence[Network]]) -> list[list[Network]]:
    """A few entries that `check_aggregation` judges as it does all: of their largest blocks, the first of each family and length."""
    blocks: dict[tuple[int, int], Network] = {}
    for found in entries:
        largest = min(found, key=lambda network: network.prefixlen)
        blocks.setdefault((largest.version, largest.prefixlen), largest)
    return [[block] for block in blocks.values()]


def check_aggregation(entries: Sequence[Sequence[Network]], version: int, length: int, path: str) -> None:
    """Raise ConfigError unless the largest block of each entry of `addresses` fits, as v0.12 has it. Its smaller ones need not."""
    for found in entries:
        largest = min(found, key=lambda network: network.prefixlen)
        if largest.version == version and largest.prefixlen > length:
            raise ConfigError(
                f"{path}: invalid aggregation length {length}: prefix {largest} in this pool is more specific than the "
                f"aggregation length: must be at least the length of the largest IPv{version} block of every entry"
            )
