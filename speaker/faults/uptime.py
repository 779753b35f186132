"""Reads how long ago this node booted, even if the node is a container that shares its host's kernel and uptime.

A container gets a new network namespace at each start, and the kernel records when each IP address was created. So the
oldest address, usually 127.0.0.1, shows when the container started. That timestamp can be wrong, but only so that the
node seems older. The speaker then merely skips its wait after a boot (docs/internals/failover.md#a-node-boots).

Limit: a restarted node in a container does not count as booted if its host has been suspended for 15
minutes in all since its boot, or has run for 497 days. On a 32-bit kernel, that can happen after 12 hours.
Such a node does not wait for its Pod network.
"""

import socket
import struct
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from announcer import netlink

_RTM_GETADDR: Final = 22
_IFA_CACHEINFO: Final = 6
_IPV4_ADDRESSES: Final = struct.pack("=B7x", socket.AF_INET)
"""The body of the request: a struct ifaddrmsg (linux/if_addr.h). Each reply has one too, followed by attributes."""
_CREATED: Final = struct.Struct("=8xI")
"""`cstamp` in struct ifa_cacheinfo: hundredths of a second since the kernel's boot."""


def uptime_s() -> float:
    """The seconds since this node's boot or its container's start, or the kernel's uptime if that start is unknown."""
    uptime = time.clock_gettime(time.CLOCK_BOOTTIME)
    if _has_own_uptime():
        return uptime
    try:
        return uptime - min(_address_stamps(), default=0.0)
    except OSError, ValueError, KeyError, struct.error:
        return uptime


def _has_own_uptime() -> bool:
    """Whether a time namespace gives this container its own uptime.

    The addresses' timestamps then use another clock.
    """
    try:
        return "boottime -" in " ".join(Path("/proc/self/timens_offsets").read_text(encoding="ascii").split())
    except OSError:
        return False


def _address_stamps() -> Iterator[float]:
    """When each IPv4 address of this network namespace was created, in seconds since the kernel's boot."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as route:
        route.settimeout(1.0)
        route.send(netlink.message(_RTM_GETADDR, _IPV4_ADDRESSES, netlink.NLM_F_DUMP))
        while True:
            for kind, _flags, _sequence, body in netlink.messages(route.recv(65_536)):
                if kind in (netlink.NLMSG_DONE, netlink.NLMSG_ERROR):
                    return
                times = netlink.attributes(body[len(_IPV4_ADDRESSES) :])[_IFA_CACHEINFO]
                yield _CREATED.unpack_from(times)[0] / 100
