"""Cases in which the owner loses a carrier, for the variants with `layout` or `second_network`."""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncIterator, Callable
from typing import Final

from chaos.lab.network.awkward import run
from chaos.layouts import second_port, set_carrier
from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, Site


def _case(name: str, summary: str, port: Callable[[Site], str]) -> Case:
    @contextlib.asynccontextmanager
    async def plugged_in_afterwards(site: Site) -> AsyncIterator[None]:
        await site.arrange()
        yield
        await set_carrier(site.lab, port(site), up=True)

    async def pull(site: Site) -> float:
        at = time.monotonic()
        await set_carrier(site.lab, port(site), up=False)
        return at

    clients = (("requests", CLUSTER),)
    return Case(
        name=name, summary=summary, setting=plugged_in_afterwards, act=pull, clients=clients, pauses=True
    )


CARRIER_LOST: Final = _case(
    "carrier-lost",
    "the owner's eth0 loses its carrier",
    lambda site: site.lab.plan.node(site.owner).data_port,
)
SECOND_CARRIER_LOST: Final = _case(
    "second-carrier-lost", "the owner's eth1 loses its carrier", lambda site: second_port(site.owner)
)


async def _unplug(site: Site) -> float:
    at = time.monotonic()
    await set_carrier(site.lab, site.lab.plan.node(site.owner).data_port, up=False)
    await run(site.lab, site.owner, ["ip", "address", "flush", "dev", "eth0"])
    return at


ADDRESS_LOST: Final = Case(
    name="address-lost",
    summary="the owner's eth0 loses its carrier, and a network manager removes its addresses for good",
    act=_unplug,
    clients=CARRIER_LOST.clients,
    pauses=True,
    # Its speaker tries to rejoin the ring within this time.
    clean_s=25.0,
)
