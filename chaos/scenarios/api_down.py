"""The API server is down. Addresses must stay announced, and no container may restart.

The ring must still detect a dead node.
"""

import time

import anyio
import msgspec

from chaos import install
from chaos.errors import ChaosError
from chaos.lab.apiserver.faults import Faults
from chaos.lab.objects.pods import Pod
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.model import ALWAYS, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage, until
from cluster.errors import UnreachableError

_BACK_OFF_S = 35.0
"""The wait for the speakers to reconnect. They retry an unreachable API server after at most 20 s."""
_REFUSES_AFTER_S = 1.0
_ADDED = "echo-after-the-outage"


async def _fault(stage: Stage, _node: str) -> float:
    before = await _restarts(stage)
    started = await take_away(stage)
    await _until_back(stage, started)
    await stage.ring_is(stage.nodes, 30)
    after = await _restarts(stage)
    stage.scene.require(
        after == before, f"containers restarted while the API server was away: {before} before, {after} after"
    )
    await stage.lab.apply([stage.echo_service(_ADDED)])
    # The controller waits at most 20 s between its attempts to list.
    await stage.external_ips([_ADDED], 40)
    await stage.lab.api.delete(f"/api/v1/namespaces/default/services/{_ADDED}")
    return started


async def _power_off_inside(stage: Stage, node: str) -> float:
    started = await take_away(stage)
    await anyio.sleep(stage.scene.lasts_s / 2)
    fault = await power_off(stage, node)
    await _until_back(stage, started)
    return fault


async def take_away(stage: Stage) -> float:
    """Make the API server refuse connections, check that it does, and return when the outage began."""
    started = time.monotonic()
    await stage.lab.api.replace("/lab/faults", Faults(down_s=stage.scene.lasts_s), msgspec.Raw)
    await anyio.sleep(_REFUSES_AFTER_S)
    try:
        await stage.lab.api.raw("GET", "/version")
    except UnreachableError:
        return started
    raise ChaosError("the API server answers while it has to be away")


async def _until_back(stage: Stage, started: float) -> None:
    lasts_s = stage.scene.lasts_s
    await anyio.sleep(max(0.0, started + lasts_s - time.monotonic()))

    async def back() -> bool:
        await stage.lab.api.raw("GET", "/lab/faults")
        return time.monotonic() > started + lasts_s

    await until("the API server is not back", back, 30)


async def _restarts(stage: Stage) -> dict[str, int]:
    """Return the number of container restarts for each of vipring's Pods."""
    pods, _ = await stage.lab.api.list(f"/api/v1/namespaces/{install.NAMESPACE}/pods", Pod)
    return {
        pod.metadata.name: sum(one.restart_count for one in pod.status.container_statuses) for pod in pods
    }


SCENARIOS = (
    Scenario(
        name="api-down",
        summary="the API server is away for some time; nothing moves, nothing restarts, a new Service works afterwards",
        fault=_fault,
        detected_by=frozenset({"memberDead"}),
        lasts_s=60.0,
        promise={**ALWAYS, "lost": 0, "moves": 0, "no_owner_s": 0.1},
        in_tests=True,
    ),
    Scenario(
        name="api-down-long",
        summary="the API server is away for 600 s, and in the middle of that the owner loses power",
        fault=_power_off_inside,
        after=power_on,
        detected_by=frozenset({"memberDead"}),
        down_after=True,
        lasts_s=600.0,
        back_off_s=_BACK_OFF_S,
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.65},
    ),
)
