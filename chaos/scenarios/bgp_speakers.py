"""Behind a BGP router, speakers restart, or a node leaves or returns. The client must lose no echo."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

import anyio

from chaos.lab.plan import RouterKind
from chaos.lab.routers.seen import GRACEFUL_SHUTDOWN, SeenPath
from chaos.routed import Routing
from chaos.scenarios import kill_speaker
from chaos.scenarios.acts.pods import renew_speaker
from chaos.scenarios.acts.power import power_off, power_on
from chaos.scenarios.bgp_power import FLOWS, HOLD_S
from chaos.scenarios.maintenance import label
from chaos.scenarios.model import ALWAYS, DETECTED_BY, Scenario
from chaos.scenarios.restart_speaker import roll
from chaos.stage import Stage, until

_TOLD_WITHIN_S: Final = 10.0
_CORDONED_S: Final = 1.0
"""If a cordon made the speaker withdraw its routes, it would do so within this time."""


async def _renew(stage: Stage, node: str) -> float:
    started = time.monotonic()
    await renew_speaker(stage, node)
    return started


async def _paths(stage: Stage, node: str) -> Mapping[str, SeenPath]:
    """Return the paths that the router has learnt from a node, keyed by prefix."""
    assert stage.way is not None
    peer = stage.way.peer(node)
    routes = await stage.way.program.routes()
    return {prefix: path for prefix, paths in routes.items() for path in paths if path.peer == peer}


async def _empty(stage: Stage, node: str) -> float:
    """Check that a cordon changes no route, and then put the node into maintenance.

    Its power is cut once its routes are withdrawn. The measurement begins with the maintenance.
    """
    facts = stage.scene.facts
    before = await _paths(stage, node)
    await stage.cordon(node, True)
    await anyio.sleep(_CORDONED_S)
    stage.scene.require(
        bool(before) and await _paths(stage, node) == before, "a cordoned node keeps its routes"
    )
    started = time.monotonic()
    await label(stage, node, "true")

    async def marked() -> bool:
        paths = await _paths(stage, node)
        return bool(paths) and all(GRACEFUL_SHUTDOWN in path.communities for path in paths.values())

    async def withdrawn() -> bool:
        return not await _paths(stage, node)

    await until(f"the routes of {node} are not marked", marked, _TOLD_WITHIN_S)
    facts["marked_s"] = time.monotonic() - started
    await until(f"the routes of {node} are not withdrawn", withdrawn, _TOLD_WITHIN_S)
    facts["withdrawn_s"] = time.monotonic() - started
    await power_off(stage, node)
    return started


async def _switch_off(stage: Stage, node: str) -> None:
    """Cut the node's power, and wait until both the ring and the router have noticed.

    Stale routes of the old session would otherwise affect the measurement of the node's return.
    """
    assert stage.way is not None
    up = [name for name in stage.nodes if name != node]
    await stage.lab.power_off(node)
    await stage.ring_is(up, 60)

    async def known() -> bool:
        assert stage.way is not None
        return not await stage.way.unrest(up)

    await until("the router does not give up on the node", known, 60)


async def _switch_on(stage: Stage, node: str) -> float:
    return await stage.lab.power_on(node)


async def _fill(stage: Stage, node: str) -> None:
    await label(stage, node, None)
    await stage.cordon(node, False)
    await power_on(stage, node)


_QUIET = Scenario(
    name="",
    summary="",
    fault=_renew,
    detected_by=frozenset({"memberLeft", "memberDead"}),
    rate=1000.0,
    flows=FLOWS,
    promise={**ALWAYS, "lost": 0},
)
_KEPT = {**_QUIET.promise, "routes_changed": 0}


def _scenarios(router: RouterKind) -> Iterator[Scenario]:
    """Yield the scenarios for one kind of router.

    With the nodes' own addresses as next hops, only graceful restart keeps a restarting speaker's routes. BFD
    runs only with FRR, because BIRD 2.0 drops the routes when a speaker ends its BFD session.
    """
    behind = f"behind {router.upper()}"
    own = Routing(router=router, protected=False, bfd=router == "frr", hold_time_s=HOLD_S)
    lead = "routes lead to the nodes' own addresses" + (", and BFD runs" if own.bfd else "")
    held = Routing(router=router, hold_time_s=HOLD_S)
    # After a power cut, BIRD would refuse the node for a minute. Restarts need no such setting.
    after_outage = partial(replace, short_error_wait=router == "bird")
    yield replace(
        _QUIET,
        name="bgp-restart-speaker",
        summary=f"{behind} a speaker is deleted, and its DaemonSet makes another; {lead}",
        routing=own,
        promise=_KEPT,
    )
    yield replace(
        _QUIET,
        name="bgp-restart-holder",
        summary=f"{behind} the speaker that answers for a next hop is deleted, and its DaemonSet makes another",
        routing=held,
        promise=_KEPT,
        in_tests=router == "bird",
    )
    yield replace(
        _QUIET,
        name="bgp-kill-speaker",
        summary=f"{behind} the speaker that answers for a next hop is killed, and started again",
        routing=held,
        fault=kill_speaker.kill,
        after=renew_speaker,
        settings=kill_speaker.RESTART,
        detected_by=DETECTED_BY,
    )
    yield replace(
        _QUIET,
        name="bgp-rolling-restart",
        summary=f"{behind} all speakers are renewed, one after the other; {lead}",
        routing=own,
        fault=roll,
        promise=_KEPT,
    )
    yield replace(
        _QUIET,
        name="bgp-drain",
        summary=(
            f"{behind} a node goes into maintenance, which asks the router to use others, "
            "and loses power once its routes are gone"
        ),
        routing=after_outage(own),
        fault=_empty,
        after=_fill,
        down_after=True,
        promise={**_QUIET.promise, "withdrawn_s": 5.0},
    )
    for suffix, routing, words in (("", own, lead), ("-holder", held, "it takes its next hop back")):
        yield replace(
            _QUIET,
            name=f"bgp-node-returns{suffix}",
            summary=f"{behind} a node comes back that had no power until the router had noticed; {words}",
            routing=after_outage(routing),
            before=_switch_off,
            fault=_switch_on,
            comes_back=True,
            detected_by=frozenset({"memberJoined", "memberAlive"}),
        )


SCENARIOS = (
    *_scenarios("frr"),
    *(replace(one, name=f"{one.name}-bird") for one in _scenarios("bird")),
)
