"""The owner, or several nodes at once, lose power. They stop sending without notice, and their links stay up."""

import time
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

import anyio

from chaos.instruments import recorder_figures, running
from chaos.run_figures import Evidence
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.model import ALWAYS, DETECTED_BY, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage, until

_REMOVED_WITHIN_S = 90.0
_BACK_S = 1.5
"""Every address must be answered within this time, even if several nodes die or many addresses move."""
_ASKED = 3
"""The number of requests for an address, as in Linux (arp(7), mcast_solicit).

One is not enough, because a responder discards the requests that were queued during a stall.
"""
_PACE = 200
_BATCH = 64
"""The most announcements that a speaker may send without looking for more urgent ones."""
_PACED_BATCH = 2
"""The same at `_PACE`. With so few, and with announcements that have to wait, a wrong order cannot go unnoticed."""


async def _cut_and_ask_for_all(stage: Stage, node: str) -> float:
    """Cut the power, and check after `_BACK_S` that exactly one node answers for each address.

    The observer watches only a few addresses, and an announcement does not prove that its sender answers.
    """
    fault = await power_off(stage, node)
    scene = stage.scene
    await anyio.sleep(max(0.0, fault + _BACK_S - time.monotonic()))
    record = stage.lab.run_dir / "all.jsonl"
    silent = list(scene.owners)
    several = list[str]()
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


async def _cut_and_await_removal(stage: Stage, node: str) -> float:
    """Cut the power, and wait until the cluster removes the node's endpoints. Its Lease is then 40 s old."""
    fault = await power_off(stage, node)

    async def removed() -> bool:
        return not set(stage.scene.victims) & set(await stage.ready_nodes())

    await until(f"the endpoints on {node} are still there", removed, _REMOVED_WITHIN_S)
    return fault


def turns(evidence: Evidence, batch: int = 0) -> Mapping[str, float]:
    """Compute the order and rate of the new owners' announcements, separately for each IP family.

    `out_of_turn` counts the repeats that were sent while another address awaited its first announcement,
    beyond one `batch` of frames.
    `frames_in_a_second` is the highest rate of any node.
    """
    if evidence.frames is None:
        return {}
    lost = [vip for vip, owner in evidence.owned.items() if owner in evidence.victims]
    families = [[vip for vip in lost if (":" in vip) is six] for six in (False, True)]
    since = evidence.fault
    until = evidence.end
    frames = evidence.frames
    return {
        "out_of_turn": sum(
            recorder_figures.out_of_turn(frames, vips, since=since, until=until, batch=batch)
            for vips in families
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
    action="powering off {nodes}",
    fault=power_off,
    after=power_on,
    detected_by=DETECTED_BY,
    down_after=True,
)
"""The template for all scenarios with a power cut."""

SCENARIOS = (
    replace(
        OFF,
        name="power-off",
        summary="the node that owns an address loses power, and comes back",
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.65},
        in_tests=True,
    ),
    replace(
        OFF,
        name="power-off-three",
        summary="power-off with --fast-lane-misses=3 on all speakers",
        speaker_flags=("--fast-lane-misses=3",),
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.55},
    ),
    replace(
        OFF,
        name="power-off-20ms",
        summary="power-off with --fast-lane-pace=20ms on all speakers",
        speaker_flags=("--fast-lane-pace=20ms",),
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.3},
    ),
    replace(
        OFF,
        name="power-off-quick",
        summary="power-off with --failure-detection=quick on all speakers",
        speaker_flags=("--failure-detection=quick",),
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.3},
    ),
    replace(
        OFF,
        name="power-off-200",
        summary="the owner of 200 addresses loses power",
        fault=_cut_and_ask_for_all,
        services=200,
        one_owner=True,
        look=partial(turns, batch=_BATCH),
        promise={**_SEVERAL, "out_of_turn": 0},
    ),
    replace(
        OFF,
        name="power-off-200-paced",
        summary=(
            f"the same with --gratuitous-rate={_PACE} on all speakers: "
            "each heir has more to say in a second than that"
        ),
        speaker_flags=(f"--gratuitous-rate={_PACE}",),
        fault=_cut_and_ask_for_all,
        services=200,
        one_owner=True,
        look=partial(turns, batch=_PACED_BATCH),
        # The 5 % allow for jitter, since a delayed frame is recorded closer to the following ones.
        promise={**_SEVERAL, "out_of_turn": 0, "frames_in_a_second": 1.05 * _PACE},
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
        fault=_cut_and_await_removal,
        keeps_backends=True,
        flows=50,
        # The cluster marks a node as not ready when its Lease is 40 s old, and checks every few seconds.
        promise={**ALWAYS, "back_s": 1.0, "silent_s": 1.0, "whole_s": 45.0},
    ),
)
