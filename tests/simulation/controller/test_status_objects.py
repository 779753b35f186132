"""A speaker's status objects beside an imitation of MetalLB's speaker, over HTTP and in virtual time."""

import random
from contextlib import asynccontextmanager
from types import SimpleNamespace

import anyio
import pytest
from structlog.testing import capture_logs

from chaos import install
from chaos.lab.apiserver.audit import WRITES
from chaos.lab.apiserver.server import ApiServer, listening_socket
from chaos.lab.apply import Applier
from cluster.api.client import ApiClient
from cluster.config.resources.kinds import L2_STATUS
from cluster.config.resources.statuses import L2Status
from cluster.statusobjects import Report, StatusObjects
from tests.seed import chosen_seed
from tests.simulation.controller.clock import run_virtually
from tests.unit.controller.api_bench import SYSTEM

pytestmark = pytest.mark.system

PATH = L2_STATUS.path(SYSTEM)
NODE = {"metallb.io/node": "n1"}


def labels(name):
    return {"metallb.io/service-namespace": "default", "metallb.io/service-name": name}


def reports(names):
    return {name: Report(L2Status("n1", name, "default"), tuple(labels(name).items())) for name in names}


@asynccontextmanager
async def speaker(kubeconfig):
    async with ApiServer([listening_socket("127.0.0.1")]) as server:
        kubeconfig.write_text(server.kubeconfig())
        async with ApiClient.from_kubeconfig(str(kubeconfig)) as client, anyio.create_task_group() as tasks:
            for name in ("namespace.yaml", "crds.yaml"):
                await Applier(client).apply(install.manifest(name).read_text())
            made = SimpleNamespace(client=client, audit=server.audit, membership=0)
            rng = random.Random(chosen_seed())
            made.objects = StatusObjects(
                client, L2_STATUS, namespace=SYSTEM, labels=NODE, rng=rng, epoch=lambda: made.membership
            )
            tasks.start_soon(made.objects.run)
            yield made
            tasks.cancel_scope.cancel()


async def names(client):
    return [each["metadata"]["name"] for each in (await client.get(PATH, dict))["items"]]


async def sleep_and_count_writes(made, seconds):
    made.audit.reset()
    await anyio.sleep(seconds)
    return made.audit.count(verbs=WRITES)


@pytest.mark.parametrize("before_the_status", [False, True])
def test_deleted_objects_back_off_but_no_new_decision_waits(tmp_path, monkeypatch, before_the_status):
    patch = ApiClient.patch
    fought = set()

    async def deleting(client, path, *arguments):
        name = path.split("/")[-2]
        if name not in fought or not before_the_status:
            await patch(client, path, *arguments)
        if name in fought:
            await client.delete(f"{PATH}/{name}")
            if before_the_status:
                await patch(client, path, *arguments)

    async def play():
        async with speaker(tmp_path / "kubeconfig") as made:
            monkeypatch.setattr(ApiClient, "patch", deleting)
            fought.update("abcdef")
            with capture_logs() as lines:
                made.objects.want(reports("abcdef"))
                await anyio.sleep(600)
            assert [each["event"] for each in lines] == ["writesUndone"]
            assert await sleep_and_count_writes(made, 300) == 0
            assert made.objects.repairs.undone() == {
                "ServiceL2Status": [f"default/{each}" for each in "abcdef"]
            }

            made.objects.want(reports("abcdefg"))
            await anyio.sleep(1)
            await made.client.delete(f"{PATH}/g")
            await anyio.sleep(10)
            assert await names(made.client) == ["g"]

            fought.clear()
            made.membership += 1
            await anyio.sleep(10)
            assert (await names(made.client), made.objects.repairs.undone()) == ([*"abcdefg"], {})

    run_virtually(play)


def test_the_deletion_of_objects_that_return_under_new_names_backs_off(tmp_path):
    async def play():
        async with speaker(tmp_path / "kubeconfig") as made:
            made.objects.want({})
            created = 0
            for second in range(0, 600, 2):
                if not await names(made.client):
                    metadata = {"name": f"l2-{second}", "labels": NODE | labels("theirs")}
                    body = {"apiVersion": L2_STATUS.api_version, "kind": L2_STATUS.name, "metadata": metadata}
                    await made.client.create(PATH, body, dict)
                    created += 1
                await anyio.sleep(2)
            assert 2 <= created <= 8
            assert made.objects.repairs.undone() == {"ServiceL2Status": ["default/theirs"]}

    run_virtually(play)
