"""The owner, or several nodes at once, lose power: no frame leaves them any more, their links stay up, nothing says goodbye."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import replace

import anyio

from chaos.instruments import recorder_figures, running
from chaos.run_figures import Evidence
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.model import ALWAYS, DETECTED_BY, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage, until

_REMOVED_WITHIN_S = 90.0
_BACK_S = 1.5
"""By then every address has to be answered for, however many died or had to move."""
_ASKED = 3
"""How often Linux asks before it gives up (arp(7), mcast_solicit): a stalled responder answers no request that was queued meanwhile."""
_PACE = 200


async def _asked_for_all(stage: Stage, node: str) -> float:
    """Once all addresses are promised to be back, ask for each of them: the observer asks for some only, and an announcement
    is no answer."""
    fault, scene = await power_off(stage, node), stage.scene
    await anyio.sleep(max(0.0, fault + _BACK_S - time.monotonic()))
    record, silent, several = stage.lab.run_dir / "all.jsonl", list(scene.owners), list[str]()
    for _ in range(_ASKED):
        if silent:
            found = await running.ask_once(stage.lab.observer_exec, record, silent)
            silent = [vip for vip, macs in found.items() if not macs]
            several += [vip for vip, macs in found.items() if len(macs) > 1]
    for wrong, what in ((silent, "answered for by nobody"), (several, "answered for by several nodes")):
        scene.require(
            not wrong, f"{len(wrong)} of {len(scene.owners)} addresses were {what}: {', '.join(wrong[:5])}"
        )
    return fault


async def _until_removed(stage: Stage, node: str) -> float:
    """The cluster notices a dead node by its Lease, which is 40 s old then, and takes its endpoints away."""
    fault = await power_off(stage, node)

    async def removed() -> bool:
        return not set(stage.scene.victims) & set(await stage.ready_nodes())

    await until(f"the endpoints on {node} are still there", removed, _REMOVED_WITHIN_S)
    return fault


def turns(evidence: Evidence) -> Mapping[str, float]:
    """Whether the heirs announced every address once before any of them twice, and how many frames one of them sent in a
    second at most, from the packet record. Each family has its own turns and its own pace."""
    if evidence.frames is None:
        return {}
    lost = [vip for vip, owner in evidence.owned.items() if owner in evidence.victims]
    families = [[vip for vip in lost if (":" in vip) is six] for six in (False, True)]
    since, until, frames = evidence.fault, evidence.end, evidence.frames
    return {
        "out_of_turn": sum(
            recorder_figures.out_of_turn(frames, vips, since=since, until=until) for vips in families
        ),
        "frames_in_a_second": max(
            recorder_figures.most_in_a_second(frames, vips, since=since) for vips in families
        ),
    }


def _half(nodes: int) -> int:
    return nodes // 2


def _two(_nodes: int) -> int:
    return 2


_SEVERAL = {**ALWAYS, "outage_s": _BACK_S, "back_s": _BACK_S, "silent_s": _BACK_S}

OFF = Scenario(
    name="",
    summary="",
    fault=power_off,
    after=power_on,
    detected_by=DETECTED_BY,
    down_after=True,
)
"""What all of them have in common."""

SCENARIOS = (
    replace(
        OFF,
        name="power-off",
        summary="the owner's data and management ports go dead in one step, carrier stays up, then all its processes die",
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.65},
        in_tests=True,
    ),
    replace(
        OFF,
        name="power-off-three",
        summary="the same with --fast-lane-misses=3 on all speakers",
        speaker_flags=("--fast-lane-misses=3",),
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.55},
    ),
    replace(
        OFF,
        name="power-off-200",
        summary="the owner of 200 addresses loses power",
        fault=_asked_for_all,
        services=200,
        one_owner=True,
        look=turns,
        promise={**_SEVERAL, "out_of_turn": 0},
    ),
    replace(
        OFF,
        name="power-off-200-paced",
        summary=f"the same with --gratuitous-rate={_PACE} on all speakers: each heir has more to say in a second than that",
        speaker_flags=(f"--gratuitous-rate={_PACE}",),
        fault=_asked_for_all,
        services=200,
        one_owner=True,
        look=turns,
        # A frame that the tap read late is a little nearer to the next ones.
        promise={**_SEVERAL, "frames_in_a_second": 1.05 * _PACE},
    ),
    replace(
        OFF,
        name="power-off-two",
        summary="two of five nodes lose power at once",
        victims=_two,
        nodes=5,
        services=8,
        promise=_SEVERAL,
    ),
    replace(
        OFF,
        name="power-off-half",
        summary="half of six nodes lose power at once",
        victims=_half,
        nodes=6,
        services=8,
        promise=_SEVERAL,
    ),
    replace(
        OFF,
        name="power-off-backend",
        summary="the owner loses power with a backend on it, whose endpoint is removed once its Lease is 40 s old",
        fault=_until_removed,
        keeps_backends=True,
        flows=50,
        # Kubernetes gives a node up when its Lease is 40 s old, and looks every few seconds.
        promise={**ALWAYS, "back_s": 1.0, "silent_s": 1.0, "whole_s": 45.0},
    ),
)
