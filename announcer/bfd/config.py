"""What is wanted of a session."""

from __future__ import annotations

from typing import Final, NamedTuple

DIRECT_PORT: Final = 3784
MULTIHOP_PORT: Final = 4784


def port_of(*, multihop: bool) -> int:
    """The UDP port of control packets (RFC 5881 and 5883)."""
    return MULTIHOP_PORT if multihop else DIRECT_PORT


class Key(NamedTuple):
    """Names a session. Addresses are text as `str(ip_address(…))` gives it: BFD's process does without that module.

    `local` is where packets come from; empty leaves that to the kernel. A link-local peer needs its interface: `fe80::1%eth0`.
    `vrf` is the device of the VRF that the peer is in.
    """

    peer: str
    local: str = ""
    vrf: str = ""


class SessionConfig(NamedTuple):
    """The keys of MetalLB's BFDProfile with the defaults of FRR, and whether routers stand between the two sides.

    There is no echo function: `echo_mode` and `echo_interval_ms` change nothing, and the peer is asked to send no echo packets.
    The control packets alone then find a failure, within `detect_multiplier` of their intervals. Echo packets carry their
    sender's own address as destination, so they take raw frames and the router's MAC address.
    """

    receive_interval_ms: int = 300
    transmit_interval_ms: int = 300
    detect_multiplier: int = 3
    echo_interval_ms: int = 50
    echo_mode: bool = False
    passive_mode: bool = False
    """Say nothing before the peer does."""
    minimum_ttl: int = 254
    """Of a multihop packet; a single-hop one must have 255. A speaker passes its profile's value, which is 1 by default."""
    multihop: bool = False
    """Which port is tried first. A session that is down changes to the port that the peer uses."""
