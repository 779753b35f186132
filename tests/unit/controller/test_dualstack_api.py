"""Dual-stack Services through a restart of the controller, on an embedded API server with two service networks."""

from collections.abc import AsyncIterator
from pathlib import Path

import msgspec
import pytest
from prometheus_client import generate_latest

from chaos.lab.apiserver.server import ApiServer, listening_socket
from chaos.lab.apiserver.store import SERVICE_NETWORK, SERVICE_NETWORK6
from cluster.api.client import ApiClient
from tests.unit.controller.api_bench import SERVICES, SYSTEM, Bench, controller, status, until

FOUR = "198.18.1.0/30"
BOTH = "198.18.1.0/30', '2001:2::100/126"


@pytest.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    async with ApiServer(
        [listening_socket("127.0.0.1")], service_networks=(SERVICE_NETWORK, SERVICE_NETWORK6)
    ) as server:
        path = tmp_path / "kubeconfig"
        path.write_text(server.kubeconfig())
        async with ApiClient.from_kubeconfig(str(path)) as admin:
            await admin.create("/api/v1/namespaces", {"metadata": {"name": SYSTEM}}, msgspec.Raw)
            yield Bench(server, admin, path)


@pytest.mark.system
async def test_the_second_address_comes_with_pool_and_policy_and_outlives_a_restart(bench: Bench) -> None:
    await bench.config(FOUR)
    await bench.service("one")
    await bench.service("two", ipFamilyPolicy="PreferDualStack")
    await bench.service("must", ipFamilyPolicy="RequireDualStack")
    async with controller(bench) as made:
        await bench.addresses_become({"one": ["198.18.1.0"], "two": ["198.18.1.1"], "must": []})
        found = await status(made)
        assert found.lacking == {
            "default/two": 'no available IPs in pool "default": it has no IPv6 addresses'
        }
        assert found.pending == {"default/must": "no available IPs: no pool has IPv6 addresses"}
        lines = generate_latest(made.registry()).decode().splitlines()
        assert "vipring_services_one_family 1.0" in lines
        assert 'vipring_pool_addresses_in_use{family="IPv4",pool="default"} 2.0' in lines
        await bench.config(BOTH, first=False)
        both = {
            "one": ["198.18.1.0"],
            "two": ["198.18.1.1", "2001:2::100"],
            "must": ["198.18.1.2", "2001:2::101"],
        }
        await bench.addresses_become(both)
    writes = bench.status_writes()
    async with controller(bench) as made:

        async def looked() -> bool:
            return [(pool.addresses, pool.services) for pool in (await status(made)).pools] == [(5, 3)]

        await until(looked)
        assert await bench.addresses() == both
        assert bench.status_writes() == writes
        change = {"spec": {"ipFamilyPolicy": "PreferDualStack"}}
        await bench.admin.patch(f"{SERVICES}/one", change, msgspec.Raw)
        await bench.addresses_become({**both, "one": ["198.18.1.0", "2001:2::102"]})
