"""HTTP clients at a steady rate and without retries, until they are killed.

It runs as a script in a host's or a Pod's network namespace, with the standard library only:

    python -I -S chaos/instruments/webclient.py FILE '[{"name": "new", "address": "198.18.1.0"}]'

Each object of the list is a `Client`. FILE gets one line for each request. `started` is in seconds of the monotonic clock,
and `error` is empty for the status 200:

    [name, started, body, error]
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import itertools
import json
import random
import socket
import struct
import sys
import time
from collections import deque
from collections.abc import Sequence
from typing import Final, NamedTuple, TextIO

HOST: Final = "website.test"
REQUESTS_PER_S: Final = 30
TIMEOUT_S: Final = 1.0
"""No longer than the first retransmission of a SYN takes: a lost SYN is a failed request."""
_POOL: Final = 10


class Client(NamedTuple):
    """One series of requests."""

    name: str
    address: str
    port: int = 80
    keep: bool = False
    """It keeps its connections, and uses them in turn. Otherwise each request has a new one."""
    source_ports: Sequence[int] = (0, 1)
    """The first, and the last + 1. They are used in turn. By default the kernel chooses."""
    sources: Sequence[str] = ("",)
    tied_to: str = ""
    """For session affinity: it uses the first of `sources` whose answer has this body."""
    host: str = HOST
    per_s: float = REQUESTS_PER_S


class _Sender:
    def __init__(self, client: Client, out: TextIO) -> None:
        self._client = client
        self._out = out
        self._text = f"GET / HTTP/1.1\r\nHost: {client.host}\r\n\r\n".encode()
        self._family = socket.AF_INET6 if ":" in client.address else socket.AF_INET
        self._source = client.sources[0]
        self._ports = itertools.cycle(range(*client.source_ports))
        self._idle: deque[socket.socket] = deque()

    async def run(self) -> None:
        if self._client.tied_to:
            await self._find_source()
        if self._client.keep:
            await asyncio.gather(*(self._exchange() for _ in range(_POOL)), return_exceptions=True)
        due = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            while True:
                tasks.create_task(self._request())
                # Without jitter, the clients would fall into step with a proxy's round robin.
                due = max(due + random.uniform(0.5, 1.5) / self._client.per_s, time.monotonic())
                await asyncio.sleep(due - time.monotonic())

    async def _find_source(self) -> None:
        for source in self._client.sources:
            self._source = source
            with contextlib.suppress(OSError):
                if await self._exchange() == ("200", self._client.tied_to):
                    return
        sys.exit(f"{self._client.name}: no source address leads to {self._client.tied_to}")

    async def _request(self) -> None:
        started = time.monotonic()
        try:
            status, body = await self._exchange()
            error = "" if status == "200" else status
        except TimeoutError:
            body, error = "", "timeout"
        except OSError as failure:
            body, error = "", errno.errorcode.get(failure.errno or 0, "closed")
        self._out.write(json.dumps([self._client.name, started, body, error]) + "\n")

    async def _exchange(self) -> tuple[str, str]:
        loop = asyncio.get_running_loop()
        with contextlib.ExitStack() as stack:
            new = not self._idle
            sock = stack.enter_context(socket.socket(self._family) if new else self._idle.popleft())
            async with asyncio.timeout(TIMEOUT_S):
                if new:
                    await self._connect(sock)
                await loop.sock_sendall(sock, self._text)
                data = b""
                while (answer := _parse(data)) is None:
                    if not (more := await loop.sock_recv(sock, 4096)):
                        raise ConnectionError
                    data += more
            if self._client.keep and b"connection: close" not in data.lower():
                self._idle.append(sock)
                stack.pop_all()
        return answer

    async def _connect(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        # Closing sends a reset and leaves no TIME_WAIT, so the port is free at once.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((self._source, next(self._ports)))
        await asyncio.get_running_loop().sock_connect(sock, (self._client.address, self._client.port))


def _parse(data: bytes) -> tuple[str, str] | None:
    """Status and body, or None while the answer is incomplete."""
    head, gap, body = data.partition(b"\r\n\r\n")
    length = head.lower().partition(b"content-length:")[2].partition(b"\r")[0]
    return (head[9:12].decode(), body.decode()) if gap and len(body) >= int(length or 0) else None


async def _run(clients: list[Client], out: TextIO) -> None:
    await asyncio.gather(*(_Sender(client, out).run() for client in clients))


if __name__ == "__main__":
    with open(sys.argv[1], "w", buffering=1, encoding="ascii") as file:
        asyncio.run(_run([Client(**fields) for fields in json.loads(sys.argv[2])], file))
