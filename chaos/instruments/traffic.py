"""A client of backend.py: new requests, open connections, UDP flows or a bulk transfer, until SIGTERM.

It runs as a script in the client's network namespace, with the standard library only:

    python -I -S chaos/instruments/traffic.py requests 198.18.1.0 7 --ports 10000 20000 --out FILE

* `requests` opens 50 connections a second and exchanges one line on each. It takes the source ports in turn.
* `queries` does the same with one datagram each, as a resolver does. It records them as requests.
* `connections` keeps 100 connections open. Half of them send four lines a second. The others send only at the
  end, but notice a reset at once.
* `downloads` keeps ten connections open, and reads 1 MB a second from each. It records them as connections.
* `arrivals` opens five connections a second, and keeps them as `connections` does. One that cannot be opened is
  not recorded.
* `reconnections` keeps 36 busy connections open. After a reset, each reconnects from its old port, as an NFS client
  does. It records those that have reconnected or hang, as connections. It needs NET_ADMIN.
* `sessions` keeps 100 UDP sessions, each with four datagrams a second. It records them as connections. A lost datagram
  is repeated, and a session ends with the error `moved` once it reaches another Pod, or its Pod from another source.
* `flows` starts 20 UDP flows a second, each with 100 datagrams in a second.
* `download` and `upload` move data on one connection. After SIGTERM they move 1 GB more.

With `--http` the server is a web server, and an exchange is a HEAD request.

FILE gets one JSON array a line. Times are seconds of the monotonic clock, and `error` is empty on success:

    ["ready", at]                                                        the connections are open
    ["request", number, started, port, pod, error]
    ["connection", port, busy, pod, peer, longest_wait_s, error, ended]  peer: the source address that the Pod sees
    ["flow", started, pods, answers]
    ["transfer", bytes, longest_wait_s, error]
    ["end", at]
"""

import argparse
import asyncio
import contextlib
import errno
import itertools
import json
import signal
import socket
import struct
import time
from collections.abc import Callable, Coroutine, Iterator
from typing import Final, TextIO, override

REQUESTS_PER_S: Final = 50
REQUEST_TIMEOUT_S: Final = 1.0
"""The timeout ends before a retransmitted SYN can succeed, so a lost SYN counts as a failed request."""
CONNECTIONS: Final = 100
DOWNLOADS: Final = 10
RECONNECTIONS: Final = 36
ARRIVALS_PER_S: Final = 5
HANG_S: Final = 10.0
"""An open connection hangs if it gets neither an answer nor a reset for this long. `--hang-s` changes that."""
TIMEOUT: Final = "timeout"
"""The error that is recorded for a request or connection that hangs."""
MOVED: Final = "moved"
"""The error of a UDP session that its server would no longer recognise."""
FLOWS_PER_S: Final = 20
DATAGRAMS: Final = 100
TRANSFER_BYTES: Final = 10**9
_BUSY_INTERVAL_S: Final = 0.25
_BLOCK: Final = bytes(1 << 18)
_BLOCK_INTERVAL_S: Final = 0.005
"""Until SIGTERM a transfer is paced, so that it leaves the speakers their share of the processor."""
_TCP_INFO: Final = struct.Struct("B23xI72xI")
"""tcpi_state, tcpi_unacked and tcpi_total_retrans of linux/tcp.h."""
_ESTABLISHED: Final = 1
_TCP_REPAIR = 19
_TCP_REPAIR_QUEUE = 20
_TCP_QUEUE_SEQ = 21
_TCP_SEND_QUEUE = 2


def _reason(error: OSError) -> str:
    return errno.errorcode.get(error.errno or 0) or (TIMEOUT if isinstance(error, TimeoutError) else "closed")


def _all_acknowledged(sock: socket.socket) -> bool:
    """Return whether the connection is open, and all its data was acknowledged without a retransmission.

    A timeout is then due to a slow program, as on a busy machine, and not to the network.
    """
    state, unacknowledged, retransmitted = _TCP_INFO.unpack(
        sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    )
    return (state, unacknowledged, retransmitted) == (_ESTABLISHED, 0, 0)


def _set_initial_sequence_number(sock: socket.socket, number: int) -> None:
    sock.setsockopt(socket.IPPROTO_TCP, _TCP_REPAIR, 1)
    sock.setsockopt(socket.IPPROTO_TCP, _TCP_REPAIR_QUEUE, _TCP_SEND_QUEUE)
    sock.setsockopt(socket.IPPROTO_TCP, _TCP_QUEUE_SEQ, struct.pack("I", number % 2**32))
    sock.setsockopt(socket.IPPROTO_TCP, _TCP_REPAIR, 0)


