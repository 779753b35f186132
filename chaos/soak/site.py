"""The soak's cluster, and what it should run.

It is a lab with Kubernetes' own API server, controller manager and kube-proxy.
"""

import contextlib
import itertools
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping
from typing import Any, Final

import anyio
import msgspec
from anyio.abc import Process
from anyio.streams.buffered import BufferedByteReceiveStream

from chaos import install
from chaos.errors import ChaosError
from chaos.instruments import backend
from chaos.lab.errors import LabError
from chaos.lab.lab import Lab
from chaos.lab.node.uptime import FRESH_BOOTS
from chaos.lab.plan import CLIENT, DATA_NETWORK, DATA_NETWORK6, FAR_CLIENT, OBSERVER, STRANGER
from chaos.lab.pods.images import source_root
from chaos.lab.settings import LabSettings, Program
from chaos.routed import Routing, Way
from chaos.soak import client, objects
from chaos.soak.objects import DEFAULT, NODES, SYSTEM, Backend, Spec
from chaos.stage import Stage
from cluster.errors import ClusterError

_API_AWAY_S: Final = 90.0
_START_S: Final = 240.0
_SETTINGS: Final = LabSettings(
    nodes=len(NODES),
    kubernetes="real",
    routers=("frr",),
    api_in_client=False,
    volume_sync_s=10,
    # The kubelet's backoff would reach five minutes, because the soak kills containers again and again.
    restart_s=1,
    restart_backoff_s=1,
    restart_backoff_max_s=4,
    images={objects.IMAGE: Program((sys.executable, "-I", "-S", backend.__file__))},
)


class Client:
    """The process of chaos/soak/client.py in one host."""

    def __init__(self, process: Process) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self._requests = process.stdin
        self._answers = BufferedByteReceiveStream(process.stdout)

    async def ask[T](self, request: client.Request, answer: type[T]) -> T:
        """Send a request, and wait for its answer. Only one task may ask at a time."""
        await self._requests.send(msgspec.json.encode(request) + b"\n")
        return msgspec.json.decode(await self._answers.receive_until(b"\n", 1 << 24), type=answer)


class Site:
    """The running cluster, and the state that it has to reach when all faults have ended."""

    def __init__(self, lab: Lab, clients: Mapping[str, Client]) -> None:
        self.lab = lab
        self.stage = Stage(lab)
        self.clients = clients
        self.services: dict[str, Spec] = {}
        self.backends: dict[str, Backend] = {}
        self.routed = False
        """Whether BGP and the reporter are installed."""
        self.renumbered: set[str] = set()
        """The Services that this round has given a reason to change their addresses."""
        self.booted_at: dict[str, float] = {}
        """When each node last got its power back, in monotonic seconds."""
        self.locks = defaultdict[str, anyio.Lock](anyio.Lock)
        """Actions that must not overlap take the lock of their subject."""
        self.numbers = itertools.count(1)
        """For names that must be new."""

    async def request(self, method: str, path: str, body: object = None) -> Any:
        """The answer of the API server, or None for 404 and 409. It is repeated while the server is away."""
        data = None if body is None else msgspec.json.encode(body)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        deadline = time.monotonic() + _API_AWAY_S
        while True:
            try:
                return msgspec.json.decode(await self.lab.api.raw(method, path, data, kind))
            except ClusterError as error:
                if error.status in (404, 409):
                    return None
                if self.locks["api"].locked():
                    # A restart of the server has its own time limit, and a round may have several.
                    deadline = time.monotonic() + _API_AWAY_S
                # Only an invalid request is final. A server that has just started answers 401 or 403.
                if error.status in (400, 422) or time.monotonic() > deadline:
                    raise
            await anyio.sleep(0.5)

    async def items(self, path: str) -> list[Any]:
        """All objects of a collection, as JSON. Raises ClusterError."""
        return (await self.lab.api.list(path, dict[str, Any]))[0]

    async def shell(self, host: str, script: str) -> str:
        """Run a script in a host's network namespace. Raises LabError if it fails."""
        status, output = await self.lab.run(host, ["sh", "-ec", script])
        if status:
            raise LabError(f"{script} on {host or 'the switch'}: {output.strip()}")
        return output

    async def vipring(self, *words: str) -> Any:
        """The JSON of a command that only talks to the API server. Raises ChaosError if it prints none."""
        command = [sys.executable, "-m", "vipring", *words, "--json", f"--kubeconfig={self.lab.kubeconfig}"]
        done = await anyio.run_process(command, cwd=source_root(), check=False)
        try:
            return msgspec.json.decode(done.stdout)
        except msgspec.DecodeError:
            raise ChaosError(f"vipring {words[0]} failed: {done.stderr.decode()[-300:]}") from None

    async def put_service(self, key: str, spec: Spec, *, load_balancer: bool = True) -> None:
        """Create or change a Service."""
        self.services[key] = spec
        patch = objects.service(key, spec, load_balancer=load_balancer)
        if await self.request("PATCH", service_path(key), patch) is None:
            await self.request("POST", service_path(key).rpartition("/")[0], objects.without_none(patch))

    async def delete_service(self, key: str) -> None:
        """Delete a Service."""
        del self.services[key]
        await self.request("DELETE", service_path(key))

    async def add_backend(self, wanted: Backend) -> None:
        """Create a Pod with a new name."""
        name = f"backend-{wanted.node}-{next(self.numbers)}"
        self.backends[name] = wanted
        await self.request("POST", f"/api/v1/namespaces/{wanted.namespace}/pods", objects.pod(name, wanted))

    async def delete_backend(self, name: str) -> Backend:
        """Delete a Pod, and return what it was."""
        gone = self.backends.pop(name)
        await self.request("DELETE", f"/api/v1/namespaces/{gone.namespace}/pods/{name}")
        return gone

    def endpoints(self, key: str) -> dict[str, str]:
        """The node of each Pod that a Service selects."""
        return {
            name: each.node
            for name, each in self.backends.items()
            if key.startswith(f"{each.namespace}/") and (each.few or not self.services[key].few)
        }

    async def patch_node(self, node: str, patch: object) -> None:
        """Change a Node, unless it is deleted at this moment."""
        await self.request("PATCH", f"/api/v1/nodes/{node}", patch)

    async def delete_speaker(self, node: str) -> None:
        """Delete a speaker's Pod, as a rolling update does."""
        for pod in (await self.request("GET", f"/api/v1/{SYSTEM}/pods"))["items"]:
            if (pod["metadata"]["labels"]["component"], pod["spec"].get("nodeName")) == ("speaker", node):
                await self.request("DELETE", f"/api/v1/{SYSTEM}/pods/{pod['metadata']['name']}")

    async def add_bgp_and_reporter(self) -> None:
        """Add a router, routed Services and the reporter to the running cluster."""
        self.routed = True
        await Way(self.lab, Routing()).list_all_but(())
        await self.lab.apply(objects.bgp_resources())
        await self.lab.apply(install.manifest("reporter.yaml"))
        for key, spec in objects.BGP_SERVICES.items():
            await self.put_service(key, spec)


