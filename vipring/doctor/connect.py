"""Opens the TCP connections of `doctor --connect`, and closes each without sending data."""

from __future__ import annotations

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

    async def limited(address: str, port: int) -> Ending:
        async with sockets:
            return await attempt(address, port)

    async def failures(address: str, port: int, tries: int) -> list[Ending]:
        endings = await asyncio.gather(*(limited(address, port) for _ in range(tries)))
        return [each for each in endings if each.outcome != "connected"]

    async def tried(share: NodeTrial, port: int) -> NodeTrial:
        return replace(share, failures=len(await failures(share.address, port, share.tries)))

    async def compared(failed: Connection) -> Connection:
        beside, others = await asyncio.gather(
            limited(failed.node_address, failed.node_port),
            asyncio.gather(*(tried(other, failed.node_port) for other in failed.others)),
        )
        return replace(failed, node_outcome=beside.outcome, others=tuple(others))

    async def work() -> None:
        for place, each in waiting:
            progress(f"connecting to address {place + 1} of {len(wanted)}")
            failed, shares = await asyncio.gather(
                failures(each.address, each.port, 1 + each.repeats),
                asyncio.gather(*(tried(share, each.node_port) for share in each.shares)),
            )
            outcome, reason, reported_by = failed[0] if failed else Ending("connected")
            needed = each.node_port and outcome not in {"connected", "noRoute"}
            done[place] = replace(
                await compared(each) if needed else replace(each, others=()),
                outcome=outcome,
                reason=reason,
                reported_by=reported_by,
                shares=tuple(shares),
                failures=len(failed),
                source=source_towards(each.address) if failed else "",
            )

    async with anyio.create_task_group() as tasks:
        for _ in range(min(AT_ONCE, len(wanted))):
            tasks.start_soon(work)
    return tuple(done)
