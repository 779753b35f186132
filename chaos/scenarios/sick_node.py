"""The owner is neither healthy nor dead.

Its cable loses many frames, or its processes freeze while its kernel answers.
"""

import time
from typing import Final

import anyio

from chaos.instruments import recorder_figures
from chaos.lab.network import awkward
from chaos.lab.settings import LabSettings
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.model import ALWAYS, DETECTED_BY, Scenario
from chaos.stage import Stage, until

LOSS_PERCENT: Final = 30
_MOVE_WITHIN_S: Final = 30.0
_RETURN_WITHIN_S: Final = 420.0


async def _heavy_loss(stage: Stage, node: str) -> float:
    scene = stage.scene
    mac = stage.lab.node_mac(node)
    others = [each for each in stage.nodes if each != node]

    async def moved() -> bool:
        views = (await stage.statuses(others)).values()
        return any(vip.announcing and vip.address == scene.vip for view in views for vip in view.vips)

    async def returned() -> bool:
        return not await moved()

    began = await awkward.lose(stage.lab, [node], LOSS_PERCENT)
    try:
        await until(f"{scene.vip} stays on {node}", moved, _MOVE_WITHIN_S)
        scene.facts["cleared_s"] = time.monotonic() - began
        await anyio.sleep(scene.lasts_s)
        frames = scene.recorder.record()
        announcers = recorder_figures.announcers(frames, scene.vip, since=began + scene.facts["cleared_s"])
        scene.require(mac not in announcers, f"{node} took {scene.vip} back during the loss")
    finally:
        with anyio.CancelScope(shield=True):
            await awkward.lose_nothing(stage.lab)
    await until(f"{scene.vip} does not return to {node}", returned, _RETURN_WITHIN_S)
    return began


async def _freeze(stage: Stage, node: str) -> float:
    began = await stage.lab.freeze(node)
    stage.scene.stalls.append(began)
    await anyio.sleep(stage.scene.lasts_s)
    await stage.lab.thaw(node)
    return began


SCENARIOS: Final = (
    Scenario(
        name="heavy-loss",
        summary=(
            f"the owner's cable loses {LOSS_PERCENT} % of the frames each way; "
            "its addresses leave, and return some minutes after the repair"
        ),
        fault=_heavy_loss,
        after=renew_speakers,
        detected_by=frozenset({"ownerChanged"}),
        settings=LabSettings(relay=True),
        lasts_s=30.0,
        promise={**ALWAYS, "cleared_s": 10.0},
    ),
    Scenario(
        name="frozen-node",
        summary="all processes of the owner's node stop for some time, while its kernel answers",
        fault=_freeze,
        after=renew_speakers,
        detected_by=DETECTED_BY,
        lasts_s=20.0,
        promise={**ALWAYS, "silent_s": 2.5, "strays": 0},
    ),
)
