"""The event loop that the processes run on, and an embedded API server that allows everything."""

from collections.abc import AsyncIterator
from pathlib import Path

import msgspec
import pytest

from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from tests.unit.controller.api_bench import SYSTEM, Bench


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    async with ApiServer([listening_socket("127.0.0.1")]) as server:
        path = tmp_path / "kubeconfig"
        path.write_text(server.kubeconfig())
        async with ApiClient.from_kubeconfig(str(path)) as admin:
            await admin.create("/api/v1/namespaces", {"metadata": {"name": SYSTEM}}, msgspec.Raw)
            yield Bench(server, admin, path)
