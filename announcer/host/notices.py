"""Lets a polling caller detect changes of links, addresses or routes by netlink (linux/rtnetlink.h)."""

import _socket as socket
from typing import Final

LINKS: Final = 0x1
"""The netlink multicast group for changes of interfaces, RTMGRP_LINK."""
ADDRESSES: Final = 0x10 | 0x100
"""The netlink multicast groups for changes of IP addresses: RTMGRP_IPV4_IFADDR and RTMGRP_IPV6_IFADDR."""
ROUTING: Final = LINKS | ADDRESSES | 0x40 | 0x400 | 0x800000 | 0x80000000
"""The netlink multicast groups for all changes that can affect routing.

The numbers are RTMGRP_IPV4_ROUTE, RTMGRP_IPV6_ROUTE, RTNLGRP_IPV4_NETCONF (for `rp_filter`) and RTNLGRP_NEXTHOP. A
route that is deleted together with its link, address or next hop causes no notification of its own.
"""


class Notices:
    """A polled subscription to rtnetlink multicast groups, which only detects that something has changed.

    Nothing waits on the socket, so notifications do not wake the process. They are not parsed, and the kernel drops
    those that exceed the small socket buffer, so a burst is cheap.
    """

    def __init__(self, groups: int) -> None:
        self._groups = groups
        self._socket: socket.socket | None = None

    def take(self) -> bool:
        """Whether a netlink notification has arrived since the last call. Never raises.

        Also true at the first call, and whenever netlink is unavailable.
        """
        if self._socket is None:
            self._open()
            return True
        # Drain the socket, whose buffer holds only a few notifications. If any remain, the next call returns True too.
        for count in range(16):
            try:
                self._socket.recv(1)
            except BlockingIOError:
                return count > 0
            except OSError:
                pass  # The buffer has overflowed.
        return True

    def close(self) -> None:
        """Close the socket."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _open(self) -> None:
        try:
            self._socket = socket.socket(
                socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
            )
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 0)
            self._socket.bind((0, self._groups))
        except OSError:
            self.close()
