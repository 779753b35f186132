"""Compares the API server's Services with the leading controller's cache.

The two cannot be read atomically, and the controller's watch lags a little. A difference therefore counts only if it
persists through this sequence: read the API server, pause, read the controller, read the API server again. The
controller has then had the whole pause to catch up with an unchanged Service.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import anyio

from cluster.services.inventory import Inventory, entry
from vipring.health.snapshot import Comparison, Difference, ServiceFacts

PAUSES_S: Final = (0.2, 1.0, 1.0, 1.0, 1.0)
"""The pauses before each new query of a controller whose Services differ from the API server's.

They let its watch catch up. Most last a second, because the controller caches its response for that long.
"""


async def compare(
    controller: str,
    services: Sequence[ServiceFacts],
    list_services: Callable[[], Awaitable[Sequence[ServiceFacts]]],
    ask_controller: Callable[[], Awaitable[Inventory]],
) -> Comparison:
    """Return the persistent differences between the API server's Services and the controller's.

    `services` is an initial list, which may be stale. Rereading stops once no difference remains. Exceptions from the
    two callbacks propagate.
    """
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
    """Return the differences between the API server's `services` and the controller's cached ones in `known`.

    The result is empty if the controller's response has no list of Services.
    """
    if (theirs := known.load_balancers) is None:
        return set()
    listed = {each.key: entry(each.uid, each.addresses) for each in services}
    versions = {each.key: each.version for each in services}
    return {
        Difference(service=key, version=versions.get(key, ""), listed=listed.get(key), known=theirs.get(key))
        for key in listed.keys() | theirs.keys()
        if listed.get(key) != theirs.get(key)
    }
