"""Open many connections to backend.py, one after the other, and print who answered each.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/census.py 198.18.1.0 7 --ports 10000 14000

It prints a JSON array with `[source, pod, peer, send_s]` for each source port. After a failure `pod` is empty, and
`peer` says why. `send_s` is the median CPU time of a send. Over veth, that includes what every kernel on the way does
with the packet.
"""

import argparse
import itertools
import json
import socket
import statistics
import struct
import time
from typing import Final

_IP_FREEBIND: Final = 15
"""This option of linux/in.h lets an IPv6 socket bind to an address that only a local route covers."""
_TIMEOUT_S: Final = 3.0
_MOST_FAILURES: Final = 5
"""The census ends after this many failures, because each may take the whole timeout."""


def _ask(args: argparse.Namespace, source: str, port: int) -> tuple[str, str, str, float]:
    family = socket.AF_INET6 if ":" in args.address else socket.AF_INET
    question = b"\n".rjust(args.size)
    times = []
    answer = b""
    with socket.socket(family, socket.SOCK_DGRAM if args.udp else socket.SOCK_STREAM) as sock:
        sock.settimeout(_TIMEOUT_S)
        # Closing sends a reset and leaves no TIME_WAIT, so the port is free at once.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
        sock.bind((source, port))
        try:
            sock.connect((args.address, args.port))
            for _ in range(args.exchanges):
                began = time.thread_time()
                sock.sendall(question)
                times.append(time.thread_time() - began)
                answer = _line(sock)
            if len(answer) < args.size:
                raise ConnectionError
        except OSError as error:
            return source, "", f"port {port} after {len(times)} sent: {error!r}", 0.0
        pod, peer = answer.decode().split()
        return sock.getsockname()[0], pod, peer, statistics.median(times)


def _line(sock: socket.socket) -> bytes:
    line = b""
    while not line.endswith(b"\n"):
        if not (more := sock.recv(1 << 16)):
            raise ConnectionError
        line += more
    return line


def main() -> None:
    """Take one census."""
    parser = argparse.ArgumentParser(prog="census", description="Count which Pods answer.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("--ports", type=int, nargs=2, required=True, help="source ports: first, last + 1")
    parser.add_argument("--sources", nargs="+", default=[""], help="source addresses, used in turn")
    parser.add_argument("--udp", action="store_true")
    parser.add_argument("--size", type=int, default=2, help="bytes of a question, and at least of its answer")
    parser.add_argument("--exchanges", type=int, default=1, help="questions on each connection")
    args = parser.parse_args()
    rows = []
    failures = 0
    for source, port in zip(itertools.cycle(args.sources), range(*args.ports)):
        rows.append(_ask(args, source, port))
        failures += not rows[-1][1]
        if failures == _MOST_FAILURES:
            break
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
