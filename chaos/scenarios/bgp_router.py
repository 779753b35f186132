"""A BGP router restarts, resets its sessions, stalls, or gets the routes of hundreds of Services at once."""

import signal
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from typing import Final

import anyio

from chaos.lab.plan import RouterKind
from chaos.lab.routers.router import Router
from chaos.routed import Routing
from chaos.scenarios.bgp_power import FLOWS, HOLD_S
from chaos.scenarios.model import ALWAYS, Scenario
from chaos.stage import Stage, until

_STORM: Final = 500
_AT_ONCE: Final = 20
"""The number of concurrent requests to the API server."""
_NOTICED_S: Final = HOLD_S + 3
"""A speaker's hold timer runs 3 s longer than a short hold time."""
_SILENT_S: Final = _NOTICED_S + 2.0
_TOLD_WITHIN_S: Final = 60.0


def _router(stage: Stage) -> Router:
    assert stage.way is not None
    return stage.way.program


async def _restart(stage: Stage, _node: str) -> float:
    started = time.monotonic()
    await _router(stage).kill()
    await _router(stage).start()
    return started


async def _reset(stage: Stage, _node: str) -> float:
    """Reset the sessions with all nodes."""
    assert stage.way is not None
    started = time.monotonic()
    for node in stage.nodes:
        await _router(stage).clear(stage.way.peer(node))
    return started


async def _stand_still(stage: Stage, _node: str) -> float:
    """Freeze the router. Every speaker must log the session's end exactly once, and then reconnect."""
    started = time.monotonic()
    wall = time.time()
    _router(stage).signal(signal.SIGSTOP)
    try:
        await anyio.sleep(stage.scene.lasts_s)
    finally:
        _router(stage).signal(signal.SIGCONT)
    said: dict[str, list[str]] = {}

    async def back() -> bool:
        said.clear()
        for entry in await stage.logs(stage.nodes):
            if entry.at >= wall and entry.line.event in {"sessionDown", "sessionUp"}:
                said.setdefault(entry.node, []).append(f"{entry.line.event} {entry.line.error or ''}".strip())
        return all(said.get(node, [""])[-1] == "sessionUp" for node in stage.nodes)

    await until("the sessions do not come back", back, _TOLD_WITHIN_S)
    stage.scene.facts["sessions_back_s"] = time.monotonic() - started - stage.scene.lasts_s
    wanted = [f"sessionDown no message from the peer for {_NOTICED_S} s", "sessionUp"]
    for node in stage.nodes:
        stage.scene.require(
            said[node] == wanted, f"{node} said of the silent router: {', '.join(said[node])}"
        )
    return started


async def _storm(stage: Stage, _node: str) -> float:
    """Create many Services, and delete them again. Record how long the router takes to follow each step."""
    services = "/api/v1/namespaces/default/services"
    names = [f"storm-{n}" for n in range(_STORM)]
    before = set(await _router(stage).kernel_routes())

    async def known(count: int) -> bool:
        return len(set(await _router(stage).kernel_routes()) - before) == count

    started = time.monotonic()
    await _each(names, lambda name: stage.lab.apply([stage.echo_service(name)]))
    await until(f"the router does not know {_STORM} more addresses", lambda: known(_STORM), _TOLD_WITHIN_S)
    stage.scene.facts["known_s"] = time.monotonic() - started
    deleted = time.monotonic()
    await _each(names, lambda name: stage.lab.api.delete(f"{services}/{name}"))
    await until("the router still knows some of them", lambda: known(0), _TOLD_WITHIN_S)
    stage.scene.facts["forgotten_s"] = time.monotonic() - deleted
    return started


async def _each(names: list[str], act: Callable[[str], Awaitable[None]]) -> None:
    """Call `act` for every name, with up to `_AT_ONCE` calls at a time."""
    left = iter(names)

    async def some() -> None:
        for name in left:
            await act(name)

    async with anyio.create_task_group() as tasks:
        for _ in range(_AT_ONCE):
            tasks.start_soon(some)


_ROUTED = Scenario(
    name="",
    summary="",
    fault=_restart,
    detected_by=frozenset(),
    flows=FLOWS,
)


def _scenarios(router: RouterKind) -> Iterator[Scenario]:
    behind = f"behind {router.upper()}"
    routed = replace(_ROUTED, routing=Routing(router=router, hold_time_s=HOLD_S))
    yield replace(
        routed,
        name="bgp-router-restart",
        summary=f"the daemons of {router.upper()} are killed and started again",
        promise={**ALWAYS, "outage_s": 3.0},
    )
    yield replace(
        routed,
        name="bgp-reset",
        summary=f"{router.upper()} resets the sessions with all nodes at once",
        fault=_reset,
        promise={**ALWAYS, "outage_s": 3.0},
    )
    yield replace(
        routed,
        name="bgp-silent-router",
        summary=f"the daemons of {router.upper()} hang for longer than the hold time of {HOLD_S} s, and resume",
        # An expired hold time is an error, after which BIRD refuses a node for a minute by default.
        routing=Routing(router=router, hold_time_s=HOLD_S, short_error_wait=router == "bird"),
        fault=_stand_still,
        lasts_s=_SILENT_S,
        promise={**ALWAYS, "lost": 0, "sessions_back_s": 15.0},
    )
    yield replace(
        routed,
        name="bgp-storm",
        summary=f"{behind} {_STORM} Services are made and deleted while the client asks through another",
        fault=_storm,
        promise={**ALWAYS, "lost": 0},
    )


SCENARIOS = (
    *_scenarios("frr"),
    *(replace(one, name=f"{one.name}-bird") for one in _scenarios("bird")),
)
