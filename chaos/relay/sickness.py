"""The cases of a node that is neither healthy nor dead: its cable loses packets, or its processes stop."""

import contextlib
import itertools
import signal
import time
from collections.abc import AsyncIterator
from functools import partial
from typing import Final

import anyio

from chaos.errors import ChaosError
from chaos.lab.network import awkward
from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, LOCAL, WITHIN_S, Site
from chaos.scenarios.acts import ringport
from chaos.scenarios.acts.pods import renew_speaker
from chaos.stage import until
from cluster.objects import Node

_BEFORE_MAINTENANCE_S: Final = 2
_MAINTENANCE_S: Final = 15
_FREEZE_S: Final = 20
_RESET_S: Final = 10.0
"""A frozen owner's clients get their reset so soon after Kubernetes has noticed."""
_CONNECTIONS: Final = (("connections", CLUSTER), ("connections", LOCAL))
_OPEN: Final = tuple(itertools.product(("connections", "downloads"), (CLUSTER, LOCAL)))


@contextlib.asynccontextmanager
async def _loss_forgotten_afterwards(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    yield
    await renew_speaker(site.stage, site.owner)


async def _lossy_maintenance(site: Site, *, percent: int) -> None:
    site.patient = True
    await awkward.lose(site.lab, [site.owner], percent)
    await anyio.sleep(_BEFORE_MAINTENANCE_S)
    await site.maintain(site.owner)
    await anyio.sleep(_MAINTENANCE_S)
    await awkward.lose_nothing(site.lab)
    await site.settled()


async def _kubernetes_notices(site: Site, node: str) -> float:
    async def unknown() -> bool:
        return (await site.lab.api.get(f"/api/v1/nodes/{node}", Node)).silent

    site.patient = True
    await until(f"Kubernetes does not miss {node}", unknown, WITHIN_S)
    return time.monotonic()


async def _freeze_briefly(site: Site) -> None:
    site.patient = True
    await site.lab.freeze(site.owner)
    await anyio.sleep(_FREEZE_S)
    await site.lab.thaw(site.owner)
    await site.settled()


@contextlib.asynccontextmanager
async def _thawed_afterwards(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    yield
    await site.lab.thaw(site.owner)
    site.off.remove(site.owner)


async def _freeze(site: Site) -> float:
    """The owner counts as switched off, and the fault's time is when Kubernetes has noticed."""
    site.off.add(site.owner)
    await site.lab.freeze(site.owner)
    return await _kubernetes_notices(site, site.owner)


@contextlib.asynccontextmanager
async def _other_switched_off_afterwards(site: Site) -> AsyncIterator[None]:
    await site.arrange()
    yield
    await site.lab.connect(site.other, "mgmt")
    await site.power_off(site.other)


async def _other_loses_kubernetes(site: Site, *, state: str) -> None:
    """Cut the other node off the API server. The owner's relay must then see it in `state`."""
    await site.lab.disconnect(site.other, "mgmt")
    await _kubernetes_notices(site, site.other)
    await anyio.sleep(_RESET_S)
    neighbours = (await site.stage.status(site.owner)).relay.neighbours
    if found := {one.state for one in neighbours if one.node == site.other} - {state}:
        raise ChaosError(f"the relay sees {site.other} as {min(found)}, and not as {state}")


async def _only_pods_work(site: Site) -> None:
    await site.lab.kill(site.other, "speaker", signal.SIGSTOP)
    await _other_loses_kubernetes(site, state="alive")


async def _management_fails(site: Site) -> None:
    await ringport.block(site.stage, site.other)
    await _other_loses_kubernetes(site, state="proven")
    await ringport.unblock(site.stage, site.other)


_ALL: Final = (
    *(
        Case(
            name=f"lossy-maintenance-{percent}",
            summary=f"the owner goes into maintenance while its cable loses {percent} % each way",
            setting=_loss_forgotten_afterwards,
            act=partial(_lossy_maintenance, percent=percent),
            clients=_CONNECTIONS,
            hang_s=WITHIN_S,
        )
        for percent in (30, 45, 60)
    ),
    Case(
        name=f"freeze-{_FREEZE_S}",
        summary=f"the owner's processes stop for {_FREEZE_S} s, while its kernel answers",
        act=_freeze_briefly,
        clients=_OPEN,
        hang_s=2 * _FREEZE_S,
    ),
    Case(
        name="freeze",
        summary="they stop for good; times count from when Kubernetes notices",
        setting=_thawed_afterwards,
        act=_freeze,
        clients=_OPEN,
        resets_within_s=_RESET_S,
        hang_s=75.0,
    ),
    Case(
        name="only-pods-work",
        summary="another node's speaker hangs and Kubernetes loses the node, but its Pod works",
        setting=_other_switched_off_afterwards,
        act=_only_pods_work,
        clients=_CONNECTIONS,
    ),
    Case(
        name="management-fails",
        summary="another node is cut off the ring and the API server, but its responder answers",
        setting=_other_switched_off_afterwards,
        act=_management_fails,
        clients=_CONNECTIONS,
    ),
)
CASES: Final = {case.name: case for case in _ALL}
