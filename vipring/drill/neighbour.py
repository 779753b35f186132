"""Looks up and deletes this machine's ARP/NDP cache entry for an address."""

import contextlib
import socket
import sys
from ipaddress import ip_address
from typing import Final

from vipring.drill.netlink import deleted, deletion, found_in, question

FORGET_S: Final = 0.05
_PATIENCE_S: Final = 0.02


class Neighbour:
    """The local ARP/NDP cache entry of one IPv4 or IPv6 address."""

    def __init__(self, address: str) -> None:
        self._vip = ip_address(address).packed
        self._due = 0.0
        self._socket = _netlink()

    def forget(self, now: float) -> bool:
        """Delete the ARP/NDP entry if it is resolved, at most once per FORGET_S. Return whether it was deleted."""
        if self._socket is None or now < self._due:
            return False
        self._due = now + FORGET_S
        try:
            interface = _interface(self._socket, self._vip)
            if not interface:
                return False
            self._socket.send(deletion(interface, self._vip))
            return deleted(self._socket.recv(4096))
        except OSError:
            # Only root may delete a neighbour entry, so stop trying.
            self._socket.close()
            self._socket = None
            return False


def on_segment(address: str) -> bool:
    """Return whether the address is on a local segment, judged by a resolved ARP/NDP entry for it."""
    asking = _netlink()
    if asking is None:
        return False
    with asking, contextlib.suppress(OSError):
        return _interface(asking, ip_address(address).packed) != 0
    return False


def _netlink() -> socket.socket | None:
    """Open an rtnetlink socket. Return None if that fails, as on any system but Linux."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            made = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0)
            made.settimeout(_PATIENCE_S)
            return made
    return None


def _interface(asking: socket.socket, vip: bytes) -> int:
    """Return the index of the interface with a resolved neighbour entry for `vip`, or 0. Raises OSError."""
    for index, _ in socket.if_nameindex():
        asking.send(question(index, vip))
        if found_in(asking.recv(4096)):
            return index
    return 0
