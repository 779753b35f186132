"""Download from backend.py on many connections at once, and print the Mbit/s of payload that arrive.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/downloads.py 198.18.1.0 9 --ports 10000 10064
"""

import argparse
import contextlib
import socket
import struct
import time
from collections.abc import Sequence
from typing import Final

_WARM_UP_S: Final = 2.5
_MEASURED_S: Final = 5.0
_READ_EVERY_S: Final = 0.01
"""The pause between reads leaves CPU time for the nodes' kernels."""
_CONNECT_WITHIN_S: Final = 10.0


def _mbit_s(connections: Sequence[socket.socket], seconds: float) -> float:
    buffer = bytearray(1 << 22)
    received = 0
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        time.sleep(_READ_EVERY_S)
        for connection in connections:
            with contextlib.suppress(BlockingIOError):
                received += connection.recv_into(buffer)
    return received * 8 / 1e6 / (time.monotonic() - began)


def main() -> None:
    """Measure once."""
    parser = argparse.ArgumentParser(prog="downloads", description="Measure the rate of many downloads.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("--ports", type=int, nargs=2, required=True, help="source ports: first, last + 1")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        connections = [
            stack.enter_context(
                socket.create_connection((args.address, args.port), _CONNECT_WITHIN_S, ("", port))
            )
            for port in range(*args.ports)
        ]
        for connection in connections:
            connection.setblocking(False)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        _mbit_s(connections, _WARM_UP_S)
        print(_mbit_s(connections, _MEASURED_S))


if __name__ == "__main__":
    main()
