"""Cut the power of nodes, and give it back."""

import anyio

from chaos.stage import Stage


async def power_off(stage: Stage, _node: str) -> float:
    """Cut the power of all victims at once, and return when the first one lost it."""
    began: list[float] = []

    async def one(node: str) -> None:
        began.append(await stage.lab.power_off(node))

    async with anyio.create_task_group() as tasks:
        for node in stage.scene.victims:
            tasks.start_soon(one, node)
    return min(began)


async def power_on(stage: Stage, _node: str) -> None:
    """Power on all nodes that are off."""
    for node in sorted(stage.scene.off):
        await stage.lab.power_on(node)
