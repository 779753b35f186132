"""The ConfigMap of MetalLB v0.9 to v0.12: strict decoding, then validation, to one Config.

Errors are one line: the path of the field, MetalLB's wording where it has one (metallb v0.9.3 and v0.12.1
internal/config/config.go), and what is allowed.
"""

import dataclasses
from collections.abc import Sequence
from typing import Final

from cluster.address import Network
from cluster.annotations import SPREAD, bad_values, ignored
from cluster.config.bfd import profiles_of
from cluster.config.model import BgpAdvertisement, Config, Pool, PoolProtocol, advertised_by
from cluster.config.nexthops import ANNOTATION, given, next_hops_of
from cluster.config.peers import peer_of
from cluster.config.ping import ANNOTATION as PING
from cluster.config.ping import pinged
from cluster.config.poolnames import named_pools
from cluster.config.prefixes import (
    MAX_PREFIXES,
    Prefix,
    check_aggregation,
    find_overlap,
    host_bits,
    largest_blocks,
    parse_prefixes,
)
from cluster.config.schema import RawAdvertisement, RawPool, decode
from cluster.config.spelling import resembles
from cluster.config.values import bounded, community, one_word
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from cluster.text import quoted, shown

DATA_KEY: Final = "config"


def config_of(config_map: ConfigMap, last_good: Config | None = None) -> Config:
    """Parse the configuration in a ConfigMap's `config` key, and apply the ConfigMap's annotations.

    An empty text, or a ConfigMap without keys, gives the empty configuration. If the next-hops annotation is invalid,
    the next hops of `last_good` are used.

    Raises ConfigError, also if the ConfigMap has only other keys: a misspelt key must not withdraw all addresses.
    """
    data = config_map.data or {}
    if config_map.binary_data and DATA_KEY not in data:
        raise ConfigError(
            "binaryData: the configuration is no UTF-8 text: save its file as UTF-8, and create the ConfigMap anew"
        )
    if data and DATA_KEY not in data:
        raise ConfigError(
            f"data: the configuration has to be under the key {DATA_KEY}, not {quoted(min(data))}"
        )
    config = parse_config(data.get(DATA_KEY, ""))
    remarks = list(config.remarks)
    annotations = config_map.metadata.annotations
    name = config_map.metadata.name or "config"
    bad = [f"ConfigMap {name}: {text}" for text in bad_values("ConfigMap", annotations)]
    try:
        hops = next_hops_of(annotations.get(ANNOTATION, ""))
    except ConfigError as error:
        before = last_good.peers if last_good is not None else ()
        hops = list(dict.fromkeys(peer.next_hops for peer in before if peer.next_hops is not None))
        bad.append(f"ConfigMap {name}: {ignored(error)}")
    next_hops = given(config.peers, hops, remarks)
    peers = tuple(dataclasses.replace(peer, next_hops=next_hops.get(peer)) for peer in config.peers)
    pools, more = pinged(config.pools, annotations.get(PING, ""), name)
    names = [pool.name for pool in pools]
    where = f"of ConfigMap {name}"
    _, _, not_pinged = named_pools(names, annotations.get(PING, ""), f"annotation {PING} {where}")
    spread, _, unknown = named_pools(names, annotations.get(SPREAD, ""), f"annotation {SPREAD} {where}")
    pools = tuple(dataclasses.replace(pool, spread=True) if pool.name in spread else pool for pool in pools)
    return dataclasses.replace(
        config,
        pools=pools,
        peers=peers,
        remarks=(*remarks, *bad, *more, *unknown),
        ignored=(*bad, *not_pinged, *unknown),
    )


def parse_config(text: str) -> Config:
    """Parse the YAML text of a MetalLB ConfigMap. Invalid text raises ConfigError, and never another exception."""
    try:
        file = decode(text)
    except ConfigError as error:
        raise ConfigError(f"could not parse config: {error}") from None
    remarks: list[str] = []
    profiles = profiles_of(file.bfd_profiles or (), remarks)
    parsed_peers = []
    for index, raw_peer in enumerate(file.peers or ()):
        peer = peer_of(raw_peer, index, profiles, remarks)
        parsed_peers.append(peer)
    peers = tuple(parsed_peers)
    communities: dict[str, int] = {}
    for name, value in (file.bgp_communities or {}).items():
        named = shown(name)
        try:
            communities[name] = community(value)
        except ConfigError as error:
            if any(resembles(alias[:100].lower(), ["password"]) for alias in file.bgp_communities or ()):
                raise ConfigError(
                    "bgp-communities: must hold communities only, such as no-export: 65535:65281; "
                    "the password there belongs to a peer"
                ) from None
            raise ConfigError(f'bgp-communities.{named}: parsing community "{named}": {error}') from None
    prefixes: list[Prefix] = []
    pools: list[Pool] = []
    names: set[str] = set()
    masked: list[str] = []
    for index, raw in enumerate(file.address_pools or ()):
        path = f"address-pools[{index}]"
        try:
            pool = _read_pool(raw, path, communities, prefixes)
        except ConfigError as error:
            raise ConfigError(f"parsing address pool #{index + 1}: {error}") from None
        if pool.name in names:
            raise ConfigError(
                f"{path}.name: duplicate definition of pool {quoted(pool.name)}: must be unique"
            )
        names.add(pool.name)
        pools.append(pool)
        masked += host_bits(raw.addresses or (), f"{path}.addresses")
    if (overlap := find_overlap(prefixes)) is not None:
        first, second = overlap
        raise ConfigError(
            f"{second.path}: CIDR {quoted(second.written)} in pool {quoted(second.pool)} overlaps with already "
            f"defined CIDR {quoted(first.written)} ({first.path}): pools must not share addresses"
        )
    return Config(tuple(pools), peers, frozendict(communities), (*remarks, *masked), host_bits=tuple(masked))


