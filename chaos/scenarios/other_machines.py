"""A foreign host uses a VIP, or the switch clears the padding of ARP frames, which holds their signatures."""

import signal
import time
from itertools import pairwise
from typing import Final

import anyio

from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH
from chaos.lab.plan import STRANGER
from chaos.scenarios.acts.pods import renew_speaker, renew_speakers
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.acts.segment import alarmed
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage, until

DEFEND_S: Final = 10.0
"""RFC 5227, section 1.1: DEFEND_INTERVAL."""
TOGETHER_S: Final = 0.05
"""Frames that are at most this far apart count as one announcement."""
ROUNDS_APART_S: Final = 2.5
"""A new owner repeats its announcement. The repeats count as finished after a pause of this length."""
NOTICED_S: Final = 12.0
"""This holds only for a minute after the address was taken or contested. A settled one is probed far less often."""
_CLEAR: Final = """
table bridge padding {
  chain clear {
    type filter hook prerouting priority -310;
    ether type arp @nh,224,128 set 0x0 @nh,352,16 set 0x0
  }
}
"""
"""An nftables script that zeroes the 18 bytes of padding after the 28 bytes of an ARP packet."""


_NOT_CLEARED: Final = "signatures are in the packet itself by NDP, where no switch clears them"


async def _use_address(stage: Stage, node: str) -> float:
    """Give the client's VIP to a foreign host for `lasts_s`. That host does not announce it."""
    scene = stage.scene

    def announced(after: float) -> int:
        """Count the owner's announcements of the VIP since `after`. Each has one frame per signing key."""
        owner = stage.lab.node_mac(node)
        at = [
            frame.at
            for frame in scene.recorder.record().after(after).frames
            if frame.mac == owner and frame.sender == frame.target == scene.vip
        ]
        return sum(later - earlier > TOGETHER_S for earlier, later in pairwise([float("-inf"), *at]))

    async def calm() -> bool:
        return not announced(time.monotonic() - ROUNDS_APART_S)

    await until("the owner goes on announcing the address", calm, 30)
    began = time.monotonic()
    since = time.time()
    # Without `nodad`, duplicate address detection would keep the host from using an IPv6 address.
    used = (
        [f"{scene.vip}/128", "dev", "eth0", "nodad"]
        if ":" in scene.vip
        else [f"{scene.vip}/32", "dev", "eth0"]
    )
    await run(stage.lab, STRANGER.name, ["ip", "addr", "add", *used])

    async def noticed() -> bool:
        return scene.vip in alarmed(await stage.logs([node]), {STRANGER.mac}, since=since)

    try:
        await until("nobody notices the other machine", noticed, NOTICED_S * 2)
        scene.facts["noticed_s"] = time.monotonic() - began
        await anyio.sleep(max(0.0, began + scene.lasts_s - time.monotonic()))
    finally:
        await run(stage.lab, STRANGER.name, ["ip", "addr", "del", *used[:3]])
    lasted = time.monotonic() - began
    said = announced(began)
    scene.require(said > 0, "the owner announced the address against the other machine")
    scene.facts["defences_too_many"] = max(0, said - 1 - int(lasted / DEFEND_S))
    return began


async def _clear(stage: Stage, node: str) -> None:
    """Make the switch clear all signatures. Then replace the owner's speaker, so that it has seen none."""
    await run(stage.lab, SWITCH, ["nft", _CLEAR])
    await renew_speaker(stage, node)
    await stage.ring_is(stage.nodes, 60)


async def _clear_for_all(stage: Stage, node: str) -> None:
    """Make the switch clear all signatures, and replace all speakers, so that none has ever seen one."""
    await run(stage.lab, SWITCH, ["nft", _CLEAR])
    await renew_speakers(stage, node)


async def _restart(stage: Stage, node: str) -> float:
    return await stage.lab.kill(node, "speaker", signal.SIGTERM)


async def _leave_padding(stage: Stage, node: str) -> None:
    await run(stage.lab, SWITCH, ["nft", "delete table bridge padding"])
    await power_on(stage, node)
    await stage.ring_is(stage.nodes, 60)
    await renew_speakers(stage, node)


SCENARIOS = (
    Scenario(
        name="address-in-use",
        summary=(
            "another machine begins to use the client's address: "
            "it is noticed, named, and defended against once in 10 s"
        ),
        fault=_use_address,
        detected_by=frozenset({"foreignAnswer"}),
        impostors=True,
        lasts_s=25.0,
        promise={**ALWAYS, "noticed_s": NOTICED_S, "defences_too_many": 0, "moves": 0},
        in_tests=True,
    ),
    Scenario(
        name="cleared-padding",
        summary=(
            "SIGTERM to the owner's speaker where the switch clears the padding of ARP frames, "
            "and the signatures in it"
        ),
        before=_clear,
        only_ipv4=_NOT_CLEARED,
        fault=_restart,
        after=_leave_padding,
        detected_by=frozenset({"memberLeft", "memberDead"}),
        rate=1000.0,
        promise={**ALWAYS, "lost": 0, "no_owner_s": 0.1},
        in_tests=True,
    ),
    Scenario(
        name="cleared-padding-power-off",
        summary=(
            "power-off of the owner where the switch clears the padding of ARP frames: "
            "the ring needs ten misses, not four"
        ),
        before=_clear_for_all,
        only_ipv4=_NOT_CLEARED,
        fault=power_off,
        after=_leave_padding,
        detected_by=frozenset({"memberLeft", "memberDead"}),
        down_after=True,
        promise={**ALWAYS, "outage_s": 2.0, "back_s": 2.0, "silent_s": 2.0},
    ),
)
