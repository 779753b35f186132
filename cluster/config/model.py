"""What a configuration says, after validation: immutable values without any trace of their spelling."""

from __future__ import annotations

import types
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from itertools import accumulate
from typing import ClassVar, Literal, TypeAlias

from cluster.address import Address, Network
from cluster.config.labelindex import SelectorIndex
from cluster.config.lookup import Bound, Lookup, bounds, place
from cluster.config.selectors import LabelRequirement as LabelRequirement  # noqa: PLC0414 - part of the model
from cluster.config.selectors import NodeSelector as NodeSelector  # noqa: PLC0414 - part of the model
from cluster.config.selectors import Selector as Selector  # noqa: PLC0414 - part of the model

PoolProtocol: TypeAlias = Literal["layer2", "bgp"]
Source: TypeAlias = Literal["configmap", "resources"]
"""How a configuration is written: as the ConfigMap of MetalLB up to v0.12, or as the `metallb.io` resources of later ones."""
LargeCommunity: TypeAlias = tuple[int, int, int]
"""Three numbers of 32 bits (RFC 8092)."""


def selected(selectors: Collection[Selector], labels: Mapping[str, str]) -> bool:
    """Whether any of the selectors matches. Without selectors everything is selected."""
    return not selectors or any(selector.matches(labels) for selector in selectors)


@dataclass(frozen=True, slots=True)
class Preference:
    """Nodes that rank before others: the weights of all preferences that match a node are added up."""

    weight: int
    selector: Selector


@dataclass(frozen=True, slots=True)
class Layer2Advertisement:
    """One node answers for each address of the pool by ARP or NDP.

    The selectors say which nodes may, and for which Services. Without `interfaces` it answers on all.
    """

    protocol: ClassVar[PoolProtocol] = "layer2"
    node_selectors: tuple[Selector, ...] = ()
    service_selectors: tuple[Selector, ...] = ()
    interfaces: frozenset[str] = frozenset()
    preferences: tuple[Preference, ...] = ()


@dataclass(frozen=True, slots=True)
class BgpAdvertisement:
    """How each address of the pool becomes a route.

    `aggregation_length` and `aggregation_length_v6` are the prefix lengths of an IPv4 and an IPv6 route. `communities` are
    32-bit values (upper half the AS number, RFC 1997), `localpref` is sent to internal peers only. `peers` names the routers
    that get the route; without a name all of them do. The selectors say which nodes announce it, and for which Services.
    `as_path_prepend` is the number of extra copies of the nodes' AS in the AS path.
    """

    protocol: ClassVar[PoolProtocol] = "bgp"
    aggregation_length: int = 32
    localpref: int = 0
    communities: frozenset[int] = frozenset()
    aggregation_length_v6: int = 128
    peers: frozenset[str] = frozenset()
    large_communities: frozenset[LargeCommunity] = frozenset()
    node_selectors: tuple[Selector, ...] = ()
    service_selectors: tuple[Selector, ...] = ()
    as_path_prepend: int = 0

    @property
    def preference(self) -> tuple[int, int]:
        """The values by which routers rank the route. A route can have only one of each."""
        return self.localpref, self.as_path_prepend

    def goes_to(self, peer: Peer) -> bool:
        """Whether this router gets the routes."""
        return not self.peers or peer.name in self.peers

    def length(self, version: int) -> int:
        """The prefix length of routes of this IP version."""
        return self.aggregation_length if version == 4 else self.aggregation_length_v6

    def contradicts(self, other: BgpAdvertisement, version: int) -> bool:
        """Whether a node that follows both would give a router two preferences for one route."""
        apart = self.peers and other.peers and self.peers.isdisjoint(other.peers)
        return (
            self.preference != other.preference
            and self.length(version) == other.length(version)
            and not apart
        )


Advertisement: TypeAlias = Layer2Advertisement | BgpAdvertisement


@dataclass(frozen=True, slots=True)
class Reservation:
    """The Services that a pool is kept for: MetalLB's `serviceAllocation`. One that names nothing admits all."""

    namespaces: frozenset[str] = frozenset()
    namespace_selectors: tuple[Selector, ...] = ()
    service_selectors: tuple[Selector, ...] = ()


