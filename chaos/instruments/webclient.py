"""HTTP clients at a steady rate, until they are killed.

It runs as a script in a host's or a Pod's network namespace, with the standard library only:

    python -I -S chaos/instruments/webclient.py FILE '[{"name": "new", "address": "198.18.1.0"}]'

Each object of the list is a `Client`. FILE gets this line for each request:

    [name, started, body, error, waited, outcome]

`started` is in seconds of the monotonic clock. `error` is what a client gets that neither repeats nor waits for more
than TIMEOUT_S. `outcome` is what a patient one gets after `waited` seconds. Both are empty for the status 200. A
request that goes on after its `error` has two lines, and `waited` is null in the first.
"""

import asyncio
import contextlib
import errno
import itertools
import json
import random
import re
import resource
import socket
import ssl
import struct
import sys
import time
from collections import deque
from collections.abc import Sequence
from typing import Final, NamedTuple, TextIO

HOST: Final = "website.test"
REQUESTS_PER_S: Final = 30
TIMEOUT_S: Final = 1.0
"""The timeout ends before a retransmitted SYN can succeed, so a lost SYN counts as a failed request."""
PATIENCE_S: Final = 60.0
"""The timeout of a patient client. A browser waits at least this long."""
_POOL: Final = 10
_CONNECTION_LOST: Final = ("ECONNRESET", "EPIPE", "closed")


class Client(NamedTuple):
    """One series of requests."""

    name: str
    address: str
    port: int = 80
    keep: bool = False
    """It keeps its connections, and uses them in turn. Otherwise each request has a new one."""
    source_ports: Sequence[int] = (0, 1)
    """The start and the exclusive end of a range of ports, which are used in turn. By default the kernel chooses."""
    sources: Sequence[str] = ("",)
    tied_to: str = ""
    """To test session affinity, the client uses the first of `sources` whose answer has this body."""
    host: str = HOST
    per_s: float = REQUESTS_PER_S
    patient: bool = False
    """It waits for PATIENCE_S. Like a browser, it repeats a request if a kept connection fails (RFC 9112, 9.3.1)."""
    session: bool = False
    """The client sends the server's cookie back, and has only one request pending at a time."""
    path: str = "/"
    token: str = ""
    """With a bearer token, the client uses TLS, as for a lab's API server.

    It then reads only the status, and keeps nothing.
    """


class _Sender:
    def __init__(self, client: Client, out: TextIO) -> None:
        self._client = client
        self._out = out
        self._text = f"GET {client.path} HTTP/1.1\r\nHost: {client.host}\r\n".encode()
        self._cookie = b""
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.check_hostname = False
        self._tls.verify_mode = ssl.CERT_NONE
        self._family = socket.AF_INET6 if ":" in client.address else socket.AF_INET
        self._source = client.sources[0]
        self._ports = itertools.cycle(range(*client.source_ports))
        self._idle: deque[socket.socket] = deque()

    async def run(self) -> None:
        if self._client.tied_to:
            await self._choose_source()
        if self._client.keep:
            await asyncio.gather(*(self._attempt(TIMEOUT_S) for _ in range(_POOL)))
        due = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            while True:
                request = tasks.create_task(self._request())
                if self._client.session:
                    await request
                # Without jitter, the clients would fall into step with a proxy's round robin.
                due = max(due + random.uniform(0.5, 1.5) / self._client.per_s, time.monotonic())
                await asyncio.sleep(due - time.monotonic())

    async def _choose_source(self) -> None:
        for source in self._client.sources:
            self._source = source
            if await self._attempt(TIMEOUT_S) == (self._client.tied_to, ""):
                return
        sys.exit(f"{self._client.name}: no source address leads to {self._client.tied_to}")

    async def _request(self) -> None:
        started = time.monotonic()
        error: str | None = None

        def write(body: str, waited: float | None, outcome: str) -> None:
            nonlocal error
            error = outcome if error is None else error
            self._out.write(json.dumps([self._client.name, started, body, error, waited, outcome]) + "\n")

        slow = asyncio.get_running_loop().call_later(TIMEOUT_S, write, "", None, "timeout")
        patient = self._client.patient
        kept = bool(self._idle)
        body, outcome = await self._attempt(PATIENCE_S if patient else TIMEOUT_S)
        if patient and kept and outcome in _CONNECTION_LOST:
            write("", None, outcome)
            body, outcome = await self._attempt(started + PATIENCE_S - time.monotonic(), new=True)
        slow.cancel()
        write(body, round(time.monotonic() - started, 3), outcome)

    async def _attempt(self, timeout_s: float, *, new: bool = False) -> tuple[str, str]:
        """Send one request, and return its body and its error. The error is empty for the status 200."""
        try:
            async with asyncio.timeout(timeout_s):
                status, body = await self._exchange(new=new or not self._idle)
        except TimeoutError:
            return "", "timeout"
        except OSError as failure:
            return "", errno.errorcode.get(failure.errno or 0, "closed")
        return body, "" if status == "200" else status

    async def _exchange(self, *, new: bool) -> tuple[str, str]:
        loop = asyncio.get_running_loop()
        with contextlib.ExitStack() as stack:
            if new:
                sock = stack.enter_context(socket.socket(self._family))
                await self._connect(sock)
            else:
                sock = stack.enter_context(self._idle.popleft())
            if self._client.token:
                return await self._exchange_by_tls(sock), ""
            await loop.sock_sendall(sock, self._text + self._cookie + b"\r\n")
            data = b""
            while (answer := _parse(data)) is None:
                if not (more := await loop.sock_recv(sock, 4096)):
                    raise ConnectionError
                data += more
            if self._client.session and (cookie := re.search(rb"(?i)\nset-(cookie:[^;\r]+)", data)):
                self._cookie = cookie[1] + b"\r\n"
            if self._client.keep and b"connection: close" not in data.lower():
                self._idle.append(sock)
                stack.pop_all()
        return answer

    async def _exchange_by_tls(self, sock: socket.socket) -> str:
        """Send the request with the token, and return the status."""
        reader, writer = await asyncio.open_connection(sock=sock.dup(), ssl=self._tls, server_hostname="")
        try:
            writer.write(self._text + f"Authorization: Bearer {self._client.token}\r\n\r\n".encode())
            if not (line := await reader.readline()):
                raise ConnectionError
            return line[9:12].decode()
        finally:
            writer.transport.abort()

    async def _connect(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        # Closing sends a reset and leaves no TIME_WAIT, so the port is free at once.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port = next(self._ports)
        sock.bind((self._source, port))
        await asyncio.get_running_loop().sock_connect(sock, (self._client.address, self._client.port))


def _parse(data: bytes) -> tuple[str, str] | None:
    """Status and body, or None while the answer is incomplete."""
    head, gap, body = data.partition(b"\r\n\r\n")
    length = head.lower().partition(b"content-length:")[2].partition(b"\r")[0]
    return (head[9:12].decode(), body.decode()) if gap and len(body) >= int(length or 0) else None


async def _run(clients: list[Client], out: TextIO) -> None:
    await asyncio.gather(*(_Sender(client, out).run() for client in clients))


if __name__ == "__main__":
    # Thousands of patient requests may wait at once.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with open(sys.argv[1], "w", buffering=1, encoding="ascii") as file:
        asyncio.run(_run([Client(**fields) for fields in json.loads(sys.argv[2])], file))
