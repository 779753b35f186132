"""Packets of the ring are lost at random, at every node; the data path loses none."""

import time

import anyio

from chaos.instruments import recorder_figures
from chaos.lab.network.awkward import dropped, run
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.acts.ringport import RING_PORT
from chaos.scenarios.model import ALWAYS, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage

LOSS_PERCENT = 5


async def lose(stage: Stage) -> None:
    """Make every node drop `LOSS_PERCENT` of the UDP and TCP packets that arrive at the ring's port."""
    rule = f"meta l4proto {{ tcp, udp }} th dport {RING_PORT} numgen random mod 100 < {LOSS_PERCENT} counter drop"
    table = f"table inet ringloss {{\nchain input {{\ntype filter hook input priority 0;\n{rule}\n}}\n}}"
    for node in stage.nodes:
        await run(stage.lab, node, ["nft", table])


async def lose_nothing(stage: Stage) -> None:
    """Undo `lose`. A node that is powered off has already lost the rule."""
    for node in stage.nodes:
        if node not in stage.scene.off:
            await run(stage.lab, node, ["nft", "delete table inet ringloss"])


async def _fault(stage: Stage, _node: str) -> float:
    began = time.monotonic()
    await lose(stage)
    await anyio.sleep(stage.scene.lasts_s)
    for node in stage.nodes:
        stage.scene.require(
            await dropped(stage.lab, node, "inet ringloss") > 0, f"{node} lost no packet of the ring"
        )
    await lose_nothing(stage)
    owners = {vip: stage.lab.node_mac(owner) for vip, owner in stage.scene.owners.items()}
    stage.scene.facts["moved"] = len(
        recorder_figures.moved(stage.scene.recorder.record(), owners, since=began)
    )
    return began


async def _before(stage: Stage, _node: str) -> None:
    await lose(stage)


async def _after(stage: Stage, node: str) -> None:
    await lose_nothing(stage)
    await power_on(stage, node)
    await stage.ring_is(stage.nodes, 60)
    await renew_speakers(stage, node)


SCENARIOS = (
    Scenario(
        name="ring-loss",
        summary=f"{LOSS_PERCENT} % of the ring's packets are lost at every node for some time: no address may move",
        fault=_fault,
        detected_by=frozenset({"memberDead"}),
        lasts_s=60.0,
        promise={
            **ALWAYS,
            "two_owners_s": 0.0,
            "moved": 0,
            "lost": 0,
            "no_owner_s": 0.1,
            "outage_s": 0.2,
            "writes": 0,
        },
    ),
    Scenario(
        name="ring-loss-power-off",
        summary=f"the owner loses power while {LOSS_PERCENT} % of the ring's packets are lost at every node",
        before=_before,
        fault=power_off,
        after=_after,
        detected_by=frozenset({"memberDead", "memberLeft"}),
        down_after=True,
        promise=WITHIN_A_SECOND,
        typical={"outage_s": 0.65},
    ),
)
