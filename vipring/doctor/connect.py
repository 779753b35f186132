"""Opens the TCP connections of `doctor --connect`, and closes each without sending data."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

import anyio
from msgspec.structs import replace

from vipring.doctor.attempt import Ending, attempt, source_towards
from vipring.health.inspection import Connection, NodeTrial

AT_ONCE: Final = 100
"""The maximum of concurrent connections, well below macOS's limit of 256 open files."""


async def connect_all(
    wanted: Sequence[Connection], progress: Callable[[str], None]
) -> tuple[Connection, ...]:
    """Try all `wanted` connections, and return copies with the outcomes filled in.

    If a load balancer address fails, the NodePort is tried for comparison, on the announcing node and on the `others`.
    """
    done = list(wanted)
    waiting = iter(enumerate(wanted))
    sockets = asyncio.Semaphore(AT_ONCE)

    async def connect(address: str, port: int) -> Ending:
        async with sockets:
            return await attempt(address, port)

    async def try_repeatedly(address: str, port: int, tries: int) -> list[Ending]:
        endings = await asyncio.gather(*(connect(address, port) for _ in range(tries)))
        return [ending for ending in endings if ending.outcome != "connected"]

    async def try_node_port(share: NodeTrial, port: int) -> NodeTrial:
        failed = await try_repeatedly(share.address, port, share.tries)
        return replace(share, failures=len(failed))

    async def compare_node_ports(failed: Connection) -> Connection:
        beside, others = await asyncio.gather(
            connect(failed.node_address, failed.node_port),
            asyncio.gather(*(try_node_port(other, failed.node_port) for other in failed.others)),
        )
        return replace(failed, node_outcome=beside.outcome, others=tuple(others))

    async def work() -> None:
        for place, connection in waiting:
            progress(f"connecting to address {place + 1} of {len(wanted)}")
            failed, shares = await asyncio.gather(
                try_repeatedly(connection.address, connection.port, 1 + connection.repeats),
                asyncio.gather(*(try_node_port(share, connection.node_port) for share in connection.shares)),
            )
            outcome, reason, reported_by = failed[0] if failed else Ending("connected")
            if connection.node_port and outcome not in {"connected", "noRoute"}:
                compared = await compare_node_ports(connection)
            else:
                compared = replace(connection, others=())
            done[place] = replace(
                compared,
                outcome=outcome,
                reason=reason,
                reported_by=reported_by,
                shares=tuple(shares),
                failures=len(failed),
                source=source_towards(connection.address) if failed else "",
            )

    async with anyio.create_task_group() as tasks:
        for _ in range(min(AT_ONCE, len(wanted))):
            tasks.start_soon(work)
    return tuple(done)
