"""A release is upgraded to the current version by a rolling update, and then rolled back."""

from __future__ import annotations

import time
from functools import partial

from chaos import install, released
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage
from vipring import manifests


async def _use(stage: Stage, manifest: str) -> None:
    """Apply the manifest, and wait until all speakers are up to date and ready."""
    await stage.lab.apply(manifests.documents(manifest))
    await speakers_rolled(stage)


async def _use_release(commit: str, stage: Stage, _node: str) -> None:
    await _use(stage, released.manifest(commit))


async def _use_today(stage: Stage, _node: str) -> None:
    await _use(stage, install.vipring())


async def _there_and_back(commit: str, stage: Stage, node: str) -> float:
    started = time.monotonic()
    await _use_today(stage, node)
    stage.scene.facts["upgraded_s"] = time.monotonic() - started
    await _use_release(commit, stage, node)
    stage.scene.facts["rolled_s"] = time.monotonic() - started
    return started


def _from(commit: str, name: str, *, only_ipv4: str = "") -> Scenario:
    return Scenario(
        name=name,
        summary=(
            f"an upgrade from {released.VERSIONS[commit]}, "
            "and its rollback: speakers of both versions share the ring"
        ),
        before=partial(_use_release, commit),
        fault=partial(_there_and_back, commit),
        after=_use_today,
        detected_by=frozenset({"memberLeft", "memberDead"}),
        images=partial(released.images, commit),
        only_ipv4=only_ipv4,
        rate=1000.0,
        promise={**ALWAYS, "lost": 0, "no_owner_s": 0.1},
        in_tests=True,
    )


FROM_LATEST = _from(released.LATEST, "upgrade-latest")
FROM_NINTH = _from(released.V0_8_0, "upgrade-ninth")
FROM_EIGHTH = _from(released.V0_7_0, "upgrade-eighth")
FROM_SEVENTH = _from(released.V0_6_0, "upgrade-seventh")
FROM_SIXTH = _from(released.V0_5_0, "upgrade-sixth")
FROM_FIFTH = _from(released.V0_4_0, "upgrade-fifth")
FROM_FOURTH = _from(released.V0_3_0, "upgrade-fourth")
FROM_THIRD = _from(released.V0_2_0, "upgrade-third")
SCENARIO = _from(released.V0_1_0, "upgrade")
FROM_FIRST = _from(
    released.V0_1_0_FIRST_BUILD,
    "upgrade-first",
    only_ipv4=f"speakers of {released.V0_1_0_FIRST_BUILD} announce no IPv6 address",
)
