"""Steps that replace Pods, and wait for their successors."""

import time
from collections.abc import Iterable
from typing import Final

import msgspec

from chaos.install import NAMESPACE
from chaos.stage import DAEMON_SET, Stage, until

SPEAKERS: Final = DAEMON_SET
"""The speakers' DaemonSet."""
_ROLLED_WITHIN_S: Final = 240.0
_EACH_POD_S: Final = 20.0


class _Metadata(msgspec.Struct, frozen=True):
    generation: int


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    observed_generation: int = 0
    updated_number_scheduled: int = 0
    number_ready: int = 0


class _Rolling(msgspec.Struct, frozen=True):
    metadata: _Metadata
    status: _Status = _Status()


async def speakers_rolled(stage: Stage) -> None:
    """Wait until every speaker Pod is up to date and ready."""
    await rolled(stage, stage.daemon_set)


async def roll(stage: Stage, daemon_set: str) -> None:
    """Restart the DaemonSet with this API path, and wait until every node has a new, ready Pod."""
    restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": str(time.monotonic())}}}}}
    await stage.lab.api.patch(daemon_set, restart, msgspec.Raw)
    await rolled(stage, daemon_set)


async def rolled(stage: Stage, daemon_set: str) -> None:
    """Wait until every Pod of a DaemonSet is up to date and ready."""
    generation = (await stage.lab.api.get(daemon_set, _Rolling)).metadata.generation

    async def everywhere_new() -> bool:
        status = (await stage.lab.api.get(daemon_set, _Rolling)).status
        everywhere = status.updated_number_scheduled == status.number_ready == len(stage.nodes)
        return everywhere and status.observed_generation >= generation

    within_s = max(_ROLLED_WITHIN_S, _EACH_POD_S * len(stage.nodes))
    await until(f"the Pods of {daemon_set.rpartition('/')[2]} are not renewed", everywhere_new, within_s)


async def renew_speaker(stage: Stage, node: str) -> None:
    """Delete the speaker Pod of a node and wait for its successor."""
    await _renew(stage, [node])


async def renew_speakers(stage: Stage, _node: str) -> None:
    """Replace all speaker Pods at once, and wait until the ring is complete.

    A member that has recovered from a silence gets a longer timeout for ten minutes. The next run must not
    inherit that.
    """
    await _renew(stage, stage.nodes)
    await stage.ring_is(stage.nodes, 60)


async def _renew(stage: Stage, nodes: Iterable[str]) -> None:
    before = {node: pod for node, pod in (await stage.speaker_pods()).items() if node in set(nodes)}

    async def renewed() -> bool:
        found = await stage.speaker_pods()
        return all(
            node in found and found[node].metadata.uid != pod.metadata.uid for node, pod in before.items()
        )

    for pod in before.values():
        await stage.lab.api.delete(f"/api/v1/namespaces/{NAMESPACE}/pods/{pod.metadata.name}")
    await until(f"no new speaker on {', '.join(before)}", renewed, 30)
