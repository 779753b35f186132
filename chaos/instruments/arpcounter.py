"""Record every ARP frame that enters a port of the switch, also on a port that is cut.

Runs as a script of its own in the network namespace of the switch, until it is killed or half an hour has passed:

    python -I -S chaos/instruments/arpcounter.py FILE

FILE gets the line `ready`, and then a line for each frame: the port, the kernel's time stamp, and the frame in
hexadecimal.
"""

import ctypes
import signal
import socket
import struct
import sys
from typing import Final

_ETH_P_ALL: Final = 3
_SO_ATTACH_FILTER: Final = 26
_SO_TIMESTAMPNS: Final = 35
_TIMESPEC: Final = struct.Struct("@ll")
_ONLY_ARP: Final = (0x28, 0, 0, 12), (0x15, 0, 1, 0x806), (6, 0, 0, 60), (6, 0, 0, 0)
"""Classic BPF. Only a socket for all protocols sees a frame before the bridge takes it."""


def main(path: str) -> None:
    """Record into the file."""
    signal.alarm(1800)
    program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in _ONLY_ARP))
    with (
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_ALL)) as tap,
        open(path, "w", buffering=1, encoding="utf-8") as out,
    ):
        tap.setsockopt(
            socket.SOL_SOCKET,
            _SO_ATTACH_FILTER,
            struct.pack("@HP", len(_ONLY_ARP), ctypes.addressof(program)),
        )
        tap.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        tap.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
        out.write("ready\n")
        while True:
            frame, (stamp, *_), _, (port, _, kind, *_) = tap.recvmsg(60, socket.CMSG_SPACE(_TIMESPEC.size))
            if kind != socket.PACKET_OUTGOING and frame[12:14] == b"\x08\x06":
                seconds, nanoseconds = _TIMESPEC.unpack(stamp[2])
                out.write(f"{port} {seconds}.{nanoseconds:09} {frame.hex()}\n")


if __name__ == "__main__":
    main(sys.argv[1])
