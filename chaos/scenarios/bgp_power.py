"""A node behind a BGP router loses power.

Traffic fails over by a floating next hop, by BFD, or when one of the router's timers expires.
"""

import signal
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from chaos.instruments import probe_figures
from chaos.routed import Routing
from chaos.run_figures import Evidence
from chaos.scenarios.acts.power import power_off
from chaos.scenarios.kill_speaker import RESTART
from chaos.scenarios.model import ALWAYS
from chaos.scenarios.power_off import OFF
from chaos.stage import Stage, until

FLOWS: Final = 20
"""The client uses enough flows for the router's ECMP to reach every node."""
HOLD_S: Final = 9
"""The shortest practical hold time. Keepalives are due every 3 s, and a busy router may send them late."""

_KEPT_S: Final = 20.0
"""Routers keep a restarting speaker's routes for this long (docs/reference/bgp.md)."""
_CLOSED_WITHIN_S: Final = 5.0


async def _reboot(stage: Stage, node: str) -> float:
    """Kill the speaker, as the end of a shutdown does, and then cut the power.

    The kernel closes the BGP connection, so the router expects a graceful restart and keeps the routes.
    """
    await stage.lab.kill(node, "speaker", signal.SIGKILL)

    async def closed() -> bool:
        assert stage.way is not None
        session = (await stage.way.program.sessions()).get(stage.way.peer(node))
        return session is None or not session.established

    await until(f"the router does not notice the end of the speaker on {node}", closed, _CLOSED_WITHIN_S)
    return await power_off(stage, node)


def flows(evidence: Evidence) -> Mapping[str, float]:
    """Count the flows that went through a victim, and the other flows that lost an echo after the fault."""
    back = probe_figures.flows_back(evidence.probe, since=evidence.fault)
    dead = {port for port, node in evidence.ways.items() if node in evidence.victims}
    return {"flows_through_victim": len(dead), "other_flows_hit": len(back.keys() - dead)}


_OFF = replace(OFF, flows=FLOWS, look=flows)

SCENARIOS = (
    replace(
        _OFF,
        name="bgp-power-off",
        summary="behind FRR a node loses power; another takes its next hop over, there is no BFD",
        routing=Routing(hold_time_s=HOLD_S),
        promise={**ALWAYS, "outage_s": 1.0, "other_flows_hit": 0},
        typical={"outage_s": 0.65},
        in_tests=True,
    ),
    replace(
        _OFF,
        name="bgp-power-off-bird",
        summary="the same behind BIRD",
        routing=Routing(router="bird", hold_time_s=HOLD_S, short_error_wait=True),
        promise={**ALWAYS, "outage_s": 1.0, "other_flows_hit": 0},
        typical={"outage_s": 0.65},
    ),
    replace(
        _OFF,
        name="bgp-power-off-bfd",
        summary="behind FRR a node loses power; BFD (300 ms x 3) notices, and next hops are the nodes' own addresses",
        routing=Routing(protected=False, bfd=True, hold_time_s=HOLD_S),
        promise={**ALWAYS, "outage_s": 1.2},
        # BFD takes up to 0.9 s, and FRR about 0.1 s to change the route. A flow sends every 0.08 s.
        typical={"outage_s": 1.1},
    ),
    replace(
        _OFF,
        name="bgp-power-off-hold",
        summary=(
            f"the same without BFD: the hold time of {HOLD_S} s has to end, "
            "which is 90 s where nothing is configured"
        ),
        routing=Routing(protected=False, hold_time_s=HOLD_S),
        promise={**ALWAYS, "outage_s": HOLD_S + 1.0},
        typical={"outage_s": HOLD_S},
    ),
    replace(
        _OFF,
        name="bgp-reboot",
        summary=(
            "behind FRR a node reboots without a graceful shutdown, "
            "and its speaker dies first; another takes its next hop over"
        ),
        fault=_reboot,
        settings=RESTART,
        routing=Routing(hold_time_s=HOLD_S),
        promise={**ALWAYS, "outage_s": 1.0, "other_flows_hit": 0},
    ),
    replace(
        _OFF,
        name="bgp-reboot-own",
        summary=(
            "the same with the nodes' own addresses as next hops: "
            "the router keeps them for a speaker that may come back"
        ),
        fault=_reboot,
        settings=RESTART,
        routing=Routing(protected=False, hold_time_s=HOLD_S),
        promise={**ALWAYS, "outage_s": _KEPT_S + 1.0},
    ),
)
