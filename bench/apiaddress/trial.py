"""A lab with three servers and a worker, in which vipring and keepalived each keep an address on the first server.

All functions raise ChaosError, LabError or ClusterError.
"""

import contextlib
import json
import os
import sys
import time
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any, Final

import anyio
import yaml

from bench.apiaddress.results import KEEPALIVED, TIMEOUT_S, VIPRING, Result, is_lost, outage
from bench.facts import ROOT
from chaos import install, released
from chaos.helm import Helm, build_image
from chaos.instruments.webclient import Client
from chaos.lab.lab import Lab
from chaos.lab.plan import API_PORT, API_VIP, CLIENT
from chaos.lab.settings import LabSettings
from chaos.lab.tools import run_tool
from chaos.stage import until
from chaos.website import clients
from chaos.website.site import keep_logs
from cluster.annotations import CONTROL_PLANE
from cluster.api.client import ApiClient

SERVERS: Final = ("n1", "n2", "n3")
OWNER, SUCCESSOR, _ = SERVERS
WORKER: Final = "n4"
ADDRESS: Final = "198.18.1.7"
"""Its election ranks the servers in the order of their names, as keepalived's priorities do."""
VALUES: Final = ("--set=reporter.enabled=true", f"--set=apiServer.address={ADDRESS}")
WITHIN_S: Final = 240.0
_PAGE: Final = ROOT / "docs" / "reference/api-address.md"
_PAGES_ADDRESS: Final = "192.168.1.10"
_PER_S: Final = 4
_CALM_S: Final = 5.0
_GRACEFUL: Final = ("--shutdown-delay-duration=10s", "--shutdown-send-retry-after=true")
_SETTINGS: Final = LabSettings(
    kubernetes="real",
    kubelet=True,
    stacked=True,
    workers=1,
    ipv6=False,
    node_grace_s=50,
    proxy_mode="iptables",
    api_vip=True,
    api_vip_check=True,
    api_addresses=(ADDRESS,),
    # k3s allows no anonymous request either.
    api_flags=("--anonymous-auth=false", *_GRACEFUL),
)


def pages_objects() -> list[dict[str, Any]]:
    """The pool and the advertisement of the manual's page, for ADDRESS."""
    text = _PAGE.read_text(encoding="utf-8").split("```yaml")[1].split("```")[0]
    return list(yaml.safe_load_all(text.replace(_PAGES_ADDRESS, ADDRESS)))


class Trial:
    """The running lab and its clients. `results` gets a row from each call of `measure`."""

    def __init__(self, lab: Lab, running: clients.Clients, results: list[Result]) -> None:
        self.lab = lab
        self._clients = running
        self._results = results

    async def run(self, host: str, *command: str, given: str = "") -> str:
        """Run a program in a host's network namespace, and return its output."""
        return await run_tool([*self.lab.entrance(host), *command], given)

    async def kubectl(self, *arguments: str) -> str:
        """Run kubectl in the client's network namespace, against the last server."""
        server = f"--server=https://{self.lab.node_address(SERVERS[-1])}:{API_PORT}"
        command = ["kubectl", f"--kubeconfig={self.lab.kubeconfig}", f"--cache-dir={self.lab.run_dir}/cache"]
        return await self.run(CLIENT.name, *command, server, *arguments)

    async def findings(self) -> set[str]:
        """The ids of what `vipring doctor` finds."""
        doctor = [sys.executable, "-m", "vipring", "doctor", f"--kubeconfig={self.lab.kubeconfig}", "--json"]
        said = await run_tool([*self.lab.entrance(CLIENT.name), *doctor], allowed=(0, 1, 2))
        document, _ = json.JSONDecoder().raw_decode(said, said.index("{"))
        return {found["id"] for found in document["findings"]}

    async def is_at(self, address: str, node: str) -> bool:
        """Whether the client sends its packets for an address to this node."""
        return self.lab.node_mac(node) in await self.run(CLIENT.name, "ip", "neighbour", "show", address)

    async def settle(self, owner: str = OWNER) -> None:
        """Wait until every Pod and server is ready, both addresses are in place, and no request is lost."""

        async def is_calm() -> bool:
            now = time.monotonic()
            recent = [request for request in self._clients.requests() if request.started > now - _CALM_S]
            return (
                not any(map(is_lost, recent))
                and await self.is_at(ADDRESS, owner)
                and await self.is_at(str(API_VIP), OWNER)
                and await _is_whole(self.lab.api)
            )

        began = time.monotonic()
        await self.lab.wait(is_calm, WITHIN_S, "a settled cluster")
        print(f"  settled after {time.monotonic() - began:.0f} s", flush=True)

    def moves(self) -> int:
        """How often a speaker has become the owner of the address."""
        count = 0
        for node in SERVERS:
            for path in self.lab.container_logs(node, "speaker"):
                lines = path.read_text(encoding="utf-8", errors="replace").replace(" ", "").splitlines()
                count += sum(ADDRESS in line and f'"owner":"{node}"' in line for line in lines)
        return count

    @contextlib.asynccontextmanager
    async def measure(self, event: str) -> AsyncIterator[Result]:
        """Judge the requests that begin inside the block. The result is complete after the block."""
        result = Result(event, {}, 0, 0.0)
        moves = self.moves()
        since = time.monotonic()
        yield result
        ended = time.monotonic()
        result.load = os.getloadavg()[0]
        await anyio.sleep(TIMEOUT_S)
        result.moves = self.moves() - moves
        for name in (VIPRING, KEEPALIVED):
            result.outages[name] = outage(self._clients.requests(), name, since, ended)
        self._results.append(result)
        outages = "; ".join(f"{name}: {found}" for name, found in result.outages.items())
        print(f"  {event}: {outages}; load {result.load:.0f}", flush=True)