@dataclass(frozen=True, slots=True)
class Pool:
    """One named set of addresses, in the order in which they are handed out, and how they are advertised.

    `priority` is 32 bits, signed: a pool of a lower one is preferred, and 0 comes last (MetalLB's
    `serviceAllocation.priority`). `ping`: the owner of an address on layer 2 answers echo requests to it.
    `spread`: its Services are spread, unless they say otherwise.

    `advertisements` say everything about the announcing; a pool without any is allocated from, and not announced. For programs
    that know one protocol a pool, `protocol` is layer2 if one of them is, else bgp or empty, and `bgp_advertisements` are those
    by BGP. Where these two are given and say something else, they count: the pool gets the advertisements that they stand for.
    """

    name: str
    protocol: PoolProtocol | Literal[""] = ""
    networks: tuple[Network, ...] = ()
    auto_assign: bool = True
    avoid_buggy_ips: bool = False
    bgp_advertisements: tuple[BgpAdvertisement, ...] = ()
    priority: int = 0
    advertisements: tuple[Advertisement, ...] = ()
    ping: bool = False
    reservation: Reservation | None = None
    spread: bool = False
    _first: tuple[Bound, ...] = field(init=False, repr=False, compare=False)
    _last: tuple[Bound, ...] = field(init=False, repr=False, compare=False)
    _protocols: frozenset[str] = field(init=False, repr=False, compare=False)
    _by_service: SelectorIndex[Advertisement] | None = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        """Fill `protocol` and `bgp_advertisements` from `advertisements` or the other way, and sort the bounds for `contains`."""
        advertisements = self.advertisements
        protocol, by_bgp = _summary(advertisements)
        if self.protocol not in ("", protocol) or self.bgp_advertisements not in ((), by_bgp):
            advertisements = advertised_by(self.protocol or protocol, self.bgp_advertisements)
            protocol, by_bgp = _summary(advertisements)
        found = sorted(map(bounds, self.networks))
        selecting = [(each, each.service_selectors) for each in advertisements]
        for name, value in {
            "advertisements": advertisements,
            "bgp_advertisements": by_bgp,
            "protocol": protocol,
            "_protocols": frozenset(each.protocol for each in advertisements),
            "_by_service": SelectorIndex(selecting) if any(some for _, some in selecting) else None,
            "_first": tuple(first for first, _ in found),
            "_last": tuple(accumulate((last for _, last in found), max)),
        }.items():
            object.__setattr__(self, name, value)

    @property
    def protocols(self) -> frozenset[str]:
        """The protocols by which the addresses are advertised."""
        return self._protocols

    def advertisements_for(self, labels: Mapping[str, str]) -> list[Advertisement]:
        """The advertisements that select a Service with these labels. Those for other Services cost nothing."""
        return list(self.advertisements) if self._by_service is None else self._by_service.selecting(labels)

    def contains(self, address: Address) -> bool:
        """Whether the address lies in one of the networks; `avoid_buggy_ips` is not looked at.

        The cost grows with the logarithm of the number of networks.
        """
        return place(address, self._first, self._last) is not None

    def bars(self, address: Address) -> bool:
        """Whether `avoid_buggy_ips` keeps the pool from handing out an address that it contains."""
        return self.avoid_buggy_ips and is_buggy(address)

    def allows(self, address: Address) -> bool:
        """Whether the pool may hand the address out: it contains it, and does not bar it."""
        return self.contains(address) and not self.bars(address)

    def ranges(self) -> list[str]:
        """The networks as people write them: those that follow each other as one range, a whole network as it is."""
        found: list[list[Network]] = []
        for network in self.networks:
            last = found[-1][-1] if found else None
            if last is not None and last.version == network.version and int(last[-1]) + 1 == int(network[0]):
                found[-1].append(network)
            else:
                found.append([network])
        return [str(run[0]) if len(run) == 1 else f"{run[0][0]}-{run[-1][-1]}" for run in found]


def _summary(
    advertisements: tuple[Advertisement, ...],
) -> tuple[PoolProtocol | Literal[""], tuple[BgpAdvertisement, ...]]:
    """`Pool.protocol` and `Pool.bgp_advertisements`."""
    by_bgp = tuple(each for each in advertisements if isinstance(each, BgpAdvertisement))
    return "layer2" if len(by_bgp) < len(advertisements) else "bgp" if by_bgp else "", by_bgp


def advertised_by(
    protocol: str, bgp_advertisements: tuple[BgpAdvertisement, ...] = ()
) -> tuple[Advertisement, ...]:
    """The advertisements of a pool with one protocol, as the ConfigMap has it; by BGP each address is a route if nothing else is said."""
    match protocol:
        case "layer2":
            return (Layer2Advertisement(), *bgp_advertisements)
        case "bgp":
            return bgp_advertisements or (BgpAdvertisement(),)
        case _:
            return ()


def is_buggy(address: Address) -> bool:
    """Whether old home routers take the address for that of a network or a broadcast (x.x.x.0, x.x.x.255)."""
    return isinstance(address, IPv4Address) and int(address) & 0xFF in {0, 255}


