"""Fill a slow link towards a Service for a limited time, with TCP uploads or with datagrams that do not back off.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/saturation.py 198.18.1.0 9 30
"""

import argparse
import contextlib
import select
import socket
import time
from typing import Final

_UPLOADS: Final = 16
_PAYLOAD: Final = bytes(1400)


def upload(address: str, port: int, seconds: float) -> None:
    """Send on several connections, as fast as TCP allows."""
    with contextlib.ExitStack() as stack:
        socks = [stack.enter_context(socket.create_connection((address, port), 10)) for _ in range(_UPLOADS)]
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for sock in select.select([], socks, [], 1)[1]:
                sock.send(_PAYLOAD * 10)


def stream(address: str, port: int, seconds: float, mbit_s: float) -> None:
    """Send datagrams at a fixed rate."""
    interval_s = 8 * len(_PAYLOAD) / (mbit_s * 1e6)
    began = time.monotonic()
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for number in range(int(seconds / interval_s)):
            if (early_s := began + number * interval_s - time.monotonic()) > 0:
                time.sleep(early_s)
            with contextlib.suppress(OSError):
                sock.sendto(_PAYLOAD, socket.MSG_DONTWAIT, (address, port))


def main() -> None:
    """Send until the time is over."""
    parser = argparse.ArgumentParser(prog="saturation", description="Fill the link to a lab's Service.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("seconds", type=float)
    parser.add_argument("--udp-mbit", type=float, help="send datagrams at this rate instead of uploading")
    args = parser.parse_args()
    if args.udp_mbit:
        stream(args.address, args.port, args.seconds, args.udp_mbit)
    else:
        upload(args.address, args.port, args.seconds)


if __name__ == "__main__":
    main()
