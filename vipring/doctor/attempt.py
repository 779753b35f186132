"""Opens one TCP connection, closes it without sending data, and reports the outcome.

The errno does not locate a failure: EHOSTUNREACH can mean that ARP failed on this machine or on a router, or that a
firewall rejected the packet. Linux 5.8 and later keep the ICMP error with its sender in the socket's error queue
(IP_RECVERR in ip(7)).
"""

import errno
import socket
import struct
import sys
from contextlib import suppress
from typing import Final, NamedTuple

import anyio

from vipring.health.inspection import Outcome, Reason

WAIT_S: Final = 3.5
"""The connect timeout. It allows for two SYN retransmissions, and for ARP resolution to fail."""
_OUTCOMES: Final[dict[int | None, Outcome]] = {
    errno.ECONNREFUSED: "refused",
    errno.ECONNRESET: "refused",
    errno.ETIMEDOUT: "timeout",
    errno.ENETUNREACH: "noRoute",
    errno.EADDRNOTAVAIL: "noRoute",
    errno.EAFNOSUPPORT: "noRoute",
    # The next three errors come from a prohibit route, a security policy and a blackhole route, respectively.
    errno.EACCES: "noRoute",
    errno.EPERM: "noRoute",
    errno.EINVAL: "noRoute",
}
_RECVERR: Final = {socket.AF_INET: (socket.IPPROTO_IP, 11), socket.AF_INET6: (socket.IPPROTO_IPV6, 25)}
_EXTENDED_ERROR: Final = struct.Struct("=4xBBB9x")
"""Origin, type and code in struct sock_extended_err (linux/errqueue.h). The sender's sockaddr follows."""
_SENDER: Final = {socket.AF_INET: slice(4, 8), socket.AF_INET6: slice(8, 24)}
_ICMP = 2
_ICMP6 = 3
_REASONS: Final[dict[tuple[int, int, int], Reason]] = {
    # The keys are (origin, type, code) of ICMP Destination Unreachable: RFC 792, RFC 1812 5.2.7.1 and RFC 4443 3.1.
    (_ICMP, 3, 1): "hostUnreachable",
    (_ICMP, 3, 9): "prohibited",
    (_ICMP, 3, 10): "prohibited",
    (_ICMP, 3, 13): "prohibited",
    (_ICMP6, 1, 3): "hostUnreachable",
    (_ICMP6, 1, 1): "prohibited",
    (_ICMP6, 1, 5): "prohibited",
    (_ICMP6, 1, 6): "prohibited",
}


class Ending(NamedTuple):
    """The result of one TCP connection attempt. `Connection` documents the fields."""

    outcome: Outcome
    reason: Reason = ""
    reported_by: str = ""


async def attempt(address: str, port: int) -> Ending:
    """Try a TCP connection and return its result. A plain socket is used, as anyio's connect_tcp hides the errno."""
    try:
        opened = socket.socket(_family(address))
    except OSError as error:
        return Ending(_OUTCOMES.get(error.errno, "unreachable"))
    with opened:
        opened.setblocking(False)
        if sys.platform == "linux":
            with suppress(OSError):
                opened.setsockopt(*_RECVERR[opened.family], 1)
        try:
            opened.connect((address, port))
        except BlockingIOError:
            pass
        except OSError as error:
            # ARP takes seconds to fail, so an immediate EHOSTUNREACH comes from a local `unreachable` route.
            return Ending("noRoute") if error.errno == errno.EHOSTUNREACH else _failure(opened, error.errno)
        with anyio.move_on_after(WAIT_S):
            await anyio.wait_writable(opened)
            number = opened.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            return _failure(opened, number) if number else Ending("connected")
    return Ending("timeout")


def _failure(opened: socket.socket, number: int | None) -> Ending:
    outcome = _OUTCOMES.get(number, "unreachable")
    icmp = _take_icmp_error(opened)
    if icmp is None:
        # The BSDs and macOS report failed ARP or NDP resolution as EHOSTDOWN.
        return Ending(outcome, "noNeighbour" if number == errno.EHOSTDOWN else "")
    reason, sender = icmp
    if reason == "hostUnreachable" and source_towards(sender) == sender:
        return Ending(outcome, "noNeighbour")
    # After an ICMP error, the cause is not a missing local route, although the errno is the same: a router's "network
    # unreachable" gives ENETUNREACH, and ICMPv6 "prohibited" gives EACCES.
    return Ending("unreachable" if outcome == "noRoute" else outcome, reason, sender)


def _take_icmp_error(opened: socket.socket) -> tuple[Reason, str] | None:
    """Take the ICMP error that ended the connection from the socket's queue, and return its meaning and sender."""
    if sys.platform == "linux":
        with suppress(OSError):
            for level, kind, data in opened.recvmsg(0, 512, socket.MSG_ERRQUEUE)[1]:
                origin, icmp_type, code = _EXTENDED_ERROR.unpack_from(data)
                if (level, kind) == _RECVERR[opened.family] and origin in {_ICMP, _ICMP6}:
                    sender = data[_EXTENDED_ERROR.size :][_SENDER[opened.family]]
                    return _REASONS.get((origin, icmp_type, code), ""), socket.inet_ntop(
                        opened.family, sender
                    )
    return None


def source_towards(address: str) -> str:
    """Return the source address that the kernel picks for `address`, or "" if it has no route. Nothing is sent."""
    with suppress(OSError), socket.socket(_family(address), socket.SOCK_DGRAM) as asking:
        asking.connect((address, 9))
        return str(asking.getsockname()[0])
    return ""


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET
