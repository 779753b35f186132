"""Cases in which the owner loses a carrier, for the variants with `layout` or `second_network`."""

import contextlib
import time
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Final

from chaos.lab.network.awkward import run
from chaos.layouts import second_port, set_carrier
from chaos.relay.cases import Case
from chaos.relay.site import CLUSTER, Site


def _first_port(site: Site) -> str:
    return site.lab.plan.node(site.owner).data_port


async def _pull(port: Callable[[Site], str], site: Site, *, flush: str = "") -> float:
    """Take a port's carrier, and return the time. The owner's interface `flush` also loses its addresses."""
    at = time.monotonic()
    await set_carrier(site.lab, port(site), up=False)
    if flush:
        await run(site.lab, site.owner, ["ip", "address", "flush", "dev", flush])
    return at


def _case(name: str, summary: str, port: Callable[[Site], str]) -> Case:
    @contextlib.asynccontextmanager
    async def plugged_in_afterwards(site: Site) -> AsyncIterator[None]:
        await site.arrange()
        yield
        await set_carrier(site.lab, port(site), up=True)

    clients = (("requests", CLUSTER),)
    return Case(
        name=name,
        summary=summary,
        setting=plugged_in_afterwards,
        act=partial(_pull, port),
        clients=clients,
        pauses=True,
    )


CARRIER_LOST: Final = _case("carrier-lost", "the owner's eth0 loses its carrier", _first_port)
SECOND_CARRIER_LOST: Final = _case(
    "second-carrier-lost", "the owner's eth1 loses its carrier", lambda site: second_port(site.owner)
)


ADDRESS_LOST: Final = Case(
    name="address-lost",
    summary="the owner's eth0 loses its carrier, and a network manager removes its addresses for good",
    act=partial(_pull, _first_port, flush="eth0"),
    clients=CARRIER_LOST.clients,
    pauses=True,
    # Its speaker tries to rejoin the ring within this time.
    clean_s=25.0,
)
