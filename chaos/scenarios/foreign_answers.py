"""The owner loses power while a switch, other nodes' kernels or a foreign host answer for its addresses."""

from chaos.lab.network.awkward import run
from chaos.lab.plan import ROUTER, ROUTER6, STRANGER
from chaos.scenarios.acts.segment import (
    be_silent,
    flood,
    meddle,
    power_off_and_alarm,
    power_on_and_renew,
    suppress,
)
from chaos.scenarios.model import DETECTED_BY, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage


async def _suppress(stage: Stage, _node: str) -> None:
    await suppress(stage)


async def _behind_a_cache(stage: Stage, node: str) -> float:
    """Cut the owner's power. The switch keeps answering from its cache with the dead owner's MAC."""
    return await power_off_and_alarm(stage, node, {stage.lab.node_mac(node)})


async def _flood(stage: Stage, node: str) -> None:
    await flood(stage)
    await power_on_and_renew(stage, node)


def _others(stage: Stage, node: str) -> list[str]:
    return [name for name in stage.nodes if name != node]


async def _change_addresses(stage: Stage, node: str, action: str) -> None:
    """Add or delete every VIP on the other nodes' loopback. With arp_ignore=0, their kernels answer ARP."""
    for name in _others(stage, node):
        await run(stage.lab, name, ["sysctl", "-qw", "net.ipv4.conf.all.arp_ignore=0"])
        for vip in stage.scene.owners:
            await run(stage.lab, name, ["ip", "addr", action, f"{vip}/32", "dev", "lo"])


async def _beside_kernels(stage: Stage, node: str) -> float:
    """Make the other nodes' kernels answer for the VIPs, and cut the owner's power.

    This is not done in `before`, because the client must first learn the owner's MAC.
    """
    await _change_addresses(stage, node, "add")
    return await power_off_and_alarm(stage, node, {stage.lab.node_mac(name) for name in _others(stage, node)})


async def _clear_loopback(stage: Stage, node: str) -> None:
    await _change_addresses(stage, node, "del")
    await power_on_and_renew(stage, node)


async def _beside_a_stranger(stage: Stage, node: str) -> float:
    """Make a foreign host answer every request, and cut the owner's power.

    This is not done in `before`, because the client could then learn that host's MAC instead of the owner's.
    `nodes_diverted` counts the survivors whose entry for the gateway has the foreign MAC.
    """
    await meddle(stage)
    fault = await power_off_and_alarm(stage, node, {STRANGER.mac})
    diverted = [name for name in _others(stage, node) if STRANGER.mac in await _gateway(stage, name)]
    stage.scene.facts["nodes_diverted"] = len(diverted)
    return fault


async def _gateway(stage: Stage, node: str) -> str:
    """Return the node's neighbour entries for its gateway. Replies to a speaker's probes can change them."""
    known = [
        await stage.lab.run(node, ["ip", "neigh", "show", str(router), "dev", "eth0"])
        for router in (ROUTER, ROUTER6)
    ]
    return "".join(output for _, output in known)


async def _be_silent(stage: Stage, node: str) -> None:
    await be_silent(stage)
    await power_on_and_renew(stage, node)


_PROMISE = {**WITHIN_A_SECOND, "without_alarm": 0}
_TYPICAL = {"outage_s": 0.65}

SCENARIOS = (
    Scenario(
        name="suppressing-switch",
        summary=(
            "power-off where the switch suppresses ARP requests and answers them from its cache, "
            "with the dead owner's MAC"
        ),
        before=_suppress,
        fault=_behind_a_cache,
        after=_flood,
        detected_by=DETECTED_BY,
        down_after=True,
        promise=_PROMISE,
        typical=_TYPICAL,
    ),
    Scenario(
        name="vip-on-lo",
        summary=(
            "power-off where the kernels of the other nodes have the addresses on lo "
            "and answer ARP (IPVS without strictARP)"
        ),
        fault=_beside_kernels,
        after=_clear_loopback,
        detected_by=DETECTED_BY,
        down_after=True,
        impostors=True,
        only_ipv4="kernels answer NDP only for addresses of the interface that is asked, and never for those on lo",
        promise=_PROMISE,
        typical=_TYPICAL,
    ),
    Scenario(
        name="answers-everything",
        summary="power-off where a host that is no node answers every ARP request with its own MAC",
        fault=_beside_a_stranger,
        after=_be_silent,
        detected_by=DETECTED_BY,
        down_after=True,
        impostors=True,
        promise={**_PROMISE, "nodes_diverted": 0},
        typical=_TYPICAL,
    ),
)
