"""The soak's client. `python -m chaos.soak.client` runs in one of the lab's namespaces.

It reads one request a line from standard input, and answers each with one line of JSON.
"""

import asyncio
import contextlib
import socket
import sys
from ipaddress import ip_address
from typing import Final

import msgspec

from chaos import wires
from chaos.lab.plan import OBSERVER

_ANSWER_WITHIN_S: Final = 2.5
_LISTEN_S: Final = 0.3
_PAUSE_S: Final = 0.25
_AT_ONCE: Final = 32


class Target(msgspec.Struct, frozen=True):
    """A port of a Service. An empty `source` leaves the client's address to the kernel."""

    address: str
    port: int
    protocol: str
    source: str = ""


class Connection(msgspec.Struct):
    """An open TCP connection: how many answers it got, from which Pod, and the error that ended it."""

    target: Target
    answers: int = 0
    pod: str = ""
    error: str = ""


class Resolve(msgspec.Struct, tag=True):
    """In the observer's namespace: ask by ARP or NDP. The answer has the MAC addresses that reply for each address."""

    addresses: list[str]


class Connect(msgspec.Struct, tag=True):
    """Use each target once. The answer has the Pod that replied, or the error."""

    targets: list[Target]


class Hold(msgspec.Struct, tag=True):
    """Open a connection to each target, and keep it busy. The answer lists all connections, the oldest first."""

    targets: list[Target]


class Close(msgspec.Struct, tag=True):
    """Close all connections."""


Request = Resolve | Connect | Hold | Close


async def _resolve(addresses: list[str]) -> dict[str, list[str]]:
    found: dict[bytes, set[str]] = {ip_address(each).packed: set() for each in addresses}
    mac = bytes.fromhex(OBSERVER.mac.replace(":", ""))

    async def listen(sock: socket.socket) -> None:
        while True:
            said = wires.read(await asyncio.get_running_loop().sock_recv(sock, 2048))
            if said is not None and not said.asks and said.to == mac and said.sender in found:
                found[said.sender].add(said.mac.hex(":"))

    with wires.packet_socket("eth0", wires.ARP) as arp, wires.packet_socket("eth0", wires.NDP) as ndp:
        listeners = [asyncio.create_task(listen(sock)) for sock in (arp, ndp)]
        for _ in range(2):
            for address in found:
                sock, own = (arp, OBSERVER.address) if len(address) == 4 else (ndp, OBSERVER.address6)
                sock.send(wires.wire_of(address).question(mac, own.packed, address))
                await asyncio.sleep(0.001)
            await asyncio.sleep(_LISTEN_S)
        await _cancel(listeners)
    return {wires.text_of(address): sorted(macs) for address, macs in found.items()}


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


def _socket(target: Target) -> socket.socket:
    family = socket.AF_INET6 if ":" in target.address else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM if target.protocol == "TCP" else socket.SOCK_DGRAM)
    sock.setblocking(False)
    if target.source:
        sock.bind((target.source, 0))
    return sock


async def _ask(sock: socket.socket) -> str:
    """The name of the Pod that answers."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(sock, b"?\n")
    if not (answer := await loop.sock_recv(sock, 4096)):
        raise ConnectionResetError
    return answer.decode().split()[0]


async def _connect(target: Target, room: asyncio.Semaphore) -> str:
    try:
        async with room, asyncio.timeout(_ANSWER_WITHIN_S):
            with _socket(target) as sock:
                await asyncio.get_running_loop().sock_connect(sock, (target.address, target.port))
                return await _ask(sock)
    except OSError as error:
        return type(error).__name__


async def _hold(connection: Connection) -> None:
    target = connection.target
    try:
        with _socket(target) as sock:
            async with asyncio.timeout(_ANSWER_WITHIN_S):
                await asyncio.get_running_loop().sock_connect(sock, (target.address, target.port))
            while True:
                connection.pod = await _ask(sock)
                connection.answers += 1
                await asyncio.sleep(_PAUSE_S)
    except OSError as error:
        connection.error = type(error).__name__


async def _serve() -> None:
    requests = asyncio.StreamReader(limit=1 << 22)
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(requests), sys.stdin
    )
    connections: list[Connection] = []
    holders: list[asyncio.Task[None]] = []
    room = asyncio.Semaphore(_AT_ONCE)
    while line := await requests.readline():
        answer: object = None
        request: Request = msgspec.json.decode(line, type=Request)
        match request:
            case Resolve(addresses):
                answer = await _resolve(addresses)
            case Connect(targets):
                answer = await asyncio.gather(*(_connect(target, room) for target in targets))
            case Hold(targets):
                for target in targets:
                    connections.append(Connection(target))
                    holders.append(asyncio.create_task(_hold(connections[-1])))
                answer = connections
            case Close():
                await _cancel(holders)
                connections = []
                holders = []
        print(msgspec.json.encode(answer).decode(), flush=True)


if __name__ == "__main__":
    asyncio.run(_serve())
