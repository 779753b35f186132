"""The time from a Service's creation until a node announces its address."""

import time
from ipaddress import ip_network
from typing import Final

import anyio

from chaos.family import Family
from chaos.instruments import running
from chaos.stage import until
from chaos.website import objects
from chaos.website.objects import APP, APP_PORT, CLUSTER
from chaos.website.site import WITHIN_S, Site

COUNT: Final = 10
APART_S: Final = 1.0
"""The pause after each creation, so that no product handles two Services as one batch."""


async def time_new_services(site: Site) -> list[float]:
    """Create COUNT Services one by one, and delete them again. Raises ChaosError, LabError or ClusterError."""
    lab = site.lab
    # The site's own addresses are at the pool's beginning.
    pool = ip_network(*Family.IPV4.wide_pool)
    addresses = {f"new-{number}": str(pool[-2 - number]) for number in range(COUNT)}
    observer = await running.start_observer(
        lab.observer_exec, lab.run_dir / "new-services.jsonl", list(addresses.values())
    )
    created: dict[str, float] = {}
    announced: dict[str, float] = {}

    async def observes() -> bool:
        return any(observer.lines())

    async def all_announced() -> bool:
        record = observer.record()
        for frame in (*record.gratuitous, *record.answers):
            announced[frame.vip] = min(frame.at, announced.get(frame.vip, frame.at))
        return announced.keys() >= created.keys()

    try:
        await until("the observer does not start", observes, WITHIN_S)
        for name, address in addresses.items():
            created[address] = time.monotonic()
            await lab.apply(objects.load_balancer(name, APP, APP_PORT, address, CLUSTER))
            await anyio.sleep(APART_S)
        await until("a new Service is not announced", all_announced, WITHIN_S)
    finally:
        observer.kill()
    for name in addresses:
        await lab.api.delete(f"/api/v1/namespaces/default/services/{name}")
    return [round(announced[address] - at, 3) for address, at in created.items()]
