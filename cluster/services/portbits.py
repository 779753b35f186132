"""A Service's ports as a bitmap.

It has at most 24 KiB, where 65,535 ports as objects would take 30 MB in the controller. Pure.
"""

from collections.abc import Iterable
from typing import Final

type Port = tuple[str, int]
"""Protocol (TCP, UDP, SCTP) and number of a service port."""

_PROTOCOLS: Final = ("TCP", "UDP", "SCTP")


def port_bits(ports: Iterable[Port]) -> bytes:
    """Encode ports as a bitmap, skipping any with an invalid protocol or number."""
    bits = bytearray(len(_PROTOCOLS) * 2**16 // 8)
    for port in ports:
        if (place := _place(port)) is not None:
            bits[place // 8] |= 1 << place % 8
    return bytes(bits.rstrip(b"\0"))


def has_port(bits: bytes, port: Port) -> bool:
    """Whether the bitmap has this port."""
    place = _place(port)
    return place is not None and place // 8 < len(bits) and bool(bits[place // 8] >> place % 8 & 1)


def port_in_both(bits: bytes, other: bytes) -> Port | None:
    """The highest port that both bitmaps have."""
    both = int.from_bytes(bits, "little") & int.from_bytes(other, "little")
    number, protocol = divmod(both.bit_length() - 1, len(_PROTOCOLS))
    return (_PROTOCOLS[protocol], number) if both else None


def _place(port: Port) -> int | None:
    protocol, number = port
    valid = protocol in _PROTOCOLS and 0 <= number < 2**16
    return number * len(_PROTOCOLS) + _PROTOCOLS.index(protocol) if valid else None