class Client:
    """A client with one public coroutine for each mode."""

    _open_within_s = HANG_S
    _receive_buffer = 0

    def __init__(self, target: tuple[str, int], ports: range, out: TextIO, *, hang_s: float = HANG_S) -> None:
        self._target = target
        self._hang_s = hang_s
        self._ports = itertools.cycle(ports)
        self._numbers = itertools.count()
        self._out = out
        self._loop = asyncio.get_running_loop()
        self._stopped = asyncio.Event()
        self._loop.add_signal_handler(signal.SIGTERM, self._stopped.set)

    def record(self, *event: object) -> None:
        """Append one line to the file."""
        print(json.dumps(event), file=self._out, flush=True)

    async def requests(self) -> None:
        """Open new connections at a steady rate."""
        await self._repeat(self._request, REQUESTS_PER_S)

    async def queries(self) -> None:
        """Send single datagrams at a steady rate."""
        await self._repeat(lambda: self._request(socket.SOCK_DGRAM), REQUESTS_PER_S)

    async def flows(self) -> None:
        """Start UDP flows at a steady rate."""
        await self._repeat(self._run_flow, FLOWS_PER_S)

    async def connections(self, count: int = CONNECTIONS, *, all_busy: bool = False) -> None:
        """Hold `count` connections until SIGTERM. Half of them are idle, unless `all_busy` is set."""
        async with asyncio.TaskGroup() as tasks:
            all_opened = [asyncio.Event() for _ in range(count)]
            for number, opened in enumerate(all_opened):
                tasks.create_task(self._hold_connection(opened, busy=all_busy or number % 2 == 0))
            for opened in all_opened:
                await opened.wait()
            self.record("ready", time.monotonic())
            await self._stopped.wait()

    async def arrivals(self) -> None:
        """Open lasting connections at a steady rate, so that some begin at every stage of a change."""
        await self._repeat(self._hold_arrival, ARRIVALS_PER_S)

    async def download(self) -> None:
        """Receive on one connection."""
        await self._transfer(self._receive_block)

    async def upload(self) -> None:
        """Send on one connection."""
        await self._transfer(self._send_block)

    async def _repeat(self, work: Callable[[], Coroutine[None, None, None]], rate: float) -> None:
        self.record("ready", time.monotonic())
        due = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            while not self._stopped.is_set():
                tasks.create_task(work())
                due = max(due + 1 / rate, time.monotonic())
                await asyncio.sleep(due - time.monotonic())

    @contextlib.contextmanager
    def _socket(self, kind: socket.SocketKind = socket.SOCK_STREAM, port: int = 0) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_INET6 if ":" in self._target[0] else socket.AF_INET, kind) as sock:
            sock.setblocking(False)
            # Closing sends a reset and leaves no TIME_WAIT, so the port is free at once.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if self._receive_buffer:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, self._receive_buffer)
            if not port:
                port = next(self._ports)
            sock.bind(("", port))
            yield sock

    async def _exchange(self, sock: socket.socket) -> list[str]:
        await self._loop.sock_sendall(sock, b"?\n")
        answer = await self._loop.sock_recv(sock, 4096)
        if not answer:
            raise ConnectionError
        return answer.decode().split()

    async def _request(self, kind: socket.SocketKind = socket.SOCK_STREAM) -> None:
        number = next(self._numbers)
        started = time.monotonic()
        pod = ""
        error = ""
        with self._socket(kind) as sock:
            try:
                async with asyncio.timeout(REQUEST_TIMEOUT_S):
                    await self._loop.sock_connect(sock, self._target)
                    pod, _ = await self._exchange(sock)
            except OSError as failure:
                waited = isinstance(failure, TimeoutError) and kind == socket.SOCK_STREAM
                error = "slow" if waited and _all_acknowledged(sock) else _reason(failure)
            self.record("request", number, started, sock.getsockname()[1], pod, error)

    async def _hold_arrival(self) -> None:
        # The number of busy connections is capped. On a slow machine, their load could keep a case from ending.
        number = next(self._numbers)
        with contextlib.suppress(OSError):
            await self._hold_connection(asyncio.Event(), busy=number % 2 == 0 and number < 2 * CONNECTIONS)

    async def _hold_connection(self, opened: asyncio.Event, *, busy: bool) -> None:
        pod = ""
        peer = ""
        longest = 0.0
        error = ""
        with self._socket() as sock:
            try:
                async with asyncio.timeout(self._open_within_s):
                    await self._loop.sock_connect(sock, self._target)
                    pod, peer = await self._exchange(sock)
                opened.set()
                while not self._stopped.is_set():
                    await (asyncio.sleep(_BUSY_INTERVAL_S) if busy else self._idle(sock))
                    asked = time.monotonic()
                    async with asyncio.timeout(self._hang_s):
                        await self._exchange(sock)
                    longest = max(longest, time.monotonic() - asked)
                # As most programs do, close with a FIN. Conntrack then keeps the entry for two minutes.
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 0, 0))
            except OSError as failure:
                if not opened.is_set():
                    raise
                error = _reason(failure)
            self.record(
                "connection", sock.getsockname()[1], busy, pod, peer, longest, error, time.monotonic()
            )

    async def _idle(self, sock: socket.socket) -> None:
        """Send nothing until SIGTERM, or until the connection ends."""
        woken = asyncio.ensure_future(self._stopped.wait())
        self._loop.add_reader(sock, woken.cancel)
        try:
            await asyncio.wait([woken])
        finally:
            self._loop.remove_reader(sock)

    async def _run_flow(self) -> None:
        started = time.monotonic()
        answers: list[str] = []
        with self._socket(socket.SOCK_DGRAM) as sock:
            sock.connect(self._target)
            # Late answers get as much time as a request has.
            for number in range(int(DATAGRAMS * (1 + REQUEST_TIMEOUT_S))):
                if len(answers) == DATAGRAMS:
                    break
                if number < DATAGRAMS:
                    with contextlib.suppress(OSError):
                        sock.send(b"?")
                await asyncio.sleep(1 / DATAGRAMS)
                with contextlib.suppress(OSError):
                    while True:
                        answers.append(sock.recv(256).decode().split()[0])
        self.record("flow", started, sorted(set(answers)), len(answers))

    async def _receive_block(self, sock: socket.socket) -> int:
        if data := await self._loop.sock_recv(sock, len(_BLOCK)):
            return len(data)
        raise ConnectionError

    async def _send_block(self, sock: socket.socket) -> int:
        await self._loop.sock_sendall(sock, _BLOCK)
        return len(_BLOCK)

    async def _transfer(self, step: Callable[[socket.socket], Coroutine[None, None, int]]) -> None:
        moved = 0
        longest = 0.0
        error = ""
        with self._socket() as sock:
            await self._loop.sock_connect(sock, self._target)
            self.record("ready", time.monotonic())
            # Only what passes after SIGTERM counts: by then the fault has happened.
            try:
                while moved < TRANSFER_BYTES:
                    began = time.monotonic()
                    async with asyncio.timeout(self._hang_s):
                        size = await step(sock)
                    longest = max(longest, time.monotonic() - began)
                    moved += size if self._stopped.is_set() else 0
                    await asyncio.sleep(0 if self._stopped.is_set() else _BLOCK_INTERVAL_S)
            except OSError as failure:
                error = _reason(failure)
        self.record("transfer", moved, longest, error)
        await self._stopped.wait()


