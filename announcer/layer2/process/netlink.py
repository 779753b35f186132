"""Links and addresses from the kernel by route netlink: linux/rtnetlink.h, if_link.h, if_addr.h; rtnetlink(7).

`parse` is pure and takes any bytes; `RouteSocket` is the shell around it. Fields are in host byte order, as netlink
has them. Of routes only the notice that a default one changed is let through, and says nothing but that
(announcer/layer2/segment/gateways.py reads the table).
"""

import _socket as socket
import errno
import re
import struct
import sys
from collections.abc import Iterator
from ipaddress import ip_interface
from typing import Final, Literal, NamedTuple, TypeAlias

from announcer import netlink
from announcer.layer2.process.filters import assembled, attach_filter
from announcer.layer2.segment.interfaces import Address, Link, LinkTable

_RTM_NEWLINK = 16
_RTM_DELLINK = 17
_RTM_GETLINK = 18
_RTM_NEWADDR = 20
_RTM_DELADDR = 21
_RTM_GETADDR = 22
_RTM_DELROUTE = 25
_IFLA_ADDRESS = 1
_IFLA_IFNAME = 3
_IFLA_MASTER = 10
_IFLA_WIRELESS = 11
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_GROUPS = 0x1 | 0x10 | 0x40 | 0x100 | 0x400 | 0x800000
"""RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV4_ROUTE, RTMGRP_IPV6_IFADDR, RTMGRP_IPV6_ROUTE,
and RTNLGRP_IPV4_NETCONF for `rp_filter`."""
_KERNEL = 0

_LINK = struct.Struct("=BxHiII")
_ADDRESS = struct.Struct("=BBBBI")
_NO_OTHER_ROUTES: Final = assembled(
    (0x28, 0, 0, 4),  # load nlmsg_type; a load takes it for network order
    (0x15, 1, 0, socket.htons(netlink.RTM_NEWROUTE)),
    (0x15, 0, 2, socket.htons(_RTM_DELROUTE)),
    (0x30, 0, 0, 17),  # load rtm_dst_len
    (0x15, 0, 1, 0),
    (0x06, 0, 0, 0xFFFFFFFF),  # accept
    (0x06, 0, 0, 0),  # refuse
)
"""Classic BPF: the table of a router that changes all the time must not wake this process."""
_RECEIVE_BYTES = 65_536
_READS_A_CALL = 64
_BYTES_A_CALL = 131_072
"""Notices, and how much of a dump of thousands of addresses, are taken in before all else that waits has its turn."""


class LinkSet(NamedTuple):
    """The link exists and looks like this."""

    link: Link


class LinkGone(NamedTuple):
    """The link was deleted or left this network namespace."""

    interface: int


class AddressSet(NamedTuple):
    """The interface has the address."""

    interface: int
    address: Address


class AddressGone(NamedTuple):
    """The interface no longer has the address."""

    interface: int
    address: Address


class DumpDone(NamedTuple):
    """The dump with this sequence number is complete; `error` is an errno, 0 where all went well."""

    sequence: int
    error: int


class Inconsistent(NamedTuple):
    """What the kernel sent has a gap: only another dump tells the state."""


_MAX_INTERRUPTED_DUMPS: Final = 2
"""Interrupted dumps in a row before one is used: where addresses never rest (IPVS), no dump is ever whole, and the notices
that came meanwhile are true."""

Notice: TypeAlias = LinkSet | LinkGone | AddressSet | AddressGone | DumpDone | Inconsistent


def dump_request(kind: Literal["links", "addresses"], *, sequence: int) -> bytes:
    """Build the request for a dump of all links, or of the addresses of all families."""
    request = _RTM_GETLINK if kind == "links" else _RTM_GETADDR
    return netlink.message(request, bytes(4), netlink.NLM_F_DUMP, sequence)


def parse(data: bytes) -> Iterator[Notice]:
    """Read the messages of one netlink datagram. Takes any bytes: what cannot be read yields Inconsistent, at most once.

    Messages of no interest are passed over.
    """
    interrupted = False
    try:
        for kind, flags, sequence, body in netlink.messages(data):
            if kind == netlink.NLMSG_OVERRUN:
                yield Inconsistent()
                return
            if flags & netlink.NLM_F_DUMP_INTR and not interrupted:
                # What follows is true all the same, and the end of the dump must not be missed.
                interrupted = True
                yield Inconsistent()
            if (notice := _notice(kind, sequence, body)) is not None:
                yield notice
    except (struct.error, ValueError):
        yield Inconsistent()


def _notice(kind: int, sequence: int, body: bytes) -> Notice | None:
    if kind in (netlink.NLMSG_DONE, netlink.NLMSG_ERROR):
        return DumpDone(sequence, netlink.error_number(body))
    if kind in (_RTM_NEWLINK, _RTM_DELLINK):
        return _link_notice(body, deleted=kind == _RTM_DELLINK)
    if kind in (_RTM_NEWADDR, _RTM_DELADDR):
        return _address_notice(body, deleted=kind == _RTM_DELADDR)
    return None


