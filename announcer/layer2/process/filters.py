"""Socket filters of the responder process: classic BPF, as in linux/filter.h."""

import _socket as socket
import ctypes
import struct
from typing import Final

PACKET_TYPE: Final = 0xFFFFF004
INTERFACE: Final = 0xFFFFF008
"""The offset from which a BPF filter loads a frame's interface index (SKF_AD_OFF + SKF_AD_IFINDEX).
PACKET_TYPE is the offset of the packet type of packet(7) (SKF_AD_OFF + SKF_AD_PKTTYPE).
"""
_SO_ATTACH_FILTER: Final = 26


def assembled(*instructions: tuple[int, int, int, int]) -> bytes:
    """Return the program for `attach_filter`. An instruction is: code, jump if true, jump if false, value."""
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in instructions)


def attach_filter(to: socket.socket, program: bytes) -> None:
    """Let a socket receive only what the program accepts. Raises OSError."""
    memory = ctypes.create_string_buffer(program, len(program))
    argument = struct.pack("@HP", len(program) // 8, ctypes.addressof(memory))
    to.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, argument)
