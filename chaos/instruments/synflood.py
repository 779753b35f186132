"""Send a bounded flood of TCP SYNs over IPv4, each from another port of a few addresses that no host has.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/synflood.py 198.18.1.0 7
"""

import argparse
import itertools
import socket
import time
from ipaddress import IPv4Network
from typing import Final

SOURCES: Final = IPv4Network("198.19.32.0/30")
"""These addresses are in the range for benchmarks (RFC 2544), but in none of the lab's networks."""
SECONDS: Final = 60
SYNS: Final = 120_000
_PORTS: Final = range(10_000, 10_000 + SYNS // SOURCES.num_addresses)
_BURST: Final = 50


def flood(address: str, port: int) -> None:
    """Send the flood. Each socket is closed at once, so it never retransmits its SYN."""
    began = time.monotonic()
    for number, source in enumerate(itertools.product(map(str, SOURCES), _PORTS)):
        if not number % _BURST:
            # The pause keeps the flood at its rate.
            time.sleep(max(began + SECONDS * number / SYNS - time.monotonic(), 0))
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as sock:
            sock.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
            sock.bind(source)
            sock.connect_ex((address, port))


def main() -> None:
    """Send one flood."""
    parser = argparse.ArgumentParser(prog="synflood", description="Send TCP SYNs to a lab's Service.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    args = parser.parse_args()
    flood(args.address, args.port)


if __name__ == "__main__":
    main()