def _link_notice(body: bytes, *, deleted: bool) -> Notice | None:
    family, _type, index, flags, _change = _LINK.unpack_from(body)
    if family != socket.AF_UNSPEC:
        # A bridge speaks of its ports with AF_BRIDGE: a port that leaves is no link that goes.
        return None
    if deleted:
        return LinkGone(index)
    fields = netlink.attributes(body[_LINK.size :])
    name = fields.get(_IFLA_IFNAME)
    if name is None or _IFLA_WIRELESS in fields:
        # Events of wireless drivers carry a few attributes only and tell no state.
        return None
    text = name.rstrip(b"\0").decode(errors="backslashreplace")
    mac = fields.get(_IFLA_ADDRESS, b"")
    master = int.from_bytes(fields.get(_IFLA_MASTER, b""), sys.byteorder)
    return LinkSet(Link(index, text, flags, mac, _IFLA_MASTER in fields, master))


def _address_notice(body: bytes, *, deleted: bool) -> Notice | None:
    family, prefix, _flags, _scope, index = _ADDRESS.unpack_from(body)
    if family not in (socket.AF_INET, socket.AF_INET6):
        return None
    fields = netlink.attributes(body[_ADDRESS.size :])
    # On a point-to-point link IFA_ADDRESS is the far end.
    packed = fields.get(_IFA_LOCAL, fields.get(_IFA_ADDRESS))
    if packed is None:
        return None
    address = ip_interface((packed, prefix))
    return AddressGone(index, address) if deleted else AddressSet(index, address)


class LinkMonitor:
    """Keeps a LinkTable true: dumps links, then addresses, follows the notices, dumps again after a gap.

    Sans-IO. The kernel runs one dump a socket, so what asks for another while one runs waits for its end.
    """

    def __init__(self, table: LinkTable) -> None:
        self.table = table
        self.settled = False
        """A whole dump has been taken in."""
        self.error: str | None = None
        """The kernel refused the dump; only another socket helps."""
        self._sequence = 0
        self._dumping: Literal["links", "addresses"] | None = None
        self._again = False
        self._interrupted = 0

    def restart(self) -> bytes | None:
        """Ask for a dump: after start, or when notices were lost. Returns what to send now, if anything."""
        if self._dumping is not None:
            self._again = True
            return None
        self.table.begin_dump()
        return self._request("links")

    def receive(self, data: bytes) -> bytes | None:
        """Take in one datagram of the kernel; returns what to send, if anything. Never raises."""
        request = None
        for notice in parse(data):
            match notice:
                case LinkSet(link):
                    if self.table.set_link(link):
                        request = self.restart() or request
                case LinkGone(index):
                    self.table.remove_link(index)
                case AddressSet(index, address):
                    self.table.add_address(index, address)
                case AddressGone(index, address):
                    self.table.remove_address(index, address)
                case Inconsistent():
                    request = self.restart() or request
                case DumpDone(sequence, error):
                    if sequence == self._sequence and self._dumping is not None:
                        request = self._dump_done(error) or request
        return request

    def _request(self, kind: Literal["links", "addresses"]) -> bytes:
        self._dumping = kind
        self._sequence += 1
        return dump_request(kind, sequence=self._sequence)

    def _dump_done(self, error: int) -> bytes | None:
        ended, self._dumping = self._dumping, None
        if error:
            self.error = f"the kernel refused to list {ended}: {errno.errorcode.get(error, error)}"
            return None
        if self._again and (ended == "addresses" or self._interrupted < _MAX_INTERRUPTED_DUMPS):
            self._again = False
            self._interrupted += 1
            if ended == "addresses" and self._interrupted > _MAX_INTERRUPTED_DUMPS:
                self._settle()
            return self.restart()
        if ended == "links":
            return self._request("addresses")
        self._interrupted = 0
        self._settle()
        return None

    def _settle(self) -> None:
        self.table.end_dump()
        self.settled = True


class RouteSocket:
    """A subscription to the links, addresses and default routes of this network namespace. Raises OSError where it cannot be
    opened."""

    def __init__(self, exclude: re.Pattern[str] | None) -> None:
        self.monitor = LinkMonitor(LinkTable(exclude))
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
        )
        try:
            attach_filter(self._socket, _NO_OTHER_ROUTES)
            self._socket.bind((0, _GROUPS))
            self._send(self.monitor.restart())
        except OSError:
            self._socket.close()
            raise

    def fileno(self) -> int:
        """Descriptor that is readable while notices wait."""
        return self._socket.fileno()

    def read(self) -> None:
        """Take in what waits, but not too much at once. Raises OSError where the socket is of no more use: with ENOBUFS where notices
        were lost."""
        taken = 0
        for _ in range(_READS_A_CALL):
            try:
                data, (port, _groups) = self._socket.recvfrom(_RECEIVE_BYTES)
            except (BlockingIOError, InterruptedError):
                return
            if port != _KERNEL:
                continue
            self._send(self.monitor.receive(data))
            if self.monitor.error is not None:
                raise OSError(self.monitor.error)
            taken += len(data)
            if taken >= _BYTES_A_CALL:
                return

    def close(self) -> None:
        """End the subscription."""
        self._socket.close()

    def _send(self, request: bytes | None) -> None:
        if request is not None:
            self._socket.send(request)
