"""Asks the kernel whether a TCP connection was opened in this network namespace (sock_diag(7))."""

import socket
import struct
from typing import Final

from announcer import netlink
from vipring.daemon.connections import address

Endpoint = tuple[str, int]

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_ALL_STATES: Final = 0xFFFFFFFF
_NO_COOKIE: Final = b"\xff" * 8
_REQUEST: Final = struct.Struct("=BBxxI")
"""The start of inet_diag_req_v2 in linux/inet_diag.h: the family, the protocol and the states."""
_ENDPOINTS: Final = struct.Struct("!HH16s16s4x")
"""inet_diag_sockid without its cookie: the local and the remote port, both addresses, and no interface."""
_STATE_OFFSET: Final = 1
"""The place of idiag_state in inet_diag_msg."""
_ESTABLISHED: Final = 1


def is_local(client: Endpoint, server: Endpoint) -> bool:
    """Whether a program in this network namespace has opened the connection, from one of the namespace's addresses.

    The address alone proves nothing, because NAT can give it to anybody. Nor does the socket, because a transparent
    proxy opens one with its client's address.
    """
    if _state(client, server) != _ESTABLISHED:
        return False
    # A listener's accepted socket can have these endpoints too: a masqueraded caller only has to choose its source
    # ports. No real client has a listener on its port.
    has_listener = _state(client, (server[0], 0)) is not None
    return not has_listener and _is_own_address(client[0])


def _is_own_address(host: str) -> bool:
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return True


def _state(local: Endpoint, remote: Endpoint) -> int | None:
    """Return the TCP state of the socket between these endpoints, or else of one that listens at `local`.

    None if there is neither, or if the kernel does not tell.
    """
    source = address(local[0])
    destination = address(remote[0])
    if source is None or destination is None:
        return None
    family = socket.AF_INET if source.version == 4 else socket.AF_INET6
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL_STATES)
    request += _ENDPOINTS.pack(local[1], remote[1], source.packed, destination.packed) + _NO_COOKIE
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(netlink.message(_SOCK_DIAG_BY_FAMILY, request))
            answer = kernel.recv(4096, socket.MSG_DONTWAIT)
    except OSError:
        return None
    found = (body for kind, _, _, body in netlink.messages(answer) if kind == _SOCK_DIAG_BY_FAMILY)
    return next((body[_STATE_OFFSET] for body in found), None)
