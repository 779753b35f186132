"""A lab with real kubelets, vipring's chart and the website."""

from __future__ import annotations

import contextlib
import shutil
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import anyio
import anyio.to_thread
import msgspec

from chaos import install, planned_owners
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.helm import SPEAKERS, Helm
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.lab.network.switch import SWITCH
from chaos.lab.settings import LabSettings
from chaos.lab.tools import run_tool
from chaos.stage import STATUS_PORT, Stage, until
from chaos.website import apiproxy, objects
from chaos.website.objects import APP, CALLER, CLUSTER, LOCAL, TRAEFIK
from cluster.objects import Pod

OWNER: Final = "n1"
"""It announces both of Traefik's addresses."""
WITHIN_S: Final = 120.0
PROBING_S: Final = 3.0
"""A reporter marks only what has answered it before."""
_NODE_GRACE_S: Final = 50.0
"""Kubernetes' default since 1.32."""
_REPORTER_LABEL: Final = "runs-reporter"
_OUR_PODS: Final = f"/api/v1/namespaces/{install.NAMESPACE}/pods"


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """What runs where. Every node has Traefik and nginx, and the last one has the Pod that calls ClusterIPs."""

    nodes: int = 3
    reporters: tuple[str, ...] = ()
    """The nodes on which a reporter may run. Without any, the chart's value is off."""
    traefik_deployment: bool = False
    """Otherwise Traefik is a DaemonSet, whose Pods get no mark. Then only the relay avoids a dead one."""
    control_plane: bool = False
    """OWNER has the controller manager's leader, and all of vipring's connections to the API server pass its proxy."""
    traefik_watches_owner: bool = False
    """With `control_plane`, Traefik's connections pass that proxy too."""


class _Obstacle(msgspec.Struct):
    code: str
    message: str


class _ReporterStatus(msgspec.Struct):
    ready: bool
    obstacles: tuple[_Obstacle, ...] = ()
    marked: dict[str, tuple[str, ...]] = {}


class Site:
    """The running cluster. Its methods raise ChaosError, LabError or ClusterError."""

    def __init__(self, lab: Lab, layout: Layout, addresses: dict[str, str]) -> None:
        self.lab = lab
        self.layout = layout
        self.addresses = addresses
        """By the name of their Service: LOCAL, CLUSTER, and those that the caller has asked for."""
        self.stage = Stage(lab)
        self.stage.daemon_set = SPEAKERS
        self.ring_is_fresh = True
        """False after a wrong verdict, which makes the next ones on that node slower."""

    async def pod(self, app: str, node: str) -> Pod:
        """The Pod of APP, TRAEFIK or CALLER on a node."""
        for pod in await self.stage.pods(f"app={app}"):
            if pod.spec.node_name == node:
                return pod
        raise ChaosError(f"{node} has no Pod of {app}")

    async def reporters(self) -> list[Pod]:
        """The reporters' Pods that are not being deleted."""
        pods, _ = await self.lab.api.list(_OUR_PODS, Pod, label_selector="component=reporter")
        return [pod for pod in pods if pod.metadata.deletion_timestamp is None]

    async def cluster_ip(self, service: str) -> str:
        """The ClusterIP of a Service in `default`."""
        found = await self.lab.api.get(f"/api/v1/namespaces/default/services/{service}", dict[str, Any])
        return str(found["spec"]["clusterIP"])

    async def settled(self) -> None:
        """Wait until the website is served from every node, and the reporters have had PROBING_S without an obstacle."""
        await self.stage.ring_is(self.lab.nodes, WITHIN_S)
        problem, since = "", time.monotonic()

        async def at_rest() -> bool:
            nonlocal problem, since
            if problem := await self._website_unrest() or await self._reporter_unrest():
                since = time.monotonic()
            await anyio.sleep(0.25)
            return time.monotonic() > since + PROBING_S

        try:
            await until("the cluster does not settle", at_rest, WITHIN_S)
        except ChaosError as error:
            raise ChaosError(f"{error}: {problem}") from None

    async def _website_unrest(self) -> str:
        for service in (APP, LOCAL):
            if (ready := sorted(await self.stage.ready_nodes(service))) != list(self.lab.nodes):
                return f"the ready endpoints of {service} are on {ready}"
        for node, view in (await self.stage.statuses(self.lab.nodes)).items():
            if (owners := {view.owner(address) for address in self.addresses.values()}) != {OWNER}:
                return f"the speaker on {node} takes {owners} for the owners"
            if any(one.state != "proven" for one in view.relay.neighbours):
                return f"the relay on {node} has not proven its neighbours"
        return ""

    async def _reporter_unrest(self) -> str:
        pods = await self.reporters()
        if (nodes := sorted(pod.spec.node_name for pod in pods)) != sorted(self.layout.reporters):
            return f"the reporters are on {nodes}"
        for pod in pods:
            if not pod.status.pod_ip:
                return f"{pod.metadata.name} has no address"
            path = f"{_OUR_PODS}/{pod.metadata.name}:{STATUS_PORT}/proxy/status"
            status = await self.lab.api.get(path, _ReporterStatus)
            if not status.ready or status.obstacles or any(status.marked.values()):
                return f"the reporter on {pod.spec.node_name} says {msgspec.json.encode(status).decode()}"
        return ""

    def keep_logs(self, directory: Path) -> None:
        """Copy the output of all containers and of the control plane, and the records of the cases."""
        directory.mkdir(parents=True, exist_ok=True)
        for log in self.lab.run_dir.glob("logs/*/*/*/*.log"):
            node, pod, _, run = log.parts[-4:]
            with contextlib.suppress(FileNotFoundError):
                shutil.copyfile(log, directory / f"{node}-{pod.split('_')[1]}-{run}")
        for pattern in ("*.out", "*.jsonl"):
            for file in self.lab.run_dir.glob(pattern):
                shutil.copyfile(file, directory / file.name)


