"""Compares the API server's Services with the leading controller's. A shell.

The two cannot be read at one moment, and a controller hears of a change a little later. So a difference counts only if
it is still the same after each of these reads: the API server, a pause, the controller, and the API server again. The Service has
then not changed since a pause before the controller's answer, and the controller's entry is as old.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import anyio

from cluster.services.inventory import Inventory, entry
from vipring.health.snapshot import Comparison, Difference, ServiceFacts

PAUSES_S: Final = (0.2, 1.0, 1.0, 1.0, 1.0)
"""The pause, in parts after which the controller is asked. It serves the same answer for a second."""


async def compare(
    controller: str,
    services: Sequence[ServiceFacts],
    list_services: Callable[[], Awaitable[Sequence[ServiceFacts]]],
    ask_controller: Callable[[], Awaitable[Inventory]],
) -> Comparison:
    """`services` is a list of any age. Nothing is read again once no difference is left. Raises what the two readers raise."""
    known = await ask_controller()
    lasting = differences(services, known)
    if lasting:
        services = await list_services()
        lasting &= differences(services, known)
    for pause_s in PAUSES_S:
        if lasting:
            await anyio.sleep(pause_s)
            known = await ask_controller()
            lasting &= differences(services, known)
    if lasting:
        lasting &= differences(await list_services(), known)
    return Comparison(
        controller=controller,
        differences=tuple(sorted(lasting, key=lambda each: each.service)),
        uses=known.uses,
    )


def differences(services: Sequence[ServiceFacts], known: Inventory) -> set[Difference]:
    """The Services that only one side has, or that differ. None if the controller does not tell its Services. Pure."""
    if (theirs := known.load_balancers) is None:
        return set()
    listed = {each.key: entry(each.uid, each.addresses) for each in services}
    versions = {each.key: each.version for each in services}
    return {
        Difference(service=key, version=versions.get(key, ""), listed=listed.get(key), known=theirs.get(key))
        for key in listed.keys() | theirs.keys()
        if listed.get(key) != theirs.get(key)
    }
