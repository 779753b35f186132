"""A client of backend.py that starts four slow downloads a second, each of 5 s, until SIGTERM.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/timed_downloads.py 198.18.1.0 9 --ports 10000 20000 --out FILE

FILE gets one line for each download that has ended: `ok`, or when it began, its source port, and why it broke.
"""

import argparse
import asyncio
import itertools
import signal
import socket
import struct
import time
from typing import Final, TextIO

OK: Final = "ok"
DOWNLOAD_S: Final = 5.0
STALL_S: Final = 5.0
"""A download that receives nothing for this long counts as broken."""
_PER_S: Final = 4
_BUFFER: Final = 1 << 14
"""The receive buffer is small, so that it cannot hide a break."""
_READ_INTERVAL_S: Final = 0.05


async def _receive(sock: socket.socket, target: tuple[str, int]) -> None:
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(STALL_S):
        await loop.sock_connect(sock, target)
    end = time.monotonic() + DOWNLOAD_S
    while time.monotonic() < end:
        async with asyncio.timeout(STALL_S):
            if not await loop.sock_recv(sock, _BUFFER):
                raise ConnectionError("closed by the server")
        await asyncio.sleep(_READ_INTERVAL_S)


async def _download(target: tuple[str, int], port: int, out: TextIO) -> None:
    began = time.monotonic()
    result = OK
    with socket.socket(socket.AF_INET6 if ":" in target[0] else socket.AF_INET) as sock:
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("", port))
        try:
            await _receive(sock, target)
        except OSError as error:
            result = f"{began:.2f} {port} {error!r}"
    print(result, file=out, flush=True)


async def _run(target: tuple[str, int], ports: range, out: TextIO) -> None:
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    async with asyncio.TaskGroup() as tasks:
        for port in itertools.cycle(ports):
            if stopped.is_set():
                break
            tasks.create_task(_download(target, port, out))
            await asyncio.sleep(1 / _PER_S)


def main() -> None:
    """Download until SIGTERM, and finish what is under way."""
    parser = argparse.ArgumentParser(prog="timed_downloads", description="Start slow downloads of 5 s.")
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("--ports", type=int, nargs=2, required=True, help="source ports: first, last + 1")
    parser.add_argument("--out", required=True, help="file for the record")
    args = parser.parse_args()
    with open(args.out, "w", encoding="utf-8") as out:
        asyncio.run(_run((args.address, args.port), range(*args.ports), out))


if __name__ == "__main__":
    main()
