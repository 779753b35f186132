"""Reads the routes and `rp_filter` for announcer/layer2/segment/routing.py: linux/rtnetlink.h. Needs no capability."""

import _socket as socket
import struct
import sys
from typing import Final

from announcer import netlink
from announcer.host.proxylinks import CALICO_EBPF, CILIUM
from announcer.host.sysctls import reverse_path_filters
from announcer.layer2.process.kernelroutes import ROUTE, RTA_DST, RTM_GETROUTE
from announcer.layer2.segment.interfaces import LinkTable
from announcer.layer2.segment.routing import Assessment, Route, assess

MAX_ROUTES: Final = 4_096
"""The most routes that are read. A larger routing table is treated as unreadable.
With a higher value, requests wait longer while the responder reads the table.
"""

_EBPF_LINKS: Final = frozenset({CILIUM, CALICO_EBPF})
"""Interface names that reveal an eBPF service proxy, which may take a packet before `rp_filter` sees it."""
_RTN_UNICAST: Final = 1
_NETLINK_GET_STRICT_CHK: Final = 12
_RTA_OIF = 4
_RTA_GATEWAY = 5
_RTA_PRIORITY = 6
_RTA_MULTIPATH = 9
_RTA_TABLE = 15
_RTA_VIA = 18
_UNUSED: Final = 0x1 | 0x200
"""The flags of routes that are ignored: a dead next hop (RTNH_F_DEAD), or a cached route (RTM_F_CLONED)."""
_LINK_LOCAL: Final = b"\xfe\x80" + bytes(14)
_NEXT_HOP: Final = struct.Struct("=H2xi")
_RECEIVE_BYTES: Final = 65_536


class RouteCache:
    """Caches the routes while the interfaces stay the same.

    Every Pod's start causes netlink notifications, and ARP requests would wait during each new dump.
    """

    def __init__(self) -> None:
        self._interfaces: object = None
        self._routes: list[Route] | None = None

    def clear(self) -> None:
        """Invalidate the cache, so that the next `read` dumps the kernel's routes."""
        self._interfaces = None

    def read(self, table: LinkTable, version: int) -> list[Route] | None:
        """Return the kernel's unicast routes, from the cache unless the interfaces have changed."""
        if (interfaces := (table.views(), table.down_views())) != self._interfaces:
            self._interfaces = interfaces
            self._routes = read_routes(version)
        return self._routes


def read_assessment(table: LinkTable, version: int, cache: RouteCache | None = None) -> Assessment:
    """Find which interfaces can serve clients, given the kernel's routes and `rp_filter`. Never raises."""
    up = table.views()
    filtering = version == 4 and _EBPF_LINKS.isdisjoint(table.names())
    filters = reverse_path_filters(view.name for view in up) if filtering else {}
    return assess(
        up, table.down_views(), version, filters, lambda: (cache or RouteCache()).read(table, version)
    )


def read_routes(version: int) -> list[Route] | None:
    """The unicast routes of all tables, in the kernel's order. None if they are too many, or cannot be read."""
    try:
        opened = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
        )
        try:
            return _dump(opened, version)
        finally:
            opened.close()
    except OSError, ValueError, struct.error:
        return None


def _dump(opened: socket.socket, version: int) -> list[Route] | None:
    # Enable strict checking, so that the kernel dumps only the requested unicast routes. In IPVS mode it would
    # otherwise add a local route for each Service.
    opened.setsockopt(netlink.SOL_NETLINK, _NETLINK_GET_STRICT_CHK, 1)
    wanted = ROUTE.pack(socket.AF_INET if version == 4 else socket.AF_INET6, 0, _RTN_UNICAST, 0)
    opened.send(netlink.message(RTM_GETROUTE, wanted, netlink.NLM_F_DUMP))
    bodies: list[bytes] = []
    while len(bodies) <= MAX_ROUTES:
        for kind, _flags, _sequence, body in netlink.messages(opened.recv(_RECEIVE_BYTES)):
            if kind in (netlink.NLMSG_DONE, netlink.NLMSG_ERROR):
                return None if netlink.error_number(body) else list(filter(None, map(_route, bodies)))
            bodies.append(body)
    return None


def _route(body: bytes) -> Route | None:
    family, length, _kind, flags = ROUTE.unpack_from(body)
    fields = netlink.attributes(body[ROUTE.size :])
    destination = fields.get(RTA_DST, bytes(4 if family == socket.AF_INET else 16))
    if flags & _UNUSED or destination == _LINK_LOCAL:
        return None
    interface, metric, table = (
        int.from_bytes(fields.get(attribute, b""), sys.byteorder)
        for attribute in (_RTA_OIF, _RTA_PRIORITY, _RTA_TABLE)
    )
    interfaces = [interface] if interface else []
    hops = fields.get(_RTA_MULTIPATH, b"")
    while hops:
        size, interface = _NEXT_HOP.unpack_from(hops)
        interfaces.append(interface)
        hops = hops[max(size, _NEXT_HOP.size) :]
    if not interfaces:
        raise ValueError("a route names only a next hop object, which may use any interface")
    on_link = fields.keys().isdisjoint((_RTA_GATEWAY, _RTA_VIA, _RTA_MULTIPATH))
    return Route((destination, length), tuple(interfaces), metric, on_link, table)
