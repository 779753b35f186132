"""A whole controller beside another program that writes a Service's status, over HTTP and in virtual time."""

import random
from contextlib import asynccontextmanager

import anyio
import msgspec
import pytest

from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from tests.seed import chosen_seed
from tests.simulation.controller.clock import run_virtually
from tests.simulation.controller.installed import NAMESPACE, Services, controller, install, none_left

pytestmark = pytest.mark.system
THEIRS = {"status": {"loadBalancer": {"ingress": [{"ip": "198.18.0.11"}]}}}


@asynccontextmanager
async def rival(tmp_path, monkeypatch):
    """A function that overwrites the status of `web`, and returns the seconds until it is right again."""
    server = ApiServer([listening_socket("127.0.0.1")], rbac=True)
    async with server, anyio.create_task_group() as tasks:
        await install(server, tmp_path / "admin")
        services = Services(server, monkeypatch)
        text = server.kubeconfig(token=server.mint_token(NAMESPACE, "controller"))
        tasks.start_soon(controller("a", tmp_path / "a", text, random.Random(chosen_seed())).run)
        services.create("web")
        await none_left(services.unserved, 5)
        ours = dict(services.addresses)

        def wrong():
            return [name for name in ours if services.addresses[name] != ours[name]]

        async with ApiClient.from_kubeconfig(str(tmp_path / "admin")) as client:

            async def overwrite():
                await client.patch("/api/v1/namespaces/default/services/web/status", THEIRS, msgspec.Raw)
                began = anyio.current_time()
                await none_left(wrong, 60)
                return anyio.current_time() - began

            yield overwrite
        tasks.cancel_scope.cancel()


def test_the_bursts_of_ten_rollouts_are_corrected_within_a_second(tmp_path, monkeypatch):
    rng = random.Random(chosen_seed())

    async def play():
        async with rival(tmp_path, monkeypatch) as overwrite:
            for writes in [6] * 9 + [30]:
                await anyio.sleep(4)
                for _ in range(writes):
                    await anyio.sleep(rng.uniform(0.1, 1))
                    assert await overwrite() < 1

    run_virtually(play)


@pytest.mark.slow(seconds=20)
def test_a_fight_of_an_hour_costs_under_a_hundred_writes_and_no_pause_exceeds_a_minute(tmp_path, monkeypatch):
    async def play():
        async with rival(tmp_path, monkeypatch) as overwrite:
            end = anyio.current_time() + 3600
            pauses = []
            while anyio.current_time() < end:
                await anyio.sleep(0.2)
                pauses.append(await overwrite())
            print(f"{len(pauses)} rewrites, the longest after {max(pauses):.1f} s")
            assert len(pauses) < 100

    run_virtually(play)
