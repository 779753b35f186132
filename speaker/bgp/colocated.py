"""Detects another BGP daemon on this node whose session with a peer blocks ours.

A router allows one session for each address: it refuses the second or closes the first. The kernel's table of TCP
connections shows the other daemon, and needs no privilege.
"""

import dataclasses
import os
import re
import sys
from collections.abc import Collection, Iterator
from contextlib import suppress
from ipaddress import IPv6Address
from pathlib import Path
from typing import Final

from announcer.bgp.faults import Fault
from announcer.bgp.session import Changed, State
from announcer.bgp.wire.notification import Cease, cease
from cluster.address import Address

PAGE: Final = "docs/reference/bgp.md"
SEEN: Final = f"another BGP speaker on this node is connected to the peer from the same address, see {PAGE}"
SUSPECTED: Final = f"another connection from this node's address seems to have the session, see {PAGE}"

_BGP_PORT: Final = 179
_ESTABLISHED: Final = "01"
_TABLES: Final = ("/proc/self/net/tcp", "/proc/self/net/tcp6")


def explained(change: Changed, known: str, local: Address | None, peer: Address | None, port: int) -> Changed:
    """Return `change`, with a hint added to its `reason` if another BGP daemon on this node blocks the session.

    `known` is the previous error, `local` is this node's address in the last session, and `port` is the peer's port.
    The check is repeated at the next connection attempt: a router may close both sessions at once, so the other daemon
    is visible only after it has reconnected.
    """
    again = change.state is State.CONNECT and change.previous is State.IDLE
    reason = known if again else change.reason
    if not reason or local is None or peer is None or not (again or change.state is State.IDLE):
        return change
    if SEEN in reason or SUSPECTED in reason:
        return change
    seen = f"{reason}; {SEEN}"
    # If the previous error blamed another BGP daemon on this node, keep that hint until a session comes up. Otherwise
    # the error text could alternate, and be logged anew at each connection attempt.
    still = known == seen and change.previous is not State.ESTABLISHED
    if still or _is_there(local, peer, port):
        return dataclasses.replace(change, reason=seen, fault=Fault.OTHER_DAEMON)
    if str(cease(Cease.COLLISION)) in reason:
        return dataclasses.replace(change, reason=f"{reason}; {SUSPECTED}")
    return change


def _is_there(local: Address, peer: Address, port: int) -> bool:
    own = _own_sockets()
    return any(speaks(table, local, peer, port, own) for table in _tables())


def speaks(table: str, local: Address, peer: Address, port: int, own: Collection[str]) -> bool:
    """Whether `table`, the text of /proc/net/tcp or tcp6, has another process's BGP connection from `local` to `peer`.

    `own` has the inodes of this process's sockets. Either side may have opened the connection. See proc(5).
    """
    if local == peer:
        # Skip the check for a peer on this node: its end of our own session would look like another daemon's
        # connection.
        return False
    here, there = _spelt(local), _spelt(peer)
    # In /proc/net/tcp, the columns after the state are: queues, timer, retransmits, user, timeout, inode.
    line = rf"{here}:(\w+) (?:{_MAPPED})?{there}:(\w+) {_ESTABLISHED} \S+ \S+ \S+ +\d+ +\d+ (\d+) "
    return any(
        (int(theirs, 16) == port or int(ours, 16) == _BGP_PORT) and inode not in own
        for ours, theirs, inode in re.findall(line, table)
    )


def _spelt(address: Address) -> str:
    """Format an address as /proc/net/tcp does: hexadecimal 32-bit words in host byte order."""
    packed = address.packed
    words = (packed[start : start + 4] for start in range(0, len(packed), 4))
    return "".join(f"{int.from_bytes(word, sys.byteorder):08X}" for word in words)


_MAPPED: Final = _spelt(IPv6Address("::ffff:0:0"))[:24]
"""The prefix of IPv4-mapped addresses in /proc/net/tcp6, which lists the IPv4 connections of dual-stack sockets."""


def _tables() -> Iterator[str]:
    for name in _TABLES:
        with suppress(OSError):
            yield Path(name).read_text(encoding="ascii")


def _own_sockets() -> set[str]:
    """The inodes of this process's sockets."""
    found = set()
    for name in os.listdir("/proc/self/fd"):
        with suppress(OSError):
            kind, _, inode = os.readlink(f"/proc/self/fd/{name}").partition(":")
            if kind == "socket":
                found.add(inode.strip("[]"))
    return found