def processes(pod: Pod) -> list[int]:
    """The machine's pids of what runs in a Pod's containers. Only these have the Pod's /etc/hosts, whose path has its uid."""
    found = []
    for mounts in Path("/proc").glob("[0-9]*/mountinfo"):
        with contextlib.suppress(OSError):
            if f"/pods/{pod.metadata.uid}/etc-hosts /etc/hosts ".encode() in mounts.read_bytes():
                found.append(int(mounts.parent.name))
    return sorted(found)


def entrance(pod: Pod) -> list[str]:
    """The words before a command that runs it in a Pod's network namespace. Raises ChaosError."""
    if not (pids := processes(pod)):
        raise ChaosError(f"the Pod {pod.metadata.name} does not run")
    return ["nsenter", f"--net=/proc/{pids[0]}/ns/net"]


async def add_addresses(pod: Pod, addresses: Iterable[str]) -> None:
    """Give a Pod more addresses of its node's Pod network. Raises ChaosError or LabError."""
    script = "".join(f"addr replace {address}/24 dev eth0\n" for address in addresses)
    await run_tool([*entrance(pod), "ip", "-batch", "-"], script)


@contextlib.asynccontextmanager
async def running_site(layout: Layout, image: Path, logs: Path | None = None) -> AsyncIterator[Site]:
    """Start a lab, and install everything. `logs` gets the logs at the end. Raises ChaosError, LabError or ClusterError."""
    async with running_website(layout, {install.image_name(): image}, logs) as site:
        await install_vipring(site)
        yield site


@contextlib.asynccontextmanager
async def running_website(
    layout: Layout, archives: Mapping[str, Path], logs: Path | None, more_services: Sequence[str] = ()
) -> AsyncIterator[Site]:
    """The same without a load balancer. The nodes import the `archives`. `more_services` get an address of OWNER too."""
    if not await anyio.Path("/usr/sbin/nginx").exists():
        raise ChaosError("nginx is missing; install it with: apt-get install nginx-light")
    traefik = await anyio.to_thread.run_sync(tool, "traefik")
    settings = LabSettings(
        nodes=layout.nodes,
        kubernetes="real",
        kubelet=True,
        ipv6=False,
        api_in_client=False,
        node_grace_s=_NODE_GRACE_S,
        managers=(OWNER, SWITCH) if layout.control_plane else (SWITCH,),
    )
    services = (LOCAL, CLUSTER, *more_services)
    planned = await planned_owners.services_of_one(settings.plan().names, len(services), owner=OWNER)
    addresses = {name: address for name, (address,) in zip(services, planned.values(), strict=True)}
    async with Lab(layout.nodes, settings=settings, archives=archives) as lab:
        site = Site(lab, layout, addresses)
        try:
            await _install_website(site, traefik)
            yield site
        finally:
            if logs is not None:
                site.keep_logs(logs)


async def _install_website(site: Site, traefik: Path) -> None:
    lab, layout = site.lab, site.layout
    if layout.control_plane:
        await apiproxy.start(lab)
        await apiproxy.lead_to(lab, [OWNER if layout.traefik_watches_owner else lab.nodes[-1]])
    replicas = layout.nodes if layout.traefik_deployment else None
    caller = objects.sleeper(CALLER, lab.nodes[-1], {"app": CALLER})
    await lab.apply(
        [*objects.traefik(traefik, site.addresses, replicas), *objects.application(layout.nodes), caller]
    )
    if layout.control_plane:

        async def watching() -> bool:
            node = OWNER if layout.traefik_watches_owner else lab.nodes[-1]
            sources = [pod.status.pod_ip for pod in await site.stage.pods(f"app={TRAEFIK}")]
            connected = [one for one in sources if one and await apiproxy.connections(lab, node, one)]
            return len(connected) == layout.nodes

        await until("Traefik does not connect to the API server", watching, WITHIN_S)
        await apiproxy.lead_to(lab, [OWNER])


async def install_vipring(site: Site) -> None:
    """The chart, with the layout's reporters, and the pool."""
    lab, values = site.lab, []
    for node in site.layout.reporters:
        await lab.api.patch(
            f"/api/v1/nodes/{node}", {"metadata": {"labels": {_REPORTER_LABEL: "here"}}}, msgspec.Raw
        )
        values = ["--set=reporter.enabled=true", f"--set=reporter.nodeSelector.{_REPORTER_LABEL}=here"]
    await lab.apply(install.manifest("namespace.yaml"))
    await Helm(lab, "helm4").upgrade("--install", *values)
    await lab.apply(install.resources(*Family.IPV4.wide_pool))
