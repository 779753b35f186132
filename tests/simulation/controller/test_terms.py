"""A whole controller that loses its Lease, over HTTP and in virtual time."""

import gc
import random
import weakref

import anyio
import msgspec
import pytest

from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from tests.seed import chosen_seed
from tests.simulation.controller.clock import run_virtually
from tests.simulation.controller.installed import NAMESPACE, Services, controller, install, none_left

pytestmark = pytest.mark.system
LEASE = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases/vipring-controller"


def test_an_ended_term_is_freed_without_waiting_for_the_garbage_collector(tmp_path, monkeypatch, request):
    async def play():
        server = ApiServer([listening_socket("127.0.0.1")], rbac=True)
        async with server, anyio.create_task_group() as tasks:
            await install(server, tmp_path / "admin")
            services = Services(server, monkeypatch)
            text = server.kubeconfig(token=server.mint_token(NAMESPACE, "controller"))
            made = controller("a", tmp_path / "a", text, random.Random(chosen_seed()))
            tasks.start_soon(made.run)
            services.create("web")
            await none_left(services.unserved, 5)
            reconciler = weakref.ref(made._term.core)

            def kept():
                return [] if reconciler() is None else ["the old term's Reconciler"]

            async with ApiClient.from_kubeconfig(str(tmp_path / "admin")) as client:
                await client.patch(LEASE, {"spec": {"holderIdentity": "b"}}, msgspec.Raw)
            await none_left(kept, 15)
            tasks.cancel_scope.cancel()

    gc.disable()
    request.addfinalizer(gc.enable)
    run_virtually(play)