def service_path(key: str) -> str:
    """The API's path of the Service `namespace/name`."""
    return "/api/v1/namespaces/{}/services/{}".format(*key.split("/"))


def source_through(node: str, address: str) -> str:
    """The stranger's source address whose packets to `address` go to this node, whoever owns it."""
    return str((DATA_NETWORK6 if ":" in address else DATA_NETWORK)[48 + NODES.index(node)])


async def _route_through_each_node(site: Site) -> None:
    for node in site.lab.plan.nodes:
        for via, network in ((node.address, DATA_NETWORK), (node.address6, DATA_NETWORK6)):
            ip = f"ip -{via.version}"
            source = source_through(node.name, str(via))
            table = 100 + node.index
            await site.shell(
                STRANGER.name,
                f"{ip} address add {source}/{network.prefixlen} dev eth0 {'nodad' * (via.version == 6)}\n"
                f"{ip} route add default via {via} dev eth0 onlink table {table}\n"
                f"{ip} route add {via} dev eth0 table {table}\n"
                f"{ip} rule add from {source} table {table}",
            )


async def _install(site: Site) -> None:
    lab = site.lab
    await lab.apply(install.manifest("namespace.yaml"))
    await lab.apply(install.manifest("crds.yaml"))
    await lab.apply([install.secret(install.random_key()), *objects.layer2_resources()])
    # So the two controllers run on the first two nodes, of which one is spared.
    for node in NODES[2:]:
        await site.stage.cordon(node, True)
    await lab.apply(install.vipring(["--reset-connections"]))
    for node in NODES:
        await site.add_backend(Backend(DEFAULT, node, few=node in NODES[1:3]))
    for key, spec in objects.LAYER2_SERVICES.items():
        await site.put_service(key, spec)
    await site.stage.ring_is(NODES, _START_S)
    for node in NODES[2:]:
        await site.stage.cordon(node, False)
    (lab.run_dir / FRESH_BOOTS).touch()


@contextlib.asynccontextmanager
async def running_site() -> AsyncIterator[Site]:
    """Start the lab and install vipring, for layer 2 only. Raises ChaosError, LabError or ClusterError."""
    async with Lab(len(NODES), settings=_SETTINGS) as lab, contextlib.AsyncExitStack() as stack:
        clients = {}
        for host in (CLIENT, FAR_CLIENT, OBSERVER, STRANGER):
            command = ["setpriv", "--pdeathsig", "KILL", sys.executable, "-m", client.__name__]
            process = await anyio.open_process(
                [*lab.entrance(host.name), *command], stderr=None, cwd=source_root(), start_new_session=True
            )
            clients[host.name] = Client(await stack.enter_async_context(process))
        site = Site(lab, clients)
        await _route_through_each_node(site)
        await _install(site)
        yield site
