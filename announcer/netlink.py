"""Netlink's messages and their attributes: nlmsghdr, nlmsgerr and nlattr in linux/netlink.h. Pure."""

import struct
from collections.abc import Iterator

NLMSG_ERROR = 2
NLMSG_DONE = 3
NLMSG_OVERRUN = 4
NLM_F_REQUEST = 0x1
NLM_F_ACK = 0x4
NLM_F_DUMP_INTR = 0x10
NLM_F_DUMP = 0x300
SOL_NETLINK = 270
RTM_NEWROUTE = 24

_HEADER = struct.Struct("=IHHII")
_ATTRIBUTE = struct.Struct("=HH")
_TYPE_MASK = 0x3FFF


def message(kind: int, body: bytes, flags: int = 0, sequence: int = 0) -> bytes:
    """Encode one request to the kernel."""
    return _HEADER.pack(_HEADER.size + len(body), kind, NLM_F_REQUEST | flags, sequence, 0) + body


def messages(data: bytes) -> Iterator[tuple[int, int, int, bytes]]:
    """The kind, flags, sequence number and body of each message. Raises ValueError at an impossible length."""
    offset = 0
    size = _HEADER.size
    end = len(data)
    while offset + size <= end:
        length, kind, flags, sequence, _port = _HEADER.unpack_from(data, offset)
        if length < size or offset + length > end:
            raise ValueError("message longer than its datagram")
        yield kind, flags, sequence, data[offset + size : offset + length]
        offset += aligned(length)


def error_number(body: bytes) -> int:
    """The errno in the body of NLMSG_ERROR or NLMSG_DONE, or 0 for success."""
    return -int(struct.unpack_from("=i", body)[0])


def aligned(length: int) -> int:
    """The length of a message or an attribute with its padding."""
    return (length + 3) & ~3


def attribute(kind: int, value: bytes) -> bytes:
    """Encode one attribute, with its padding."""
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value + bytes(-len(value) % 4)


def attributes(data: bytes) -> dict[int, bytes]:
    """Decode one level of attributes. Raises ValueError if a length is impossible."""
    found = {}
    offset = 0
    size = _ATTRIBUTE.size
    end = len(data)
    while offset + size <= end:
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        if length < size or offset + length > end:
            raise ValueError("attribute longer than its message")
        found[kind & _TYPE_MASK] = data[offset + size : offset + length]
        offset += (length + 3) & ~3  # a call of `aligned` would slow down a large conntrack table
    return found
