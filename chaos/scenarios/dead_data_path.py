"""The owner's data port drops every frame, but keeps its carrier.

The ring is not affected, because it runs on the management network.
"""

import signal
from dataclasses import replace
from typing import Final

import anyio

from chaos.lab.settings import LabSettings
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage

_LET_GO_S: Final = 5.0
"""Within this time, the owner has released its addresses and another node has taken them over."""
_STARTED_S: Final = 8.0
"""Within this time, a restarted speaker has checked its link and told the ring the result."""


async def _fault(stage: Stage, node: str) -> float:
    began = await stage.lab.disconnect(node)
    await anyio.sleep(stage.scene.lasts_s)
    await stage.lab.connect(node)
    return began


async def _restarts(stage: Stage, node: str) -> float:
    began = await stage.lab.disconnect(node)
    await anyio.sleep(_LET_GO_S)
    for one in (node, *(other for other in stage.nodes if other != node)):
        await stage.lab.kill(one, "speaker", signal.SIGTERM)
        await anyio.sleep(_STARTED_S)
    await stage.lab.connect(node)
    return began


_SCENARIO: Final = Scenario(
    name="dead-data-path",
    summary="the owner's data port loses every frame for some time, while the ring runs on the management network",
    fault=_fault,
    after=renew_speakers,
    detected_by=frozenset(),
    settings=LabSettings(internal_network="mgmt"),
    lasts_s=12.0,
    promise={**ALWAYS, "no_owner_s": 4.0, "outage_s": 4.0},
)

SCENARIOS: Final = (
    _SCENARIO,
    replace(
        _SCENARIO,
        name="dead-data-path-restart",
        summary="the same, while all speakers are restarted one after the other, the owner's first",
        fault=_restarts,
        lasts_s=0.0,
        in_tests=True,
    ),
)
