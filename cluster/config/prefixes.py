"""Entries of a pool's `addresses`: CIDRs and ranges, and whether any two overlap."""

import ipaddress
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from cluster.address import Address, Network
from cluster.config.lookup import bounds
from cluster.errors import ConfigError

# The limit on CIDRs in all pools together. One IPv6 range can expand to 254 CIDRs, so a hostile list needs a cap.
MAX_PREFIXES: Final = 10_000
ZONE: Final = "[-A-Za-z0-9_.+@]{1,15}"
PEER_ADDRESS: Final = (
    "must be an IPv4 or IPv6 address; a link-local one may name its interface, as in fe80::1%eth0"
)
_DECIMAL = re.compile(r"0{0,90}[0-9]{1,3}", re.ASCII)
_ALLOWED = "must be a CIDR such as 192.168.1.0/24 or a range such as 192.168.1.240-192.168.1.250"


@dataclass(frozen=True, slots=True)
class Prefix:
    """One network of a pool. For error messages, it has the field path and the text of its entry in `addresses`."""

    network: Network
    pool: str
    path: str
    written: str = ""


def parse_address(text: str) -> Address | None:
    """Parse an IP address. Returns None if it is malformed, is IPv4-mapped, or has a zone or zero-padded octets."""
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
    """Parse a BGP peer's IP address, or return None if it is invalid.

    A link-local IPv6 address may have an interface name as its zone (RFC 4007 section 11).
    """
    head, percent, zone = text.partition("%")
    address = parse_address(head)
    if not percent:
        return address
    return IPv6Address(text) if is_on_link(address) and re.fullmatch(ZONE, zone) else None


def is_on_link(address: Address | None) -> bool:
    """Whether the address is IPv6 link-local, and therefore exactly one hop away.

    IPv4 link-local addresses do not count, because hosting providers route them to their BGP routers.
    """
    return isinstance(address, IPv6Address) and address.is_link_local


def parse_prefixes(text: str) -> list[Network]:
    """Parse one entry of a pool's `addresses` into networks.

    A CIDR has its host bits masked off, and a range becomes the fewest CIDRs that cover it exactly. Raises ValueError
    with a message on what is allowed.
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
    """Yield a warning for each CIDR that has host bits set. `entries` must be valid; `path` is their field path."""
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
    """Return two overlapping prefixes in the order of their definition, or None if none overlap."""
    return next(overlaps(prefixes), None)


def overlaps(prefixes: Iterable[Prefix]) -> Iterator[tuple[Prefix, Prefix]]:
    """Yield pairs of overlapping prefixes. The second of each pair is the one that comes later in `prefixes`.

    Each prefix that overlaps another is in at least one pair, but not every overlapping pair is yielded.
    """
    indexed = sorted(
        enumerate(prefixes),
        key=lambda item: (item[1].network.version, int(item[1].network[0]), item[1].network.prefixlen),
    )
    # The prefix with the highest last address so far, and its index. CIDRs are either nested or disjoint, so the next
    # one in sorted order needs to be compared with just this one.
    reach: tuple[int, Prefix] | None = None
    for index, prefix in indexed:
        if reach is not None and bounds(prefix.network)[0] <= bounds(reach[1].network)[1]:
            first, second = sorted(((index, prefix), reach), key=lambda item: item[0])
            yield first[1], second[1]
        else:
            reach = (index, prefix)


def largest_blocks(entries: Iterable[Sequence[Network]]) -> list[list[Network]]:
    """Reduce a pool's address entries to the few that are needed to validate a BGP aggregation length.

    `check_aggregation` tests just the prefix length of each entry's largest network. So the result has one such
    network for each IP family and prefix length.
    """
    blocks: dict[tuple[int, int], Network] = {}
    for found in entries:
        largest = min(found, key=lambda network: network.prefixlen)
        blocks.setdefault((largest.version, largest.prefixlen), largest)
    return [[block] for block in blocks.values()]


def check_aggregation(entries: Sequence[Sequence[Network]], version: int, length: int, path: str) -> None:
    """Raise ConfigError if the BGP aggregation `length` is too short for an entry of a pool's `addresses`.

    As in MetalLB v0.12, it is compared only with the prefix length of each entry's largest network.
    """
    for found in entries:
        largest = min(found, key=lambda network: network.prefixlen)
        if largest.version == version and largest.prefixlen > length:
            raise ConfigError(
                f"{path}: invalid aggregation length {length}: prefix {largest} in this pool is more specific than the "
                f"aggregation length: must be at least the length of the largest IPv{version} block of every entry"
            )