def _read_pool(raw: RawPool, path: str, communities: dict[str, int], prefixes: list[Prefix]) -> Pool:
    """Validate one entry of address-pools and return its Pool. Appends the pool's networks to `prefixes`."""
    if not raw.name:
        raise ConfigError(f"{path}.name: missing pool name: must be a non-empty text")
    name = str(raw.name)
    entries: list[list[Network]] = []
    for number, text in enumerate(raw.addresses or ()):
        entry = f"{path}.addresses[{number}]"
        try:
            found = parse_prefixes(text)
        except ValueError as error:
            raise ConfigError(
                f"{entry}: invalid CIDR {one_word(text)} in pool {quoted(name)}: {error}"
            ) from None
        entries.append(found)
        prefixes.extend(Prefix(network, name, entry, text) for network in found)
        if len(prefixes) > MAX_PREFIXES:
            raise ConfigError(
                f"{entry}: too many addresses: all pools together must make at most {MAX_PREFIXES} CIDRs"
            )
    if not entries:
        raise ConfigError(
            f"{path}.addresses: pool has no prefixes defined: must list at least one CIDR or range"
        )
    protocol = _protocol(raw.protocol, f"{path}.protocol")
    if raw.bgp_advertisements and protocol == "layer2":
        raise ConfigError(
            f"{path}.bgp-advertisements: cannot have bgp-advertisements configuration element in a layer2 "
            "address pool: must be left out, or protocol must be bgp"
        )
    blocks = largest_blocks(entries)
    by_bgp = tuple(
        _advertisement(advertisement, f"{path}.bgp-advertisements[{number}]", blocks, communities)
        for number, advertisement in enumerate(raw.bgp_advertisements or ())
    )
    return Pool(
        name=name,
        networks=tuple(network for found in entries for network in found),
        auto_assign=raw.auto_assign is None or bool(raw.auto_assign),
        avoid_buggy_ips=bool(raw.avoid_buggy_ips),
        priority=bounded(raw.priority, f"{path}.priority", -(2**31), 2**31 - 1) or 0,
        advertisements=advertised_by(protocol, by_bgp),
    )


def _protocol(text: str | None, path: str) -> PoolProtocol:
    match str(text or ""):
        case ("layer2" | "bgp") as protocol:
            return protocol
        case "":
            raise ConfigError(f"{path}: address pool is missing the protocol field: must be layer2 or bgp")
        case other:
            raise ConfigError(f"{path}: unknown protocol {one_word(other)}: must be layer2 or bgp")


def _advertisement(
    raw: RawAdvertisement, path: str, blocks: Sequence[Sequence[Network]], aliases: dict[str, int]
) -> BgpAdvertisement:
    length = 32 if raw.aggregation_length is None else int(raw.aggregation_length)
    if not 0 <= length <= 32:
        raise ConfigError(f"{path}.aggregation-length: invalid aggregation length {length}: must be 0 to 32")
    given_v6 = bounded(raw.aggregation_length_v6, f"{path}.aggregation-length-v6", 0, 128)
    length_v6 = 128 if given_v6 is None else given_v6
    check_aggregation(blocks, 4, length, f"{path}.aggregation-length")
    check_aggregation(blocks, 6, length_v6, f"{path}.aggregation-length-v6")
    values: set[int] = set()
    for number, text in enumerate(raw.communities or ()):
        try:
            values.add(aliases[text] if text in aliases else community(text))
        except ConfigError as error:
            raise ConfigError(
                f"{path}.communities[{number}]: invalid community {one_word(text)} in BGP advertisement: {error}, "
                "or a name in bgp-communities"
            ) from None
    return BgpAdvertisement(
        aggregation_length=length,
        localpref=bounded(raw.localpref, f"{path}.localpref", 0, 2**32 - 1) or 0,
        communities=frozenset(values),
        aggregation_length_v6=length_v6,
    )
