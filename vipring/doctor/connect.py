"""Opens the TCP connections of `doctor --connect`, and closes each without sending anything. A shell."""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import Callable, Sequence
from typing import Final

import anyio
from msgspec.structs import replace

from vipring.health.inspection import Connection, NodeTrial, Outcome

WAIT_S: Final = 3.5
"""Long enough for a lost SYN to be sent again twice, and for ARP to give up."""
AT_ONCE: Final = 100
"""Well below the 256 files that a process may open on macOS."""
_OUTCOMES: Final[dict[int | None, Outcome]] = {
    errno.ECONNREFUSED: "refused",
    errno.ECONNRESET: "refused",
    errno.ETIMEDOUT: "timeout",
    errno.ENETUNREACH: "noRoute",
    errno.EADDRNOTAVAIL: "noRoute",
    errno.EAFNOSUPPORT: "noRoute",
}


async def connect_all(
    wanted: Sequence[Connection], progress: Callable[[str], None]
) -> tuple[Connection, ...]:
    """The same connections with their outcomes. The owner's NodePort is tried only where the address fails."""
    done = list(wanted)
    waiting = iter(enumerate(wanted))
    sockets = asyncio.Semaphore(AT_ONCE)

    async def limited(address: str, port: int) -> Outcome:
        async with sockets:
            return await attempt(address, port)

    async def failures(address: str, port: int, tries: int) -> list[Outcome]:
        outcomes = await asyncio.gather(*(limited(address, port) for _ in range(tries)))
        return [each for each in outcomes if each != "connected"]

    async def tried(share: NodeTrial, port: int) -> NodeTrial:
        return replace(share, failures=len(await failures(share.address, port, share.tries)))

    async def work() -> None:
        for place, each in waiting:
            progress(f"connecting to address {place + 1} of {len(wanted)}")
            failed, shares = await asyncio.gather(
                failures(each.address, each.port, 1 + each.repeats),
                asyncio.gather(*(tried(share, each.node_port) for share in each.shares)),
            )
            outcome = failed[0] if failed else "connected"
            needed = each.node_port and outcome not in {"connected", "noRoute"}
            beside = await limited(each.node_address, each.node_port) if needed else None
            done[place] = replace(
                each, outcome=outcome, node_outcome=beside, shares=tuple(shares), failures=len(failed)
            )

    async with anyio.create_task_group() as tasks:
        for _ in range(min(AT_ONCE, len(wanted))):
            tasks.start_soon(work)
    return tuple(done)


async def attempt(address: str, port: int) -> Outcome:
    """How a connection to an IP address ends. anyio's connect_tcp would hide the error's number."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as opened:
            opened.setblocking(False)
            with anyio.move_on_after(WAIT_S):
                await asyncio.get_running_loop().sock_connect(opened, (address, port))
                return "connected"
    except OSError as error:
        return _OUTCOMES.get(error.errno, "unreachable")
    return "timeout"
