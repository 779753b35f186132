"""What the routes and `rp_filter` say about interfaces: their on-link subnets, and which cannot serve. Pure."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from ipaddress import ip_interface, ip_network
from typing import Final, NamedTuple

from announcer.layer2.segment.interfaces import Address, InterfaceView
from announcer.layer2.segment.ports import PortState
from announcer.layer2.wire.frame import Network

MAIN_TABLE: Final = 254
_STRICT: Final = 1


class Route(NamedTuple):
    """A unicast route. `destination` is a packed address with its prefix length, and `interfaces` are indexes."""

    destination: tuple[bytes, int]
    interfaces: tuple[int, ...]
    metric: int = 0
    on_link: bool = True
    table: int = MAIN_TABLE


class Assessment(NamedTuple):
    """The `usable` interfaces, and the state of each other one by its name."""

    usable: tuple[InterfaceView, ...]
    unusable: Mapping[str, PortState]
    by_routes: bool
    """Whether the assessment used the routing table. If so, repeat it periodically: routes are not watched."""
    down: tuple[InterfaceView, ...] = ()
    """The interfaces without a carrier. They are kept so that addresses in their subnets are not claimed elsewhere."""


def assess(
    up: Sequence[InterfaceView],
    down: Sequence[InterfaceView],
    version: int,
    filters: Mapping[str, int],
    read_routes: Callable[[], Sequence[Route] | None],
) -> Assessment:
    """Decide which interfaces can serve clients of one IP version.

    The interfaces in `up` have a carrier, and those in `down` have none. `filters` maps their names to `rp_filter`. A
    /32 or /128 address gets the prefix length of its on-link route, as DHCPv6 needs (RFC 5942).

    `read_routes` is called only if routes can affect the result. If it returns None, all of `up` are usable.
    """
    unusable = {view.name: PortState.DOWN for view in down}
    exact = {view.index for view in up if _needs_own_route(view, filters.get(view.name, 0))}
    if not _depends_on_routes(up, down, version, exact) or (routes := read_routes()) is None:
        return Assessment(tuple(up), unusable, by_routes=False, down=tuple(down))
    exits = _exits(routes)
    dead = {view.index for view in down}
    for view in up:
        if view.index in exact and view.index not in exits.get(view.index, ()):
            unusable[view.name] = PortState.FILTERED
        elif view.index in exits and exits[view.index] <= dead:
            unusable[view.name] = PortState.NO_RETURN
    usable = [_with_on_link_prefixes(view, version, routes) for view in up if view.name not in unusable]
    widened = [_with_on_link_prefixes(view, version, routes) for view in down]
    return Assessment(tuple(usable), unusable, by_routes=True, down=tuple(widened))


def _needs_own_route(view: InterfaceView, rp_filter: int) -> bool:
    """Whether `rp_filter` drops a packet on this interface unless the route to its source uses the interface.

    That holds in strict mode, and also in loose mode if the interface has no IPv4 address. See `__fib_validate_source`
    in Linux's net/ipv4/fib_frontend.c.
    """
    return rp_filter == _STRICT or (rp_filter > 0 and not _own(view, 4))


def _depends_on_routes(
    up: Sequence[InterfaceView], down: Sequence[InterfaceView], version: int, exact: Collection[int]
) -> bool:
    sharing: dict[Network, set[int]] = {}
    for view in (*up, *down):
        for subnet in _subnets(view, version):
            sharing.setdefault(subnet, set()).add(view.index)
    suspects = {*exact, *(view.index for view in down)}
    return any(len(each) > 1 and each & suspects for each in sharing.values()) or any(
        _lone_hosts(view, version) or (view.index in exact and not _own(view, version))
        for view in (*up, *down)
    )


def _exits(routes: Iterable[Route]) -> dict[int, set[int]]:
    """Map each interface to the interfaces that the kernel prefers for the destinations of its routes.

    Each routing table contributes its best route, because a policy rule may select any table. Of routes with equal
    metrics, the kernel uses the first.
    """
    best: dict[tuple[int, tuple[bytes, int]], Route] = {}
    exits: dict[int, set[int]] = {}
    for route in sorted(routes, key=lambda each: each.metric):
        chosen = best.setdefault((route.table, route.destination), route)
        for index in route.interfaces:
            exits.setdefault(index, set()).update(chosen.interfaces)
    return exits


def _with_on_link_prefixes(view: InterfaceView, version: int, routes: Iterable[Route]) -> InterfaceView:
    if not (hosts := _lone_hosts(view, version)):
        return view
    direct = (each for each in routes if each.on_link and each.table == MAIN_TABLE)
    on_link = [ip_network(each.destination) for each in direct if view.index in each.interfaces]

    def widened(own: Address) -> Address:
        lengths = (
            net.prefixlen for net in on_link if own.ip in net and 0 < net.prefixlen < net.max_prefixlen
        )
        return ip_interface((own.packed, max(lengths, default=own.max_prefixlen)))

    return view._replace(addresses=tuple([widened(own) if own in hosts else own for own in view.addresses]))


def _own(view: InterfaceView, version: int) -> list[Address]:
    return [
        own for own in view.addresses if own.version == version and not (version == 6 and own.is_link_local)
    ]


def _subnets(view: InterfaceView, version: int) -> set[Network]:
    return {own.network for own in _own(view, version) if own.network.num_addresses > 1}


def _lone_hosts(view: InterfaceView, version: int) -> set[Address]:
    """The /32 or /128 addresses outside the interface's subnets."""
    subnets = _subnets(view, version)
    return {own for own in _own(view, version) if not any(own.ip in subnet for subnet in subnets)}
