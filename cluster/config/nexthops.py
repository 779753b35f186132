"""Parses the annotation that lists floating BGP next hops, and assigns them to peers.

The setting is an annotation because MetalLB refuses a ConfigMap with an unknown key.
"""

import re
from collections.abc import Iterable, Mapping
from ipaddress import ip_network
from typing import Final, NoReturn

from cluster.address import Address, Network
from cluster.annotations import NEXT_HOPS
from cluster.config.model import NextHops, Peer
from cluster.config.prefixes import parse_address
from cluster.config.values import one_word
from cluster.errors import ConfigError

ANNOTATION: Final = NEXT_HOPS
MAX_NEXT_HOPS: Final = 64
_PART: Final = re.compile(
    r"([0-9a-f.:]+)(?:\s*-\s*([0-9a-f.:]+))?\s*/\s*([0-9]{1,3})", re.ASCII | re.IGNORECASE
)
_PATH: Final = f"metadata.annotations.{ANNOTATION}"


def next_hops_of(text: str) -> list[NextHops]:
    """Parse the next-hops annotation into one entry for each network. Raises ConfigError.

    The text is a comma-separated list of addresses or ranges, each with its network's prefix length.
    """
    found: dict[Network, dict[Address, None]] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        first, last, network = _range(part)
        if int(last) - int(first) >= MAX_NEXT_HOPS:
            raise ConfigError(f"{_PATH}: too many addresses: must be at most {MAX_NEXT_HOPS}")
        addresses = found.setdefault(network, {})
        addresses |= {first + further: None for further in range(int(last) - int(first) + 1)}
    if sum(map(len, found.values())) > MAX_NEXT_HOPS:
        raise ConfigError(f"{_PATH}: too many addresses: must be at most {MAX_NEXT_HOPS}")
    return [NextHops(network, tuple(addresses)) for network, addresses in found.items()]


def given(
    peers: Iterable[Peer], next_hops: Iterable[NextHops], remarks: list[str]
) -> Mapping[Peer, NextHops]:
    """Map each peer to the next hops in its own network. Appends warnings about unused next hops to `remarks`."""
    found: dict[Peer, NextHops] = {}
    every = list(peers)
    routers = {peer.peer_address for peer in every}
    for given_ in next_hops:
        remarks += [
            f"{_PATH}: {taken} is a router's own address, so it is not used"
            for taken in given_.addresses
            if taken in routers
        ]
        free = tuple(address for address in given_.addresses if address not in routers)
        each = NextHops(given_.network, free)
        there = [
            peer for peer in every if peer.peer_address is not None and peer.peer_address in each.network
        ]
        if not there:
            remarks.append(f"{_PATH}: no peer is in {each.network}, so these next hops are not used")
        found |= dict.fromkeys(there, each)
    return found


def _range(part: str) -> tuple[Address, Address, Network]:
    match = _PART.fullmatch(part)
    if match is None:
        _refuse(part)
    first, last = parse_address(match[1]), parse_address(match[2] or match[1])
    if first is None or last is None or int(match[3]) > first.max_prefixlen:
        _refuse(part)
    network = ip_network((first, int(match[3])), strict=False)
    if last not in network or int(first) > int(last):
        _refuse(part)
    return first, last, network


def _refuse(part: str) -> NoReturn:
    raise ConfigError(
        f"{_PATH}: invalid next hop {one_word(part)}: must be free addresses of the routers' network "
        "with its length, such as 192.0.2.10-192.0.2.13/24"
    )
