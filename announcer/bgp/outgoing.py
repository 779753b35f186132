"""What one peer has been told, and what it still has to be told: many prefixes a message, and only what has changed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, replace
from typing import Final

from announcer.bgp.wire.prefixes import Address, Family, Prefix, family_of
from announcer.bgp.wire.routes import (
    COMMUNITY_ROOM,
    PREPEND_BYTES,
    LargeCommunity,
    Path,
    announce,
    end_of_routes,
    withdraw,
)

GRACEFUL_SHUTDOWN: Final = 0xFFFF0000
"""The community that asks to use a route only where there is no other (RFC 8326)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """How a prefix is announced. Without a `next_hop` traffic comes to this node's own address in the session.

    `as_path_prepend` is the number of extra copies of this node's AS in the AS path.
    """

    next_hop: Address | None = None
    local_pref: int = 0
    communities: frozenset[int] = frozenset()
    large_communities: frozenset[LargeCommunity] = frozenset()
    as_path_prepend: int = 0

    @property
    def fits(self) -> bool:
        """Whether one message holds its communities, which many advertisements may have added up."""
        room = COMMUNITY_ROOM - PREPEND_BYTES * self.as_path_prepend
        return 4 * len(self.communities) + 12 * len(self.large_communities) <= room


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """What both sides of a session agreed on.

    `local_as` is None between peers of one AS. `own` has this node's address in the peer's network, by family. `next_hops_v6`:
    IPv4 routes may have IPv6 next hops. `my_as` is the AS that a route may prepend, for an internal peer too.
    """

    local_as: int | None
    four_byte_asn: bool
    families: frozenset[Family]
    own: Mapping[Family, Address]
    next_hops_v6: bool = False
    my_as: int = 0

    def next_hop(self, family: Family, wanted: Address | None) -> Address | None:
        """The next hop of a route, None where the peer can take none that this node has."""
        if wanted is not None:
            return wanted if self._takes(family, wanted) else None
        same, six = self.own.get(family), self.own.get(Family.IPV6)
        # An unnumbered peer need not have a route to any other address of this node.
        candidates = (six, same) if six is not None and six.is_link_local else (same, six)
        return next((one for one in candidates if one is not None and self._takes(family, one)), None)

    def _takes(self, family: Family, hop: Address) -> bool:
        fits = family_of(hop) is family or (family is Family.IPV4 and self.next_hops_v6)
        return fits and family in self.families


class Outgoing:
    """The routes for one peer. They outlive its sessions; what it was told does not. A change costs what it changes."""

    def __init__(self) -> None:
        self._wanted: dict[Prefix, Route] = {}
        self._told: dict[Prefix, Path] = {}
        self._due: dict[Prefix, None] = {}
        """What may have to be told, in this order."""
        self._terms: Terms | None = None
        self._greeted: set[Family] = set()
        self._asked: set[Prefix] = set()
        """What the peer has, and wants to hear again."""
        self._news: dict[Prefix, bool] = {}
        self._untold: set[Prefix] = set()

    @property
    def wanted(self) -> Mapping[Prefix, Route]:
        """All routes that the peer is to have."""
        return self._wanted

    @property
    def told(self) -> Mapping[Prefix, Path]:
        """What the peer has been told in this session."""
        return self._told

    @property
    def untold(self) -> AbstractSet[Prefix]:
        """What this peer cannot be told: it does not take the family, this node has no next hop for it, or it does not fit."""
        return self._untold

    def take_news(self) -> dict[Prefix, bool]:
        """What the peer has been told since the last call: True for a prefix that it did not have, False for a withdrawn one."""
        news, self._news = self._news, {}
        return news

    def want(self, routes: Mapping[Prefix, Route]) -> None:
        """These are all routes from now on."""
        gone = dict.fromkeys(self._wanted.keys() - routes.keys())
        self.change(
            gone | {prefix: route for prefix, route in routes.items() if self._wanted.get(prefix) != route}
        )

    def change(self, changes: Mapping[Prefix, Route | None]) -> None:
        """These prefixes are announced so from now on, None: not at all."""
        for prefix, route in changes.items():
            if route is None:
                self._wanted.pop(prefix, None)
            else:
                self._wanted[prefix] = route
            self._due[prefix] = None

    def begin(self, terms: Terms | None) -> None:
        """A session has begun, and its peer knows nothing yet; None: it has ended."""
        self._terms = terms
        self._told = {}
        self._untold = set()
        self._greeted = set()
        self._asked.clear()
        self._due = dict.fromkeys(self._wanted)
        self._news = {}

    def set_own(self, own: Mapping[Family, Address]) -> None:
        """This node has other addresses in the peer's network now. Routes whose next hop changes are sent again."""
        if self._terms is not None and own != self._terms.own:
            self._terms = replace(self._terms, own=own)
            self._due |= dict.fromkeys(self._wanted)

    def again(self, family: Family) -> None:
        """The peer asks for the routes of a family once more (RFC 2918)."""
        asked = [prefix for prefix in self._told if family_of(prefix) is family]
        self._asked.update(asked)
        self._due |= dict.fromkeys(asked)
        self._greeted.discard(family)

    def messages(self) -> Iterator[bytes]:
        """What brings the peer up to date. Withdrawals go first, since a peer may accept a limited number of routes."""
        terms = self._terms
        if terms is None:
            return
        due, self._due = self._due, {}
        gone, fresh = self._sorted(due, terms)
        self._asked.clear()
        for family in Family:
            yield from withdraw((prefix for prefix in gone if family_of(prefix) is family), family)
        for (family, path), prefixes in fresh.items():
            yield from announce(path, prefixes, family, four_byte_asn=terms.four_byte_asn)
        for family in sorted(terms.families - self._greeted):
            self._greeted.add(family)
            yield end_of_routes(family)

    def _sorted(
        self, due: Iterable[Prefix], terms: Terms
    ) -> tuple[list[Prefix], dict[tuple[Family, Path], list[Prefix]]]:
        """Note these prefixes as told: what is withdrawn, and what is announced on each path."""
        paths: dict[tuple[Route, Family], Path | None] = {}
        gone: list[Prefix] = []
        fresh: dict[tuple[Family, Path], list[Prefix]] = {}
        for prefix in due:
            route, family = self._wanted.get(prefix), family_of(prefix)
            path = None
            if route is not None:
                if (route, family) not in paths:
                    paths[route, family] = _path(route, family, terms)
                path = paths[route, family]
            if path is not None:
                self._untold.discard(prefix)
                before = self._told.get(prefix)
                if before != path or prefix in self._asked:
                    if before is None:
                        self._news[prefix] = True
                    self._told[prefix] = path
                    fresh.setdefault((family, path), []).append(prefix)
                continue
            if route is not None:
                self._untold.add(prefix)
            else:
                self._untold.discard(prefix)
            if self._told.pop(prefix, None) is not None:
                self._news[prefix] = False
                gone.append(prefix)
        return gone, fresh


def _path(route: Route, family: Family, terms: Terms) -> Path | None:
    hop = terms.next_hop(family, route.next_hop)
    if hop is None or not route.fits:
        return None
    return Path(
        next_hop=hop,
        local_as=terms.local_as,
        local_pref=route.local_pref if terms.local_as is None else None,
        communities=route.communities,
        large_communities=route.large_communities,
        # Many routers ignore the community by default.
        last_resort=GRACEFUL_SHUTDOWN in route.communities,
        prepended=(terms.my_as,) * route.as_path_prepend,
    )
