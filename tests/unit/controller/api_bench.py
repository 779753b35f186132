"""Controller processes on the embedded API server, and how a test waits for them."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import anyio
import msgspec

from chaos.lab.apiserver.server import ApiServer
from chaos.lab.apply import Applier
from cluster.api.client import ApiClient
from cluster.config.resources.kinds import KINDS
from cluster.objects import Service
from controller.main import Controller
from controller.options import ControllerOptions
from controller.status import ControllerStatus

SYSTEM = "metallb-system"
SERVICES = "/api/v1/namespaces/default/services"
DEADLINE_S = 20.0


class Event(msgspec.Struct):
    reason: str
    type: str
    message: str
    involvedObject: dict[str, Any]  # noqa: N815  (the API's own name)
    source: dict[str, str]


@dataclass
class Bench:
    """An API server, an administrator, and controllers that come and go."""

    server: ApiServer
    admin: ApiClient
    kubeconfig: Path
    stops: list[Callable[[], None]] = field(default_factory=list)

    async def config(self, addresses: str, *, first: bool = True) -> None:
        text = f"address-pools:\n- name: default\n  protocol: layer2\n  addresses: ['{addresses}']\n"
        body = {"metadata": {"name": "config"}, "data": {"config": text}}
        path = f"/api/v1/namespaces/{SYSTEM}/configmaps"
        if first:
            await self.admin.create(path, body, msgspec.Raw)
        else:
            await self.admin.patch(f"{path}/config", body, msgspec.Raw)

    async def service(self, name: str, **spec: Any) -> None:
        ports = [{"port": 80, "protocol": "TCP"}]
        body = {"metadata": {"name": name}, "spec": {"type": "LoadBalancer", "ports": ports, **spec}}
        await self.admin.create(SERVICES, body, msgspec.Raw)

    async def addresses(self) -> dict[str, list[str]]:
        services, _ = await self.admin.list(SERVICES, Service)
        return {
            each.metadata.name: [entry.ip for entry in each.status.load_balancer.ingress]
            for each in services
            if each.spec.type == "LoadBalancer"
        }

    async def addresses_become(self, expected: Mapping[str, list[str]]) -> None:
        async def equal() -> bool:
            return await self.addresses() == expected

        await until(equal)

    def status_writes(self) -> int:
        return self.server.audit.count(verbs=("update", "patch"), resource="services/status")


async def until(condition: Callable[[], Awaitable[bool]]) -> None:
    """Wait for a condition, within a deadline."""
    with anyio.fail_after(DEADLINE_S):
        while not await condition():  # noqa: ASYNC110  (conditions are answers of a server)
            await anyio.sleep(0.02)


@asynccontextmanager
async def controller(bench: Bench, **options: Any) -> AsyncIterator[Controller]:
    """A running controller; it is stopped as by SIGTERM."""
    made = Controller(
        ControllerOptions(namespace=SYSTEM, kubeconfig=str(bench.kubeconfig), version="test", **options)
    )
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(made.run)
        yield made
        made.stop()


async def status(made: Controller) -> ControllerStatus:
    return msgspec.json.decode(await made.status({}), type=ControllerStatus)


async def create(bench, *trees):
    for tree in trees:
        await bench.admin.create(KINDS[tree["kind"]].path(SYSTEM), tree, dict)


async def status_of(bench, kind, holds=bool):
    """The status of the one object of a kind, once something holds of it."""
    found = []

    async def there():
        items = (await bench.admin.get(kind.path(SYSTEM), dict))["items"]
        found[:] = [each["status"] for each in items if holds(each.get("status", {}))]
        return bool(found)

    await until(there)
    return found[0]


async def apply(bench: Bench, text: str) -> None:
    await Applier(bench.admin).apply(text)


async def says(made: Controller, condition: Callable[[ControllerStatus], object]) -> None:
    async def holds() -> bool:
        return bool(condition(await status(made)))

    await until(holds)
