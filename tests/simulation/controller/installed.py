"""Whole controllers and their Services on the embedded API server, with a pool of one address for each Service."""

import random
from collections.abc import Callable
from pathlib import Path

import anyio
import pytest

from chaos.lab.apiserver.server import ApiServer
from chaos.lab.apply import Applier
from chaos.lab.kubeconfig import write_private
from cluster.api.client import ApiClient
from controller.main import Controller
from controller.options import ControllerOptions

NAMESPACE = "metallb-system"
MANIFESTS = Path(__file__).parents[3] / "manifests"
SERVICES = 16
POOL = {
    "apiVersion": "metallb.io/v1beta1",
    "kind": "IPAddressPool",
    "metadata": {"name": "lan", "namespace": NAMESPACE},
    "spec": {"addresses": [f"198.18.1.1-198.18.1.{SERVICES}"]},
}


class Services:
    """Creates and deletes Services in the server's store, and checks every version that is stored."""

    def __init__(self, server: ApiServer, monkeypatch: pytest.MonkeyPatch) -> None:
        self.store = server.store
        self.kind = self.store.kinds.by_resource("services")
        self.addresses: dict[str, str | None] = {}
        self.wrongs: list[str] = []
        put = self.store.revisions.put

        def checked(resource, obj):
            if resource == "services":
                ingress = obj.get("status", {}).get("loadBalancer", {}).get("ingress")
                self.stored(obj["metadata"]["name"], ingress[0]["ip"] if ingress else None)
            return put(resource, obj)

        monkeypatch.setattr(self.store.revisions, "put", checked)

    def stored(self, name: str, address: str | None) -> None:
        before = self.addresses.pop(name, None)
        if before not in (None, address):
            self.wrongs.append(f"{name} went from {before} to {address}")
        if address and address in self.addresses.values():
            self.wrongs.append(f"{name} got {address}, which another Service has")
        self.addresses[name] = address

    def create(self, name: str) -> None:
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
        self.store.create(self.kind, "default", {"metadata": {"name": name}, "spec": spec})

    def delete(self, name: str) -> None:
        self.store.delete(self.kind, "default", name)
        del self.addresses[name]

    def unserved(self) -> list[str]:
        return [name for name, address in self.addresses.items() if not address]

    def untold(self) -> list[str]:
        events = [record.obj for record in self.store.revisions.records("events")]
        told = {event["involvedObject"]["name"] for event in events if event["reason"] == "IPAllocated"}
        return sorted(self.addresses.keys() - told)


async def none_left(left: Callable[[], list[str]], seconds: float) -> None:
    deadline = anyio.current_time() + seconds
    while left():
        assert anyio.current_time() < deadline, f"{left.__name__}: {left()}"
        await anyio.sleep(0.1)


async def install(server: ApiServer, kubeconfig: Path) -> None:
    write_private(kubeconfig, server.kubeconfig())
    async with ApiClient.from_kubeconfig(str(kubeconfig)) as admin:
        for what in (*(MANIFESTS / f"{name}.yaml" for name in ("namespace", "crds", "vipring")), POOL):
            await Applier(admin).apply(what)


def controller(pod: str, kubeconfig: Path, text: str, rng: random.Random) -> Controller:
    kubeconfig.write_text(text)
    options = ControllerOptions(
        namespace=NAMESPACE, kubeconfig=str(kubeconfig), version="test", pod_name=pod, require_lease=True
    )
    return Controller(options, rng=rng)
