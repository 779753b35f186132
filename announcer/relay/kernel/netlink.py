"""Requests to netfilter by netlink: linux/netlink.h and linux/netfilter/nfnetlink.h. Failures raise OSError."""

import _socket as socket
import os
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from announcer import netlink

FAMILY: Final = {4: socket.AF_INET, 6: socket.AF_INET6}
NESTED: Final = 0x8000
CREATE: Final = 0x400
SO_SNDBUFFORCE: Final = 32

_NETLINK_NETFILTER: Final = 12
_NETLINK_CAP_ACK: Final = 10
_BATCH_BEGIN: Final = 16
_BATCH_END: Final = 17
_NFTABLES: Final = 10
_GENERIC: Final = struct.Struct("!BxH")
_RECEIVE_BYTES: Final = 65_536
_TIMEOUT_S: Final = 5.0


class Request(NamedTuple):
    """A netlink request to netfilter. `kind` is the subsystem's number times 256, plus the message type."""

    kind: int
    version: int
    body: bytes = b""
    flags: int = 0


def name(kind: int, text: str) -> bytes:
    """Encode a string attribute."""
    return netlink.attribute(kind, text.encode() + b"\0")


class Netfilter:
    """A blocking netlink socket to netfilter. Each reply is returned as its undecoded attributes."""

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        self._socket.settimeout(_TIMEOUT_S)
        self._socket.setsockopt(netlink.SOL_NETLINK, _NETLINK_CAP_ACK, 1)
        self._sequence = 0

    def fileno(self) -> int:
        """The socket's file descriptor."""
        return self._socket.fileno()

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()

    def ask(self, request: Request) -> list[bytes]:
        """Send one request, and return its answers."""
        return list(self._exchange([request._replace(flags=request.flags | netlink.NLM_F_ACK)]))

    def dump(self, request: Request) -> Iterator[bytes]:
        """Yield all objects that match the request. Read to the end before the next request."""
        return self._exchange([request._replace(flags=netlink.NLM_F_DUMP)])

    def transaction(self, requests: Sequence[Request]) -> None:
        """Apply all these requests to nftables, or none."""
        *first, last = requests
        acknowledged = last._replace(flags=last.flags | netlink.NLM_F_ACK)
        list(self._exchange([Request(_BATCH_BEGIN, 0), *first, acknowledged, Request(_BATCH_END, 0)]))

    def _exchange(self, requests: Sequence[Request]) -> Iterator[bytes]:
        self._sequence += 1
        data = b"".join(map(self._encode, requests))
        if len(data) > _RECEIVE_BYTES:
            # Enlarge the send buffer, because a transaction is one datagram. In a user namespace only SO_SNDBUF works,
            # up to net.core.wmem_max.
            for option in (socket.SO_SNDBUF, SO_SNDBUFFORCE):
                with suppress(PermissionError):
                    self._socket.setsockopt(socket.SOL_SOCKET, option, len(data))
        self._socket.send(data)
        while True:
            for kind, _flags, sequence, body in netlink.messages(self._socket.recv(_RECEIVE_BYTES)):
                if sequence != self._sequence:
                    continue  # a further error of an earlier transaction
                if kind in (netlink.NLMSG_ERROR, netlink.NLMSG_DONE):
                    if error := netlink.error_number(body):
                        raise OSError(error, os.strerror(error))
                    return
                yield body[_GENERIC.size :]

    def _encode(self, request: Request) -> bytes:
        generic = (
            _GENERIC.pack(FAMILY[request.version], 0) if request.version else _GENERIC.pack(0, _NFTABLES)
        )
        return netlink.message(request.kind, generic + request.body, request.flags, self._sequence)