class HttpClient(Client):
    """A client of a web server, some of whose Pods may be dead. It records `pod` and `peer` as empty."""

    _open_within_s = 0.25

    @override
    async def _exchange(self, sock: socket.socket) -> list[str]:
        await self._loop.sock_sendall(sock, b"HEAD / HTTP/1.1\r\nHost: service\r\n\r\n")
        answer = b""
        while not answer.endswith(b"\r\n\r\n"):
            if not (more := await self._loop.sock_recv(sock, 4096)):
                raise ConnectionError
            answer += more
        return ["", ""]

    @override
    async def _hold_connection(self, opened: asyncio.Event, *, busy: bool) -> None:
        # An attempt that meets a dead Pod is repeated from another port.
        while not opened.is_set():
            with contextlib.suppress(TimeoutError):
                await super()._hold_connection(opened, busy=busy)


class DownloadClient(Client):
    """An exchange reads one block of the server's endless stream."""

    # Even after Linux has doubled it, the buffer is smaller than a block. So every exchange needs the server.
    _receive_buffer = len(_BLOCK) // 4

    async def downloads(self) -> None:
        """Open connections on which only the server sends."""
        await self.connections(DOWNLOADS, all_busy=True)

    @override
    async def _exchange(self, sock: socket.socket) -> list[str]:
        block = b""
        while len(block) < len(_BLOCK):
            if not (more := await self._loop.sock_recv(sock, len(_BLOCK) - len(block))):
                raise ConnectionError
            block += more
        return block.partition(b"\0")[0].decode().split()


