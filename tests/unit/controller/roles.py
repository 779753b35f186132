"""An embedded API server that gives a controller only the rights of the manifest's roles.

A test file chooses it with `bench = roles.bench`.
"""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from chaos import install
from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from tests.unit.controller.api_bench import SYSTEM, Bench, apply

FIRST = "198.18.1.0"
SECOND = "198.18.1.1"
RED = "198.18.2.0"


@pytest.fixture
async def bench(tmp_path: Path, request) -> AsyncIterator[Bench]:
    async with ApiServer([listening_socket("127.0.0.1")], rbac=True) as server:
        (tmp_path / "admin").write_text(server.kubeconfig())
        async with ApiClient.from_kubeconfig(str(tmp_path / "admin")) as admin:
            made = Bench(server, admin, tmp_path / "controller")
            await apply(made, install.manifest("namespace.yaml").read_text())
            await apply(made, getattr(request, "param", install.vipring)())
            made.kubeconfig.write_text(server.kubeconfig(token=server.mint_token(SYSTEM, "controller")))
            yield made
