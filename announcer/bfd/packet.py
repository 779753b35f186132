"""Control packets (RFC 5880 section 4.1), without authentication."""

import struct
from enum import IntEnum
from typing import Final, NamedTuple

PACKET_BYTES: Final = 24
_FORMAT: Final = struct.Struct("!BBBB5I")
_VERSION: Final = 1
_POLL = 32
_FINAL = 16
_INDEPENDENT = 8
_AUTHENTICATED = 4
_DEMAND = 2
_MULTIPOINT = 1


class State(IntEnum):
    """The state of a BFD session, which each side sends in every control packet."""

    ADMIN_DOWN = 0
    DOWN = 1
    INIT = 2
    UP = 3


DIAGNOSTICS: Final = (
    "no diagnostic",
    "control detection time expired",
    "echo function failed",
    "neighbor signaled session down",
    "forwarding plane reset",
    "path down",
    "concatenated path down",
    "administratively down",
    "reverse concatenated path down",
)
"""The text of each BFD diagnostic code, which gives the reason for leaving the state Up."""
EXPIRED = 1
SIGNALED_DOWN = 3
ADMINISTRATIVELY_DOWN = 7


class Packet(NamedTuple):
    """A control packet.

    Intervals are in microseconds; `mine` and `yours` are discriminators, as its sender sees them.
    """

    state: State
    mine: int
    yours: int
    multiplier: int
    desired_tx_us: int
    required_rx_us: int
    required_echo_rx_us: int = 0
    diagnostic: int = 0
    poll: bool = False
    final: bool = False
    demand: bool = False
    independent: bool = True
    """The C bit (Control Plane Independent), which asks the peer to treat a BFD timeout as a forwarding failure.

    The peer then drops the routes despite BGP graceful restart (RFC 5882 section 4.3.2). A speaker that only restarts
    avoids the timeout by sending AdminDown first.
    """

    def encode(self) -> bytes:
        """Encode the control packet as the payload of a UDP datagram."""
        flags = self.state << 6 | _POLL * self.poll | _FINAL * self.final | _DEMAND * self.demand
        flags |= _INDEPENDENT * self.independent
        intervals = self.desired_tx_us, self.required_rx_us, self.required_echo_rx_us
        return _FORMAT.pack(
            _VERSION << 5 | self.diagnostic,
            flags,
            self.multiplier,
            PACKET_BYTES,
            self.mine,
            self.yours,
            *intervals,
        )


def decode(data: bytes) -> Packet | str:
    """Decode a control packet, or return the reason why it must be discarded (RFC 5880 section 6.8.6)."""
    if len(data) < PACKET_BYTES:
        return f"only {len(data)} bytes"
    first, flags, multiplier, length, mine, yours, tx_us, rx_us, echo_us = _FORMAT.unpack_from(data)
    problems = (
        (first >> 5 != _VERSION, f"BFD version {first >> 5}"),
        (not PACKET_BYTES <= length <= len(data), f"a length of {length} where {len(data)} bytes came"),
        (flags & _AUTHENTICATED, "authentication, which is not supported"),
        (flags & _MULTIPOINT, "the multipoint bit"),
        (not multiplier, "a detection multiplier of 0"),
        (not mine, "no discriminator"),
        (
            not yours and flags >> 6 > State.DOWN,
            f"state {State(flags >> 6).name} but no discriminator of ours",
        ),
    )
    for wrong, problem in problems:
        if wrong:
            return problem
    return Packet(
        State(flags >> 6),
        mine=mine,
        yours=yours,
        multiplier=multiplier,
        desired_tx_us=tx_us,
        required_rx_us=rx_us,
        required_echo_rx_us=echo_us,
        diagnostic=first & 31,
        poll=bool(flags & _POLL),
        final=bool(flags & _FINAL),
        demand=bool(flags & _DEMAND),
        independent=bool(flags & _INDEPENDENT),
    )


def diagnostic_words(code: int) -> str:
    """A diagnostic code of the peer in words."""
    return DIAGNOSTICS[code] if code < len(DIAGNOSTICS) else f"diagnostic {code}"
