"""The key and the settings of a BFD session."""

from typing import Final, NamedTuple

DIRECT_PORT: Final = 3784
MULTIHOP_PORT: Final = 4784


def port_of(*, multihop: bool) -> int:
    """The UDP port of control packets (RFC 5881 and 5883)."""
    return MULTIHOP_PORT if multihop else DIRECT_PORT


class Key(NamedTuple):
    """Identifies a BFD session by peer address, source address and VRF.

    Addresses are strings in the form of `str(ip_address(…))`, because the BFD process does not import `ipaddress`. If
    `local`, the source address, is empty, the kernel chooses it. A link-local peer needs its interface:
    `fe80::1%eth0`. `vrf` is the device of the peer's VRF.
    """

    peer: str
    local: str = ""
    vrf: str = ""


class SessionConfig(NamedTuple):
    """The settings of a BFD session: the fields of MetalLB's BFDProfile with FRR's defaults, and `multihop`.

    The echo function is not implemented: `echo_mode` and `echo_interval_ms` are ignored, and the peer is asked to send
    no echo packets. Control packets alone detect a failure, within `detect_multiplier` intervals. Echo packets are
    addressed to their own sender, so they would need raw frames and the router's MAC address.
    """

    receive_interval_ms: int = 300
    transmit_interval_ms: int = 300
    detect_multiplier: int = 3
    echo_interval_ms: int = 50
    echo_mode: bool = False
    passive_mode: bool = False
    """Send no packet until one has arrived from the peer."""
    minimum_ttl: int = 254
    """The lowest accepted TTL of a multihop packet. Single-hop packets must have 255.

    A speaker passes the value of its BFDProfile, which is 1 by default.
    """
    multihop: bool = False
    """Whether to try the multihop UDP port first. A session that is down switches to the port that the peer uses."""
