"""Lists this node's interfaces that can have relay neighbours. Needs no capability."""

import socket
from ipaddress import IPv4Interface, IPv6Interface
from typing import Final, NamedTuple

from announcer.host.watch import Subject
from announcer.layer2.process import netlink
from announcer.layer2.segment.interfaces import IFF_BROADCAST, IFF_LOOPBACK, IFF_NOARP, IFF_UP, Link

_TIMEOUT_S: Final = 1.0
_RECEIVE_BYTES: Final = 65_536


class LocalSegment(NamedTuple):
    """An address of this node, with its prefix and its interface."""

    interface: int
    name: str
    address: IPv4Interface | IPv6Interface


class Listing(NamedTuple):
    """The segments at one moment. `addresses` also has those on interfaces that are down or otherwise left out."""

    segments: list[LocalSegment]
    addresses: frozenset[netlink.AddressSet]

    def is_outdated_by(self, datagram: bytes) -> bool:
        """Whether the kernel's notices may change the segments. Those about a Pod's interface do not."""
        for notice in netlink.parse(datagram):
            match notice:
                case netlink.LinkSet(Link(index)) | netlink.LinkGone(index):
                    matters = any(each.interface == index for each in self.addresses)
                case netlink.AddressSet():
                    matters = _has_prefix(notice) and notice not in self.addresses
                case netlink.AddressGone(index, address):
                    matters = netlink.AddressSet(index, address) in self.addresses
                case _:
                    matters = True
            if matters:
                return True
        return False


def local_segments() -> list[LocalSegment]:
    """The addresses on Ethernet-like interfaces that are up, without host and link-local prefixes. Raises OSError.

    The bridges of Pods are among them. Use only the segments on which another Node has an address.
    """
    return listing().segments


def listing() -> Listing:
    """The `local_segments`, and what they depend on. Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as route:
        route.settimeout(_TIMEOUT_S)
        names = {
            notice.link.index: notice.link.name
            for notice in _dump(route, netlink.dump_request("links", sequence=1))
            if isinstance(notice, netlink.LinkSet) and _has_neighbours(notice.link)
        }
        addresses = [
            notice
            for notice in _dump(route, netlink.dump_request("addresses", sequence=2))
            if isinstance(notice, netlink.AddressSet) and _has_prefix(notice)
        ]
    segments = [LocalSegment(index, names[index], address) for index, address in addresses if index in names]
    return Listing(segments, frozenset(addresses))


SEGMENTS: Final = Subject(listing, lambda last, datagram: last is None or last.is_outdated_by(datagram))
"""For `announcer.host.watch.subscribe`."""


def _has_prefix(notice: netlink.AddressSet) -> bool:
    return notice.address.network.num_addresses > 1 and not notice.address.is_link_local


def _has_neighbours(link: Link) -> bool:
    flags = link.flags & (IFF_UP | IFF_BROADCAST | IFF_LOOPBACK | IFF_NOARP)
    return flags == IFF_UP | IFF_BROADCAST and not link.enslaved


def _dump(route: socket.socket, request: bytes) -> list[netlink.Notice]:
    route.send(request)
    notices: list[netlink.Notice] = []
    while not notices or not isinstance(done := notices[-1], netlink.DumpDone):
        notices += netlink.parse(route.recv(_RECEIVE_BYTES))
    if done.error:
        raise OSError(done.error, "the kernel refused to list links or addresses")
    return notices