async def _is_whole(api: ApiClient) -> bool:
    """Whether all of vipring's Pods are ready, and the address's slice lists all servers as ready."""
    pods = await api.get(f"/api/v1/namespaces/{install.NAMESPACE}/pods", dict[str, Any])
    path = f"/apis/discovery.k8s.io/v1/namespaces/{install.NAMESPACE}/endpointslices/vipring-api"
    endpoints = (await api.get(path, dict[str, Any]))["endpoints"]
    return sum(endpoint["conditions"]["ready"] for endpoint in endpoints) == len(SERVERS) and all(
        any(
            condition["type"] == "Ready" and condition["status"] == "True"
            for condition in pod["status"].get("conditions", ())
        )
        for pod in pods["items"]
        if pod["status"]["phase"] != "Succeeded"
    )


async def _install(lab: Lab, commit: str | None, values: Sequence[str]) -> None:
    """Follow the manual's page, with the labels that kubeadm gives its servers. The worker then uses the address."""
    labels = {CONTROL_PLANE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
    await lab.apply(
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node, "labels": labels}} for node in SERVERS
    )
    await lab.apply(install.manifest("namespace.yaml"))
    await lab.apply(install.manifest("crds.yaml"))
    await lab.apply(pages_objects())
    await Helm(lab, "helm3").upgrade("--install", "--take-ownership", *VALUES, *values, commit=commit)
    await until("vipring's Pods and the slice", lambda: _is_whole(lab.api), WITHIN_S)
    await lab.use_api_server(WORKER, ADDRESS)


@contextlib.asynccontextmanager
async def running_trial(
    image: Path,
    results: list[Result],
    logs: Path | None,
    commit: str | None = None,
    values: Sequence[str] = (),
) -> AsyncIterator[Trial]:
    """Start the lab, vipring and the clients. `logs` gets the lab's logs at the end.

    With `commit`, that release is installed, and `image` waits on the nodes for an upgrade.
    `values` are further arguments of Helm's installation.
    """
    archives = {install.image_name(): image}
    if commit is not None:
        repository, _, _ = install.image_name().rpartition(":")
        archives[f"{repository}:v{released.VERSIONS[commit]}"] = await build_image(commit)
    async with Lab(len(SERVERS) + 1, settings=_SETTINGS, archives=archives) as lab:
        try:
            await _install(lab, commit, values)
            token = yaml.safe_load(lab.kubeconfig.read_text(encoding="utf-8"))["users"][0]["user"]["token"]
            # Reading an object needs etcd, which /version and /livez do not.
            path = "/api/v1/namespaces/default"
            listed = [
                Client(name, address, API_PORT, per_s=_PER_S, patient=True, path=path, token=token)
                for name, address in {VIPRING: ADDRESS, KEEPALIVED: str(API_VIP)}.items()
            ]
            places = {CLIENT.name: (lab.entrance(CLIENT.name), listed)}
            async with clients.running(lab.run_dir, places) as running:
                yield Trial(lab, running, results)
        finally:
            if logs is not None:
                keep_logs(lab, logs)
