"""Two whole controllers with nothing to do, over HTTP and in virtual time."""

import random
from contextlib import asynccontextmanager
from itertools import cycle

import anyio
import pytest
from prometheus_client import generate_latest
from structlog.testing import capture_logs

from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.transport import Transport
from cluster.services.status import StatusWriter
from tests.seed import chosen_seed
from tests.simulation.controller.clock import run_virtually
from tests.simulation.controller.installed import NAMESPACE, Services, controller, install, none_left
from tests.unit.controller.api_bench import status

pytestmark = pytest.mark.system


@asynccontextmanager
async def settled(tmp_path, monkeypatch):
    """The server, its Services, the leader, the standby, and the scope whose cancellation kills the leader."""
    rng = random.Random(chosen_seed())
    server = ApiServer([listening_socket("127.0.0.1")], rbac=True)
    async with server, anyio.create_task_group() as tasks:
        await install(server, tmp_path / "admin")
        services = Services(server, monkeypatch)
        life = anyio.CancelScope()
        text = server.kubeconfig(token=server.mint_token(NAMESPACE, "controller"))
        leader, standby = (controller(pod, tmp_path / pod, text, rng) for pod in "ab")

        async def lead():
            with life:
                await leader.run()

        tasks.start_soon(lead)
        services.create("old")
        await none_left(services.unserved, 5)
        tasks.start_soon(standby.run)
        await anyio.sleep(rng.uniform(20, 30))
        yield server, services, leader, standby, life
        tasks.cancel_scope.cancel()


def test_they_write_at_most_eight_times_a_minute_and_the_leader_shows_throughout(tmp_path, monkeypatch):
    async def play():
        async with settled(tmp_path, monkeypatch) as (server, _, leader, standby, _):
            server.audit.reset()
            for _ in range(120):
                await anyio.sleep(1)
                assert [(await status(each)).at_work for each in (leader, standby)] == [True, False]
                assert b"vipring_controller_at_work 1.0" in generate_latest(leader.registry())
                assert b"default/old" in await leader.status({"view": "services"})
                assert leader.check_health() is None
            assert server.audit.count(verbs=("create", "update", "patch", "delete")) <= 16
            assert server.audit.count(verbs=("get", "watch"), resource="leases.coordination.k8s.io") == 0

    run_virtually(play)


def test_a_new_service_does_not_wait_for_the_next_renewal(tmp_path, monkeypatch):
    async def play():
        async with settled(tmp_path, monkeypatch) as (_, services, *_):
            for quiet_s in range(6, 12):
                await anyio.sleep(quiet_s)
                services.create(f"after-{quiet_s}")
                await none_left(services.unserved, 0.2)

    run_virtually(play)


def test_a_slow_write_keeps_the_lease_fresh(tmp_path, monkeypatch):
    write = StatusWriter.write

    async def slowly(*arguments):
        await anyio.sleep(20)
        return await write(*arguments)

    async def play():
        async with settled(tmp_path, monkeypatch) as (_, services, *_):
            monkeypatch.setattr(StatusWriter, "write", slowly)
            services.create("new")
            await none_left(services.unserved, 21)

    run_virtually(play)


def slow_down(monkeypatch, delay_s, *, stored_first=False):
    """Delay each write by `delay_s(path)`: before it is stored, as a webhook does, or afterwards."""
    send = Transport.handle_async_request

    async def carry(transport, request):
        wait_s = 0 if request.method == "GET" else delay_s(request.url.path)
        await anyio.sleep(0 if stored_first else wait_s)
        response = await send(transport, request)
        await anyio.sleep(wait_s if stored_first else 0)
        return response

    monkeypatch.setattr(Transport, "handle_async_request", carry)


@pytest.mark.parametrize("stored_first", [False, True])
def test_writes_of_four_seconds_only_delay_an_address(tmp_path, monkeypatch, stored_first):
    async def play():
        async with settled(tmp_path, monkeypatch) as (_, services, leader, *_):
            slow_down(monkeypatch, lambda _: 4, stored_first=stored_first)
            for quiet_s in range(0, 30, 3):
                await anyio.sleep(quiet_s)
                services.create(f"after-{quiet_s}")
                await none_left(services.unserved, 13)
                assert (await status(leader)).at_work
            assert services.wrongs == []

    run_virtually(play)


def test_cancelled_writes_are_logged_and_counted_until_one_succeeds(tmp_path, monkeypatch):
    renewals_s = cycle([5, 4])

    def take_delay_s(path):
        if "/leases" in path:
            return next(renewals_s)
        return 10

    async def play():
        async with settled(tmp_path, monkeypatch) as (_, services, leader, *_):
            with monkeypatch.context() as slow, capture_logs() as lines:
                slow_down(slow, take_delay_s)
                services.create("new")
                with anyio.fail_after(120):
                    # The status offers no event to wait for, so it is polled.
                    while (await status(leader)).cancelled_writes != {"default/new": 2}:  # noqa: ASYNC110
                        await anyio.sleep(0.5)
            cancelled = [line["what"] for line in lines if line["event"] == "writeCancelled"]
            assert cancelled.count("Service default/new") == 2
            await none_left(services.unserved, 15)
            await anyio.sleep(1)
            assert (await status(leader)).cancelled_writes == {}

    run_virtually(play)


@pytest.mark.parametrize(("planned", "within_s"), [(True, 1), (False, 18)], ids=["handover", "death"])
def test_the_standby_serves_a_new_service_after_the_leaders_end(tmp_path, monkeypatch, planned, within_s):
    async def play():
        async with settled(tmp_path, monkeypatch) as (_, services, leader, standby, life):
            if planned:
                leader.stop()
            else:
                life.cancel()
            await anyio.sleep(0.1)
            services.create("new")
            await none_left(services.unserved, within_s)
            assert (await status(standby)).at_work

    run_virtually(play)
