"""The owner loses power, and the client ignores gratuitous ARP and unsolicited neighbour advertisements.

The client can learn the new owner only from a unicast request.
"""

import anyio

from chaos.lab.network.awkward import dropped, run
from chaos.lab.plan import CLIENT
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.model import DETECTED_BY, WITHIN_A_SECOND, Scenario
from chaos.stage import Stage

_HEARD_WITHIN_S = 2.0
_TO_EVERYBODY_FROM = {
    4: "ether type arp ether daddr ff:ff:ff:ff:ff:ff arp saddr ip",
    6: "ether type ip6 ether daddr 33:33:00:00:00:01 ip6 saddr",
}
"""For each IP version, the nftables match for announcements to all hosts. The pool's prefix is appended."""


async def _deafen(stage: Stage, _node: str) -> None:
    """Drop the announcements of VIPs at the client, and delete its neighbour entries.

    The client then resolves the address again. Speakers remember a host that has done so by broadcast.
    """
    for version, pool in zip(stage.family.versions, stage.family.pool, strict=True):
        frame = f"{_TO_EVERYBODY_FROM[version]} {pool} counter drop"
        chain = f"chain heard {{\ntype filter hook ingress device eth0 priority 0;\n{frame}\n}}"
        await run(stage.lab, CLIENT.name, ["nft", f"table netdev deaf{version} {{\n{chain}\n}}"])
    for vip in (stage.scene.vip, *stage.scene.twins):
        await stage.lab.run(CLIENT.name, ["ip", "neigh", "del", vip, "dev", "eth0"])


async def _power_off(stage: Stage, node: str) -> float:
    fault = await power_off(stage, node)
    await anyio.sleep(_HEARD_WITHIN_S)
    for version in stage.family.versions:
        kept = await dropped(stage.lab, CLIENT.name, f"netdev deaf{version}")
        stage.scene.require(kept > 0, f"no gratuitous frame of IPv{version} was kept from the client")
    return fault


async def _hear(stage: Stage, node: str) -> None:
    for version in stage.family.versions:
        await run(stage.lab, CLIENT.name, ["nft", f"delete table netdev deaf{version}"])
    await power_on(stage, node)


SCENARIO = Scenario(
    name="power-off-deaf-host",
    summary="the owner loses power, and no gratuitous frame reaches the client: a request sent to it alone tells it",
    before=_deafen,
    fault=_power_off,
    after=_hear,
    detected_by=DETECTED_BY,
    down_after=True,
    promise={**WITHIN_A_SECOND, "neighbour_s": 1.0},
    typical={"outage_s": 0.65},
)
