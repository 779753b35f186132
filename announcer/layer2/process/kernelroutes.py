"""Asks the kernel whether it takes an address for its own: linux/rtnetlink.h, rtnetlink(7). Then the kernel answers for it."""

import _socket as socket
import struct
from typing import Final

from announcer.netlink import RTM_NEWROUTE, attribute, message, messages

RTM_GETROUTE: Final = 26
RTA_DST: Final = 1
_RTN_LOCAL: Final = 2
_FAMILIES: Final = {4: socket.AF_INET, 16: socket.AF_INET6}
_ANSWER_BYTES: Final = 4_096
ROUTE: Final = struct.Struct("=BB5xBI")
"""struct rtmsg: the family, the length of the destination, the type and the flags."""


class KernelRoutes:
    """Raises OSError where there is no netlink socket."""

    def __init__(self) -> None:
        self._socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
        )

    def has(self, address: bytes) -> bool:
        """Whether an address, packed, is one of this node: on an interface, or by a route of type local."""
        body = ROUTE.pack(_FAMILIES[len(address)], len(address) * 8, 0, 0)
        try:
            self._socket.send(message(RTM_GETROUTE, body + attribute(RTA_DST, address)))
            # The kernel has answered when `send` returns.
            kind, _, _, route = next(messages(self._socket.recv(_ANSWER_BYTES)))
        except (OSError, ValueError):
            return False
        # Any other kind means that there is no route at all.
        return kind == RTM_NEWROUTE and ROUTE.unpack_from(route)[2] == _RTN_LOCAL
