"""Classifies why a BGP session does not come up, so that programs can choose a remedy without reading the message."""

import errno
from enum import StrEnum
from typing import Final

from announcer.bgp.wire.notification import Cease, Code, Notification


class Fault(StrEnum):
    """What an operator has to correct."""

    WRONG_MY_ASN = "wrongMyAsn"
    WRONG_PEER_ASN = "wrongPeerAsn"
    CONNECTION_REFUSED = "connectionRefused"
    NO_ANSWER = "noAnswer"
    WRONG_PASSWORD = "wrongPassword"  # noqa: S105 - a reason's code
    NO_ROUTE = "noRoute"
    UNKNOWN_NEIGHBOUR = "unknownNeighbour"
    SHUT_DOWN = "shutDown"
    SOURCE_ADDRESS = "sourceAddress"
    INTERFACE = "interface"
    OTHER_DAEMON = "otherDaemon"
    FAMILIES = "families"
    HOLD_TIME = "holdTime"
    ROUTER_ID = "routerId"
    TOO_MANY_PREFIXES = "tooManyPrefixes"
    SILENCE = "silence"
    BFD_DOWN = "bfdDown"
    OTHER = "other"


_RECEIVED: Final[dict[tuple[int, int], Fault]] = {
    (Code.OPEN, 2): Fault.WRONG_MY_ASN,
    (Code.OPEN, 3): Fault.ROUTER_ID,
    (Code.OPEN, 6): Fault.HOLD_TIME,
    (Code.OPEN, 7): Fault.FAMILIES,
    (Code.HOLD_TIMER, 0): Fault.SILENCE,
    (Code.CEASE, Cease.TOO_MANY_PREFIXES): Fault.TOO_MANY_PREFIXES,
    (Code.CEASE, Cease.SHUTDOWN): Fault.SHUT_DOWN,
    (Code.CEASE, Cease.PEER_REMOVED): Fault.UNKNOWN_NEIGHBOUR,
    (Code.CEASE, Cease.REJECTED): Fault.UNKNOWN_NEIGHBOUR,
    (Code.CEASE, Cease.COLLISION): Fault.OTHER_DAEMON,
    (Code.CEASE, Cease.BFD_DOWN): Fault.BFD_DOWN,
}
_SENT: Final[dict[tuple[int, int], Fault]] = {
    (Code.OPEN, 0): Fault.FAMILIES,
    (Code.OPEN, 2): Fault.WRONG_PEER_ASN,
    (Code.OPEN, 3): Fault.ROUTER_ID,
    (Code.HOLD_TIMER, 0): Fault.SILENCE,
    (Code.CEASE, Cease.BFD_DOWN): Fault.BFD_DOWN,
}
_OF_SOCKETS: Final[dict[int | None, Fault]] = {
    errno.ECONNREFUSED: Fault.CONNECTION_REFUSED,
    errno.EHOSTUNREACH: Fault.NO_ROUTE,
    errno.ENETUNREACH: Fault.NO_ROUTE,
    errno.EADDRNOTAVAIL: Fault.SOURCE_ADDRESS,
    errno.ENODEV: Fault.INTERFACE,
}


class ConnectError(OSError):
    """A connection attempt has failed before any system call could. `fault` classifies the message."""

    def __init__(self, message: str, fault: Fault) -> None:
        super().__init__(message)
        self.fault: Final = fault


def of_received(notification: Notification) -> Fault:
    """The fault that a peer's NOTIFICATION reports."""
    return _RECEIVED.get((notification.code, notification.subcode), Fault.OTHER)


def of_sent(notification: Notification) -> Fault:
    """The fault for which this side sends a NOTIFICATION."""
    return _SENT.get((notification.code, notification.subcode), Fault.OTHER)


def of_error(error: OSError) -> Fault:
    """The fault behind a failed connection attempt."""
    return error.fault if isinstance(error, ConnectError) else _OF_SOCKETS.get(error.errno, Fault.OTHER)
