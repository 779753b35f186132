"""A controller that lists again after an outage judges the Services by the pools of the same time."""

import anyio
import pytest

from cluster.api.client import ApiClient
from cluster.configwatch import ConfigWatch
from tests.unit.controller.api_bench import SERVICES, controller, says, status, until

ADDRESS = "198.18.2.5"


@pytest.mark.system
async def test_restored_services_wait_for_the_restored_config_map(bench, monkeypatch):
    monkeypatch.setattr("cluster.api.outages.OUTAGE_S", 0.0)
    monkeypatch.setattr("cluster.api.backoff.SPREAD", 0.1)
    list_page = ApiClient.list_page
    caught_up = ConfigWatch.caught_up
    restored = anyio.Event()
    waiting = anyio.Event()

    async def services_are_in():
        return waiting.is_set() or await bench.addresses() != {"shop": [ADDRESS]}

    async def config_map_comes_last(client, path, *args, **named):
        if client is not bench.admin:
            await restored.wait()
            if path.endswith("/configmaps"):
                await until(services_are_in)
        return await list_page(client, path, *args, **named)

    async def observed(config):
        waiting.set()
        await caught_up(config)

    monkeypatch.setattr(ConfigWatch, "caught_up", observed)
    await bench.config("198.18.1.0/28")
    async with controller(bench) as made:
        await says(made, lambda found: found.pools and made.ready() is None)
        monkeypatch.setattr(ApiClient, "list_page", config_map_comes_last)
        await bench.server.pause()
        await says(made, lambda found: {"services", "configmaps"} <= found.api_errors.keys())
        await bench.server.resume()
        await bench.config("198.18.2.0/28", first=False)
        await bench.service("shop")
        status = {"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}}
        await bench.admin.patch(f"{SERVICES}/shop/status", status, dict)
        restored.set()
        await says(made, lambda found: found.pools[0].addresses == 1 and not found.waiting_writes)
        assert await bench.addresses() == {"shop": [ADDRESS]}


@pytest.mark.system
async def test_the_restored_pools_do_not_judge_the_services_from_before_the_restore(bench, monkeypatch):
    """Both Services are pending at the outage. The backup has the pool, and their addresses in the other order."""
    monkeypatch.setattr("cluster.api.outages.OUTAGE_S", 0.0)
    monkeypatch.setattr("cluster.api.backoff.SPREAD", 0.1)
    backup = {"a": ["198.18.2.1"], "b": ["198.18.2.0"]}
    list_page = ApiClient.list_page
    restored = anyio.Event()
    await bench.config("198.18.1.0/32")
    await bench.service("first")
    async with controller(bench) as made:
        await bench.addresses_become({"first": ["198.18.1.0"]})
        for name in backup:
            await bench.service(name)
        await says(made, lambda found: len(found.pending) == 2)

        async def request_write_once_pools_are_in():
            found = await status(made)
            if found.pools[0].capacity <= 1:
                return False
            may_write = made._lease.request_write()
            return may_write and not found.waiting_writes

        async def services_come_last(client, path, *args, **named):
            if client is not bench.admin:
                await restored.wait()
                if path.endswith("/services"):
                    await until(request_write_once_pools_are_in)
                    # Let the reconcile loop run once with the restored pools.
                    before = made._term._last_step
                    made._term._news.set()
                    await says(made, lambda _: made._term._last_step > before)
                    await until(request_write_once_pools_are_in)
            return await list_page(client, path, *args, **named)

        monkeypatch.setattr(ApiClient, "list_page", services_come_last)
        await bench.server.pause()
        await says(made, lambda found: {"services", "configmaps"} <= found.api_errors.keys())
        await bench.server.resume()
        await bench.config("198.18.1.0/32', '198.18.2.0/31", first=False)
        for name, (address,) in backup.items():
            shown = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
            await bench.admin.patch(f"{SERVICES}/{name}/status", shown, dict)
        restored.set()
        await says(made, lambda found: found.pools[0].addresses == 3 and not found.waiting_writes)
        assert await bench.addresses() == {"first": ["198.18.1.0"], **backup}
