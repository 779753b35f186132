"""The server in the Pods that traffic.py talks to. It uses the standard library only.

Port 7: each line by TCP and each datagram is answered with `POD PEER`, the Pod's name and the source address that it
sees. The answer is padded to the size of the request.

Port 9, TCP: sends that line and then zeros without end, and discards what it receives.

It has no handler for SIGTERM. As PID 1 of a container it therefore serves until its grace period ends.
"""

import asyncio
import contextlib
import os
import socket
from typing import Final

LINE_PORT: Final = 7
BULK_PORT: Final = 9
_POD: Final = os.environ.get("POD_NAME", "")
_BLOCK: Final = bytes(1 << 18)


def _answer(question: bytes, peer: str) -> bytes:
    return f"{_POD} {peer.removeprefix('::ffff:')}".ljust(len(question) - 1).encode() + b"\n"


def _peer(writer: asyncio.StreamWriter) -> str:
    return str((writer.get_extra_info("peername") or [""])[0])


async def _answer_lines(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    peer = _peer(writer)
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while line := await reader.readline():
            writer.write(_answer(line, peer))


async def _discard(reader: asyncio.StreamReader) -> None:
    with contextlib.suppress(OSError):
        while await reader.read(len(_BLOCK)):
            pass


async def _stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(_discard(reader))
        with contextlib.closing(writer), contextlib.suppress(OSError):
            writer.write(_answer(b"", _peer(writer)))
            while True:
                writer.write(_BLOCK)
                await writer.drain()
                await asyncio.sleep(0)


def _answer_datagrams(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while True:
            question, peer = sock.recvfrom(1 << 16)
            sock.sendto(_answer(question, peer[0]), peer)


def _bound(kind: socket.SocketKind, port: int) -> socket.socket:
    both = socket.has_dualstack_ipv6()
    sock = socket.socket(socket.AF_INET6 if both else socket.AF_INET, kind)
    if both:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.setblocking(False)
    sock.bind(("", port))
    return sock


async def _serve() -> None:
    datagrams = _bound(socket.SOCK_DGRAM, LINE_PORT)
    asyncio.get_running_loop().add_reader(datagrams, _answer_datagrams, datagrams)
    async with await asyncio.start_server(_stream, sock=_bound(socket.SOCK_STREAM, BULK_PORT)):
        lines = await asyncio.start_server(
            _answer_lines, sock=_bound(socket.SOCK_STREAM, LINE_PORT), backlog=512
        )
        await lines.serve_forever()


if __name__ == "__main__":
    asyncio.run(_serve())
