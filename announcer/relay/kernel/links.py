"""Looks up an interface's name and MAC on a socket that is already open, so that no free descriptor is needed."""

import errno
import fcntl
import struct
from typing import Final

from announcer.relay.kernel.netlink import Netfilter

_SIOCGIFNAME: Final = 0x8910
_SIOCGIFHWADDR: Final = 0x8927
_REQUEST: Final = struct.Struct("16si20x")
"""struct ifreq of linux/if.h, with the interface's name and index."""


def name_of(kernel: Netfilter, interface: int) -> bytes | None:
    """The name of the interface with this index, or None if it is gone. Raises OSError."""
    answer = _ask(kernel, _SIOCGIFNAME, _REQUEST.pack(b"", interface))
    return answer and answer[:16].partition(b"\0")[0]


def mac_of(kernel: Netfilter, interface: int) -> bytes | None:
    """The MAC address of the interface with this index, or None if it is gone. Raises OSError."""
    name = name_of(kernel, interface)
    answer = name and _ask(kernel, _SIOCGIFHWADDR, _REQUEST.pack(name, 0))
    return answer and answer[18:24]


def _ask(kernel: Netfilter, command: int, request: bytes) -> bytes | None:
    try:
        return fcntl.ioctl(kernel.fileno(), command, request)
    except OSError as error:
        if error.errno != errno.ENODEV:
            raise
        return None
