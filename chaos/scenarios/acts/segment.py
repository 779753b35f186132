"""Steps that make a switch or a foreign host answer for the VIPs, and check that speakers report it."""

import contextlib
import time
from collections.abc import Collection, Iterable
from typing import Final

from chaos.errors import ChaosError
from chaos.instruments import log_figures
from chaos.lab.network import awkward
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.acts.power import power_off, power_on
from chaos.stage import Stage, until

ALARM_WITHIN_S: Final = 3.0
"""The longest wait for the log event `foreignAnswer`, including the time to read logs through the API."""

_SUPPRESSION: Final = "suppression"
_STRANGER: Final = "stranger"


async def suppress(stage: Stage) -> None:
    """Turn on ARP and NDP suppression, so that the switch answers requests from its cache where it can."""
    stage.scene.programs[_SUPPRESSION] = await awkward.suppress(stage.lab)


async def flood(stage: Stage) -> None:
    """Undo `suppress`."""
    await awkward.flood(stage.lab, stage.scene.programs.pop(_SUPPRESSION))


async def meddle(stage: Stage) -> None:
    """Make a foreign host answer every broadcast ARP request and multicast neighbour solicitation."""
    stage.scene.programs[_STRANGER] = await awkward.meddle(stage.lab)


async def be_silent(stage: Stage) -> None:
    """Undo `meddle`."""
    await awkward.end(stage.scene.programs.pop(_STRANGER))


async def power_off_and_alarm(stage: Stage, node: str, macs: Collection[str]) -> float:
    """Cut the victim's power, and wait for the survivors to report answers from `macs`.

    `without_alarm` counts the victim's addresses for which no speaker has logged such an answer in time.
    """
    fault = await power_off(stage, node)
    since = time.time() - (time.monotonic() - fault)
    lost = {vip for vip, owner in stage.scene.owners.items() if owner == node}
    up = [name for name in stage.nodes if name != node]
    without = lost

    async def told() -> bool:
        nonlocal without
        without = lost - alarmed(await stage.logs(up), macs, since=since)
        return not without

    with contextlib.suppress(ChaosError):
        await until("no alarm", told, ALARM_WITHIN_S)
    stage.scene.facts["without_alarm"] = len(without)
    return fault


def alarmed(log: Iterable[log_figures.Entry], macs: Collection[str], *, since: float) -> set[str]:
    """Return the addresses for which a speaker has logged one of `macs` since `since` (wall clock)."""
    return {
        entry.line.ip
        for entry in log
        if entry.at >= since and entry.line.event == "foreignAnswer" and entry.line.mac in macs
    }


async def power_on_and_renew(stage: Stage, node: str) -> None:
    """Clean up after `power_off_and_alarm`.

    All speakers are replaced, because they would not report the same conflict again within a minute.
    """
    await power_on(stage, node)
    await stage.ring_is(stage.nodes, 60)
    await renew_speakers(stage, node)