@dataclass(frozen=True, slots=True)
class BfdProfile:
    """How quickly a lost way to a router is noticed (RFC 5880); intervals in milliseconds.

    `minimum_ttl` is for routers more than one hop away. The default accepts any TTL: RFC 5883 prescribes none, and BIRD sends 64.
    """

    receive_interval_ms: int = 300
    transmit_interval_ms: int = 300
    detect_multiplier: int = 3
    echo_interval_ms: int = 50
    echo_mode: bool = False
    passive_mode: bool = False
    minimum_ttl: int = 1


@dataclass(frozen=True, slots=True)
class NextHops:
    """Free addresses on the segment that routers and nodes share, for the routes' next hops (docs/bgp.md)."""

    network: Network
    addresses: tuple[Address, ...]


@dataclass(frozen=True, slots=True)
class Peer:
    """A BGP router.

    `hold_time_s` is 0 or 3 to 65535 seconds (RFC 4271 section 4.2), `password` the key of TCP MD5 (RFC 2385). `source_address` is
    where sessions come from, None for the address that leads to the router; `keepalive_time_s` None is a third of the hold time.
    `multihop`: the router may be more than one hop away. `name` is what advertisements call it, empty in a ConfigMap. `next_hops` are
    those that its routes may have, None for the nodes' own addresses alone.
    """

    my_asn: int
    peer_asn: int
    peer_address: Address | None
    """A link-local IPv6 address may name the node's interface as its `scope_id`: `fe80::1%eth0`."""
    peer_port: int = 179
    hold_time_s: int = 90
    router_id: IPv4Address | None = None
    node_selectors: tuple[NodeSelector, ...] = (NodeSelector(),)
    password: str = field(default="", repr=False)
    source_address: Address | None = None
    keepalive_time_s: int | None = None
    multihop: bool = False
    bfd: BfdProfile | None = None
    name: str = ""
    next_hops: NextHops | None = None
    dynamic_asn: Literal["", "internal", "external"] = ""
    """In place of `peer_asn`, which is 0 then: the router's AS is our own, or any other."""
    local_asn: int | None = None
    """The AS that this router is shown in place of `my_asn`."""
    interface: str = ""
    """In place of `peer_address`: the router is the one at the other end of this link (unnumbered peering)."""
    vrf: str = ""
    connect_time_s: int | None = None
    """The longest pause between two attempts to connect."""
    graceful_restart: bool = True
    both_families: bool = True
    """The router gets routes of both IP families, and not only those of its session's."""

    @property
    def shown_asn(self) -> int:
        """The AS that the router sees, in the session and in the routes' paths."""
        return self.local_asn or self.my_asn

    @property
    def internal(self) -> bool:
        """Whether the session is iBGP."""
        return self.shown_asn == (self.my_asn if self.dynamic_asn == "internal" else self.peer_asn)

    def gets(self, version: int) -> bool:
        """Whether the router gets routes of IP version 4 or 6."""
        return self.both_families or self.peer_address is None or self.peer_address.version == version

    def selects(self, labels: Mapping[str, str]) -> bool:
        """Whether a node with these labels opens a session to this router: any selector suffices."""
        return any(selector.matches(labels) for selector in self.node_selectors)


@dataclass(frozen=True, slots=True)
class Config:
    """A whole configuration. The empty one is valid: no pools, no peers.

    `communities` are the named aliases, 32-bit values. The networks of the pools must not overlap. `remarks` say in a sentence each
    what is in force though it is not what was written. `ignored` are those of them that name a bad value of an annotation,
    and `host_bits` those on a pool's CIDR that covers other addresses than it seems to.
    """

    pools: tuple[Pool, ...] = ()
    peers: tuple[Peer, ...] = ()
    communities: Mapping[str, int] = field(default_factory=lambda: types.MappingProxyType({}))
    remarks: tuple[str, ...] = ()
    source: Source = "configmap"
    ignored: tuple[str, ...] = ()
    host_bits: tuple[str, ...] = ()
    _homes: Lookup[Pool] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        """Sort the networks of all pools, for `pool_of`."""
        homes = Lookup((network, pool) for pool in self.pools for network in pool.networks)
        object.__setattr__(self, "_homes", homes)

    def pool(self, name: str) -> Pool | None:
        """The pool of that name."""
        return next((pool for pool in self.pools if pool.name == name), None)

    @property
    def pinged(self) -> Iterator[Network]:
        """The networks whose addresses answer ping, while a node answers for them on layer 2."""
        return (
            network
            for pool in self.pools
            if pool.ping
            for network in pool.networks
            if "layer2" in pool.protocols
        )

    def pool_of(self, address: Address) -> Pool | None:
        """The pool whose networks hold the address, None if there is none. Fast for any number of addresses and networks."""
        return self._homes.find(address)

    def allows(self, address: Address) -> bool:
        """Whether a pool may hand the address out."""
        pool = self.pool_of(address)
        return pool is not None and not pool.bars(address)
