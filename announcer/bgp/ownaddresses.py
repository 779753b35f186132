"""This node's addresses on the interface that leads to a peer, and the next hops and router ID that follow from them.

Pure.
"""

import binascii
import itertools
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from announcer.bgp.wire.prefixes import Address, Family, family_of

# The flags of an IPv6 address in /proc/net/if_inet6 (IFA_F_* in linux/if_addr.h).
_TEMPORARY: Final = 0x01
_DAD_FAILED: Final = 0x08
_DEPRECATED: Final = 0x20
_TENTATIVE: Final = 0x40
_PERMANENT: Final = 0x80

_HOST_LENGTH: Final = 128
_UNICAST_OCTETS: Final = frozenset(range(1, 224)) - {127}
"""The valid first octets of an IPv4 unicast host address (RFC 1122 section 3.2.1.3)."""


@dataclass(frozen=True, slots=True)
class Interfaces:
    """This node's usable addresses by interface, the best next hop of each family first."""

    addresses: Mapping[str, Sequence[Address]]
    deprecated: frozenset[Address] = frozenset()

    def holder(self, address: Address) -> str:
        """The first interface that has the address, empty for none."""
        return next((name for name, found in self.addresses.items() if address in found), "")


@dataclass(frozen=True, slots=True)
class Missing:
    """An address that a BGP session uses and the node no longer has: its source address, or else its router ID."""

    address: Address
    source: bool


class Own:
    """Chooses the next hops and the router ID of one BGP connection whose source address is `local`.

    `interface` is the one that the connection is bound to, if any. `pinned` means that `local` was configured, so it
    stays the next hop even when deprecated. `router_id` is the configured router ID, if any.
    """

    def __init__(
        self,
        local: Address,
        present: Interfaces,
        *,
        node: str,
        interface: str = "",
        pinned: bool = False,
        router_id: IPv4Address | None = None,
    ) -> None:
        self._local = local
        self._interface = interface
        self._pinned = pinned
        self.next_hops: Mapping[Family, Address] = {family_of(local): local}
        self._choose(present)
        self.router_id: Final = router_id or router_id_of(self.next_hops, node)
        used = [Missing(local, source=True), *([] if router_id else [Missing(self.router_id, source=False)])]
        # Remember the addresses whose removal must end the session. Skip those that are on no interface to begin with,
        # such as a router ID hashed from the node's name, or a source address that exists only as a local route.
        self._used = [each for each in used if present.holder(each.address)]

    def follow(self, present: Interfaces) -> Missing | None:
        """Choose the next hops again after the node's addresses have changed.

        Returns the source address or router ID if the node has lost it. Only a new session can replace either.
        """
        self._choose(present)
        return next((each for each in self._used if not present.holder(each.address)), None)

    def _choose(self, present: Interfaces) -> None:
        local = self._local
        # Prefer the bound interface: VLANs share their parent's link-local address, so the address alone is ambiguous.
        bound = local in present.addresses.get(self._interface, ())
        name = self._interface if bound else present.holder(local)
        if not name:
            return
        beside = present.addresses[name]
        # Keep the current next hops unless they are removed or deprecated, because the router is known to reach them.
        kept = [hop for hop in self.next_hops.values() if hop in beside and hop not in present.deprecated]
        chosen = own_addresses(local, {name: [*kept, *beside]})
        if local in present.deprecated and not self._pinned and not local.is_link_local:
            preferred = (one for one in _routable([*kept, *beside]) if one not in present.deprecated)
            chosen[Family.IPV6] = next((one for one in preferred if one.version == 6), local)
        self.next_hops = chosen


def addresses_v6(table: str) -> Iterator[tuple[str, IPv6Address]]:
    """Yield the interface and address of each usable line of /proc/net/if_inet6, the best next hop first.

    The order is: permanent addresses, expiring ones, /128 addresses (which may move between nodes), deprecated ones.
    """
    ranked = (
        (
            flags & _DEPRECATED,
            length == _HOST_LENGTH,
            not flags & _PERMANENT,
            flags & _TEMPORARY,
            address,
            name,
        )
        for name, address, length, flags in _rows(table)
        if not flags & (_TENTATIVE | _DAD_FAILED)
    )
    for *_, address, name in sorted(ranked):
        yield name, address


def deprecated_v6(table: str) -> frozenset[Address]:
    """The addresses of /proc/net/if_inet6 whose preferred lifetime has ended (RFC 4862 section 5.5.4)."""
    return frozenset(address for _, address, _, flags in _rows(table) if flags & _DEPRECATED)


def _rows(table: str) -> Iterator[tuple[str, IPv6Address, int, int]]:
    for number, _index, length, _scope, flags, name in map(str.split, table.splitlines()):
        yield name, IPv6Address(int(number, 16)), int(length, 16), int(flags, 16)


def own_addresses(local: Address, interfaces: Mapping[str, Iterable[Address]]) -> dict[Family, Address]:
    """This node's address in the peer's network, for each address family.

    One is `local`, the session's source address. The other family gets the first routable address on the same
    interface.
    """
    own = {family_of(local): local}
    beside = next((found for found in map(list, interfaces.values()) if local in found), [])
    for address in _routable(beside):
        own.setdefault(family_of(address), address)
    return own


def _routable(addresses: Iterable[Address]) -> Iterator[Address]:
    return (address for address in addresses if not address.is_link_local and not address.is_loopback)


def router_id_of(own: Mapping[Family, Address], node: str) -> IPv4Address:
    """The default router ID: the node's IPv4 address in the peer's network, or else a hash of the node's name.

    It is a unicast host address, as routers without RFC 6286 require (RFC 4271 section 6.2).
    """
    address = own.get(Family.IPV4)
    if isinstance(address, IPv4Address):
        return address
    # The hash with seed 0 equals MetalLB's, so the router ID stays the same after a migration from MetalLB.
    hashes = (binascii.crc32(node.encode(), seed).to_bytes(4, "little") for seed in itertools.count())
    return IPv4Address(next(packed for packed in hashes if packed[0] in _UNICAST_OCTETS))


def is_link_local_v6(address: Address | None) -> bool:
    """Whether the address is one of fe80::/10, which means nothing without its link."""
    return isinstance(address, IPv6Address) and address.is_link_local


def link_of(
    peer: IPv6Address, source: Address | None, present: Interfaces, gateways: Mapping[str, Collection[bytes]]
) -> str:
    """Guess the interface of a link-local peer that has no zone ID. Returns "" if it is ambiguous.

    `gateways` has the packed default gateways by interface. The candidates are narrowed to interfaces with the source
    address, with the peer as gateway, with any gateway, and with a routable address. A test that none passes is
    skipped.
    """
    links = {name: found for name, found in present.addresses.items() if any(map(is_link_local_v6, found))}
    for fitting in (
        {name for name, found in links.items() if source in found},
        {name for name, found in gateways.items() if peer.packed in found},
        gateways.keys(),
        {name for name, found in links.items() if any(_routable(found))},
    ):
        links = {name: found for name, found in links.items() if name in fitting} or links
    return next(iter(links)) if len(links) == 1 else ""
