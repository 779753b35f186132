"""Netlink messages that read and delete one neighbour entry (rtnetlink(7)). The test lab uses them too."""

import errno
import os
import socket
import struct
from typing import Final

from announcer.netlink import NLM_F_ACK, NLMSG_ERROR, attribute, attributes, error_number, message, messages

_RTM_DELNEIGH: Final = 29
_RTM_GETNEIGH: Final = 30
_NDA_DST: Final = 1
_NDA_LLADDR: Final = 2
_NUD_VALID: Final = 0xDE
"""Every state in which the kernel sends to the entry's MAC address (include/net/neighbour.h)."""
_NDMSG: Final = struct.Struct("=BBHiHBB")


def _message(kind: int, flags: int, index: int, vip: bytes) -> bytes:
    """A netlink message about the entry of a VIP on an interface (rtnetlink(7)): nlmsghdr, ndmsg, one attribute."""
    family = socket.AF_INET6 if len(vip) == 16 else socket.AF_INET
    return message(kind, _NDMSG.pack(family, 0, 0, index, 0, 0, 0) + attribute(_NDA_DST, vip), flags)


def deletion(index: int, vip: bytes) -> bytes:
    """Build the netlink request that deletes a neighbour entry, with an acknowledgement."""
    return _message(_RTM_DELNEIGH, NLM_F_ACK, index, vip)


def question(index: int, vip: bytes) -> bytes:
    """Build the netlink request that reads the neighbour entry of `vip` on the interface `index`."""
    return _message(_RTM_GETNEIGH, 0, index, vip)


def found_in(answer: bytes) -> str:
    """Return the MAC address in an RTM_GETNEIGH reply, or "" if the entry is missing or unresolved.

    Raises OSError if the kernel refused the request.
    """
    kind, _, _, body = next(messages(answer))
    if kind == NLMSG_ERROR:
        _refused(body, "read")
        return ""
    valid = _NDMSG.unpack_from(body)[4] & _NUD_VALID
    return attributes(body[_NDMSG.size :]).get(_NDA_LLADDR, b"").hex(":") if valid else ""


def deleted(answer: bytes) -> bool:
    """Return whether an RTM_DELNEIGH reply confirms the deletion; False if there was no entry.

    Raises OSError if the kernel refused the request.
    """
    return not _refused(next(messages(answer))[3], "deleted")


def _refused(body: bytes, what: str) -> int:
    """The error number in a nlmsgerr (netlink(7)): 0 or ENOENT. Raises OSError for any other."""
    code = error_number(body)
    if code not in (0, errno.ENOENT):
        raise OSError(code, f"the neighbour entry cannot be {what}: {os.strerror(code)}")
    return code
