"""Turns announced addresses into routes, for the sessions, `vipring plan` and `vipring explain`. Pure."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from ipaddress import ip_network

from cluster.address import Address
from cluster.config.model import BgpAdvertisement, Peer, Pool

# A speaker without peers never loads the BGP modules (speaker/bgp/loading.py).
lazy from announcer.bgp.outgoing import GRACEFUL_SHUTDOWN, Route
lazy from announcer.bgp.wire.prefixes import Prefix


class Routes:
    """Maps the addresses that one node announces to BGP prefixes and routes. Updates are incremental."""

    def __init__(self) -> None:
        self._prefixes: dict[Address, tuple[tuple[Prefix, BgpAdvertisement], ...]] = {}
        self._addresses: dict[Prefix, dict[Address, None]] = {}
        self._local: set[Address] = set()
        self._leaving: set[Address] = set()

    def set_address(self, address: Address, pool: Pool | None, *, local: bool = False) -> set[Prefix]:
        """Advertise an address according to its pool's advertisements, or withdraw it if `pool` is None.

        Returns the prefixes whose routes may have changed. `local` means that no other node can take over this node's
        traffic for the address, so its route gets no floating next hop.
        """
        advertisements = pool.bgp_advertisements if pool is not None else ()
        found = tuple((_prefix(address, advertisement), advertisement) for advertisement in advertisements)
        before = self._prefixes.get(address, ())
        if found == before and local == (address in self._local):
            return set()
        if local and found:
            self._local.add(address)
        else:
            self._local.discard(address)
        for prefix, _ in before:
            under = self._addresses.get(prefix, {})
            under.pop(address, None)
            if not under:
                self._addresses.pop(prefix, None)
        for prefix, _ in found:
            self._addresses.setdefault(prefix, {})[address] = None
        if found:
            self._prefixes[address] = found
        else:
            self._prefixes.pop(address, None)
        return {prefix for prefix, _ in (*before, *found)}

    def set_leaving(self, address: Address, *, leaving: bool = True) -> set[Prefix]:
        """Set or clear graceful shutdown (RFC 8326) on an address's routes, and return the affected prefixes.

        Routers then prefer other nodes. It is used for routes that will soon be withdrawn, and for backup routes.
        """
        if leaving == (address in self._leaving):
            return set()
        if leaving:
            self._leaving.add(address)
        else:
            self._leaving.discard(address)
        return set(self.prefixes(address))

    def addresses(self) -> AbstractSet[Address]:
        """All addresses that are announced."""
        return self._prefixes.keys()

    def every(self) -> AbstractSet[Prefix]:
        """The prefixes of all announced addresses."""
        return self._addresses.keys()

    def prefixes(self, address: Address) -> list[Prefix]:
        """The distinct prefixes under which an address is advertised."""
        return list(dict.fromkeys(prefix for prefix, _ in self._prefixes.get(address, ())))

    def under(self, prefix: Prefix) -> list[Address]:
        """The announced addresses that are advertised under this prefix."""
        return list(self._addresses.get(prefix, ()))

    def route(self, prefix: Prefix, peer: Peer, next_hop: Address | None = None) -> Route | None:
        """Return the route for a prefix as it is advertised to a peer, or None if the peer does not get it.

        `next_hop` is this node's floating next hop for the peer, if it has one. If several advertisements yield the
        same prefix, the route has all their communities, the highest local preference and the longest AS path. A route
        in graceful shutdown has the community 65535:0 and local preference 0 (RFC 8326).
        """
        meant = {
            advertisement
            for address in self._addresses.get(prefix, ())
            for made, advertisement in self._prefixes[address]
            if made == prefix and advertisement.goes_to(peer)
        }
        if not meant or not peer.gets(prefix.version):
            return None
        stands_in = next_hop is not None and next_hop.version == prefix.version
        communities = frozenset[int]().union(*(advertisement.communities for advertisement in meant))
        leaving = self._leaving.issuperset(self._addresses[prefix])
        if leaving:
            communities |= {GRACEFUL_SHUTDOWN}
        return Route(
            next_hop=next_hop if stands_in and self._local.isdisjoint(self._addresses[prefix]) else None,
            local_pref=0 if leaving else max(advertisement.localpref for advertisement in meant),
            communities=communities,
            large_communities=frozenset(
                value for advertisement in meant for value in advertisement.large_communities
            ),
            as_path_prepend=max(advertisement.as_path_prepend for advertisement in meant),
        )

    def all_for(self, peer: Peer, next_hop: Address | None = None) -> Mapping[Prefix, Route]:
        """Every route for a peer."""
        routes = {prefix: self.route(prefix, peer, next_hop) for prefix in self._addresses}
        return {prefix: route for prefix, route in routes.items() if route is not None}


def _prefix(address: Address, advertisement: BgpAdvertisement) -> Prefix:
    return ip_network((address, advertisement.length(address.version)), strict=False)
