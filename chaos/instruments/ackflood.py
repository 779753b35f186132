"""Send a bounded flood of TCP ACKs that belong to no connection, each from another port.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/ackflood.py 198.18.1.0 7

It prints the median time of one send in seconds. Over veth, all kernels handle a packet before its send returns.
"""

import argparse
import socket
import statistics
import struct
import time
from typing import Final

PORTS: Final = range(10_000, 60_000)
PER_S: Final = 10_000
_BURST: Final = 100


def _ack(addresses: bytes, source_port: int, port: int) -> bytes:
    segment = struct.pack("!HHIIBBHHH", source_port, port, 1, 1, 5 << 4, 0x10, 1024, 0, 0)
    pseudo_header = addresses + struct.pack("!HH", socket.IPPROTO_TCP, len(segment))
    checksum = -int.from_bytes(pseudo_header + segment) % 0xFFFF
    return segment[:16] + checksum.to_bytes(2) + segment[18:]


def flood(address: str, port: int) -> float:
    """Send the flood, and return the median duration of a send in seconds."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    times = []
    with socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.connect((address, 0))
        addresses = b"".join(socket.inet_pton(family, each) for each in (raw.getsockname()[0], address))
        began = time.monotonic()
        for number, source_port in enumerate(PORTS):
            if not number % _BURST:
                time.sleep(max(began + number / PER_S - time.monotonic(), 0))
            packet = _ack(addresses, source_port, port)
            started = time.perf_counter()
            raw.send(packet)
            times.append(time.perf_counter() - started)
    return statistics.median(times)


def main() -> None:
    """Send one flood."""
    parser = argparse.ArgumentParser(prog="ackflood", description="Send bare TCP ACKs to a lab's Service.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    args = parser.parse_args()
    print(flood(args.address, args.port))


if __name__ == "__main__":
    main()
