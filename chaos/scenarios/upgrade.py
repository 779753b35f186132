"""The latest release is upgraded to the current version by a rolling update, and then rolled back."""

import time
from functools import partial
from typing import Final

import msgspec

from chaos import install, released
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage, until
from vipring import manifests

_EXCLUDE_LABEL: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
_MOVED_WITHIN_S: Final = 20.0


async def _use(stage: Stage, manifest: str) -> None:
    """Apply the manifest, and wait until all speakers are up to date and ready."""
    await stage.lab.apply(manifests.documents(manifest))
    await speakers_rolled(stage)


async def _use_release(stage: Stage, _node: str) -> None:
    await _use(stage, released.manifest(released.LATEST))


async def _use_today(stage: Stage, _node: str) -> None:
    await _use(stage, install.vipring())


async def _exclude(stage: Stage, node: str, value: str | None) -> None:
    labels = {"metadata": {"labels": {_EXCLUDE_LABEL: value}}}
    await stage.lab.api.patch(f"/api/v1/nodes/{node}", labels, msgspec.Raw)


async def _all_agree(stage: Stage, node: str, *, owns: bool) -> None:
    """Wait until every speaker says that the node owns addresses, or that it owns none."""

    async def agreed() -> bool:
        statuses = (await stage.statuses(stage.nodes)).values()
        return all(any(vip.owner == node for vip in status.vips) == owns for status in statuses)

    await until(f"the labelled {node} owns {'no' if owns else 'an'} address", agreed, _MOVED_WITHIN_S)


async def _prepare(stage: Stage, node: str) -> None:
    """Run the release, and give the owner the exclude label, which only the current manifest honours on a worker."""
    await _use_release(stage, node)
    await _exclude(stage, node, "")


async def _restore(stage: Stage, node: str) -> None:
    await _exclude(stage, node, None)
    await _use_today(stage, node)


async def _there_and_back(stage: Stage, node: str) -> float:
    started = time.monotonic()
    await _use_today(stage, node)
    stage.scene.facts["upgraded_s"] = time.monotonic() - started
    await _all_agree(stage, node, owns=False)
    await _use_release(stage, node)
    await _all_agree(stage, node, owns=True)
    stage.scene.facts["rolled_s"] = time.monotonic() - started
    return started


SCENARIO = Scenario(
    name="upgrade-latest",
    summary=(
        f"an upgrade from {released.VERSIONS[released.LATEST]}, "
        "and its rollback: speakers of both versions share the ring"
    ),
    before=_prepare,
    fault=_there_and_back,
    after=_restore,
    detected_by=frozenset({"memberLeft", "memberDead"}),
    images=partial(released.images, released.LATEST),
    rate=1000.0,
    promise={**ALWAYS, "lost": 0, "no_owner_s": 0.1},
    in_tests=True,
)