class ReconnectingClient(Client):
    """Each connection keeps its source port, and is opened again after a reset."""

    async def reconnections(self) -> None:
        """Busy connections that fail only by hanging."""
        await self.connections(RECONNECTIONS, all_busy=True)

    @override
    async def _hold_connection(self, opened: asyncio.Event, *, busy: bool) -> None:
        port = next(self._ports)
        resets = 0
        answered = time.monotonic()
        pod = ""
        peer = ""
        longest = 0.0
        error = ""
        while error != TIMEOUT and not self._stopped.is_set():
            with self._socket(port=port) as sock:
                # Conntrack ignores only numbers below an old entry's.
                # The kernel's own are higher for the first two minutes.
                _set_initial_sequence_number(sock, -(resets + 1) * 2**26)
                try:
                    async with asyncio.timeout(self._hang_s) as limit:
                        await self._loop.sock_connect(sock, self._target)
                        while not self._stopped.is_set():
                            pod, peer = await self._exchange(sock)
                            opened.set()
                            now = time.monotonic()
                            longest = max(longest, now - answered)
                            answered = now
                            error = ""
                            limit.reschedule(now + self._hang_s)
                            await asyncio.sleep(_BUSY_INTERVAL_S)
                except OSError as failure:
                    if not opened.is_set():
                        raise
                    resets += 1
                    error = _reason(failure)
            await asyncio.sleep(_BUSY_INTERVAL_S)
        if resets:
            self.record("connection", port, busy, pod, peer, longest, error, time.monotonic())


class SessionClient(Client):
    """UDP sessions, as of a game. The server knows a session by its source."""

    async def sessions(self) -> None:
        """Busy sessions that each keep their source port."""
        await self.connections(all_busy=True)

    @override
    async def _hold_connection(self, opened: asyncio.Event, *, busy: bool) -> None:
        longest = 0.0
        error = ""
        with self._socket(socket.SOCK_DGRAM) as sock:
            sock.connect(self._target)
            first = await self._ask_until_answered(sock)
            opened.set()
            try:
                while not error and not self._stopped.is_set():
                    await asyncio.sleep(_BUSY_INTERVAL_S)
                    asked = time.monotonic()
                    if await self._ask_until_answered(sock) != first:
                        error = MOVED
                    longest = max(longest, time.monotonic() - asked)
            except TimeoutError:
                error = TIMEOUT
            self.record("connection", sock.getsockname()[1], busy, *first, longest, error, time.monotonic())

    async def _ask_until_answered(self, sock: socket.socket) -> list[str]:
        async with asyncio.timeout(self._hang_s):
            while True:
                with contextlib.suppress(OSError):
                    async with asyncio.timeout(_BUSY_INTERVAL_S):
                        return await self._exchange(sock)
                await asyncio.sleep(_BUSY_INTERVAL_S)


async def _run(args: argparse.Namespace, out: TextIO) -> None:
    kinds: dict[str, type[Client]] = {
        "downloads": DownloadClient,
        "reconnections": ReconnectingClient,
        "sessions": SessionClient,
    }
    kind = HttpClient if args.http else kinds.get(args.mode, Client)
    client = kind((args.address, args.port), range(*args.ports), out, hang_s=args.hang_s)
    await getattr(client, args.mode)()
    client.record("end", time.monotonic())


def main() -> None:
    """Run one mode until SIGTERM."""
    parser = argparse.ArgumentParser(prog="traffic", description="Use a Service as its clients do.")
    parser.add_argument(
        "mode",
        choices=[
            "requests",
            "queries",
            "connections",
            "arrivals",
            "reconnections",
            "downloads",
            "sessions",
            "flows",
            "download",
            "upload",
        ],
    )
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("--ports", type=int, nargs=2, required=True, help="source ports: first, last + 1")
    parser.add_argument("--http", action="store_true", help="the server is a web server")
    parser.add_argument("--hang-s", type=float, default=HANG_S, help="how long an answer may take")
    parser.add_argument("--out", required=True, help="file for the record")
    args = parser.parse_args()
    with open(args.out, "w", encoding="utf-8") as out:
        asyncio.run(_run(args, out))


if __name__ == "__main__":
    main()
