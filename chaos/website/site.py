"""A lab with real kubelets, vipring's chart and the website."""

import contextlib
import os
import random
import shutil
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final, Literal

import anyio
import anyio.to_thread
import msgspec

from chaos import install, planned_owners
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.helm import SPEAKERS, Helm
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.lab.plan import CLIENT, FAR_CLIENT, ROUTED_POOL
from chaos.lab.settings import LabSettings
from chaos.lab.tools import run_tool
from chaos.routed import Routing, Way
from chaos.scenarios.acts.pods import renew_speakers, rolled
from chaos.stage import Stage, read_page, until
from chaos.website import objects
from chaos.website.objects import APP, BACK, CALLER, CLUSTER, FRONT, LOCAL, SITES, TRAEFIK
from cluster.objects import Pod

OWNER: Final = "n1"
"""It announces both of Traefik's addresses."""
_SECOND_OWNER: Final = "n2"
WITHIN_S: Final = 120.0
PROBING_S: Final = 3.0
"""A reporter marks only what has answered it before."""
_NODE_GRACE_S: Final = 50.0
"""Kubernetes' default since 1.32."""
_REPORTER_LABEL: Final = "runs-reporter"
_ROUTING: Final = Routing(protected=False, bfd=True)
_GRPC: Final = "/usr/lib/python3/dist-packages/grpc"
_TRAEFIKS: Final = f"/apis/apps/v1/namespaces/default/daemonsets/{TRAEFIK}"
_OUR_PODS: Final = f"/api/v1/namespaces/{install.NAMESPACE}/pods"


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """What runs where. Every node has Traefik, nginx and a Pod for clients."""

    nodes: int = 3
    reporters: tuple[str, ...] = ()
    """The nodes on which a reporter may run. Without any, the chart's value is off."""
    traefik_deployment: bool = False
    """Otherwise Traefik is a DaemonSet, whose Pods get no mark. Then only the relay avoids a dead one."""
    ordinary: bool = False
    """Each node runs the control plane, and there are many sites. All that follows needs this."""
    family: Family = Family.IPV4
    """Of the website's Services. The control plane always uses IPv4."""
    proxy_mode: Literal["nftables", "iptables"] = "nftables"
    etcd_election_s: float = 1.0
    api_vip: bool = False
    """kube-proxy reaches the API servers at an address of keepalived."""
    bgp: bool = False
    """The speakers announce by BGP with BFD to FRR, and the outside clients are behind that router."""
    grace_s: float | None = None
    """The chart's `speaker.connectionGracePeriod`, unless it has its default."""
    traefik: Path | None = None
    """The program, unless it is the one that the lab installs."""

    @property
    def marked_apps(self) -> tuple[str, ...]:
        """The workloads in `default` whose Pods the reporter marks."""
        return (APP, *[TRAEFIK] * self.traefik_deployment, *(FRONT, BACK) * self.ordinary)

    def settings(self) -> LabSettings:
        """Those of its lab."""
        return LabSettings(
            nodes=self.nodes,
            kubernetes="real",
            kubelet=True,
            ipv6=self.family is not Family.IPV4,
            api_in_client=False,
            node_grace_s=_NODE_GRACE_S,
            throttled_manager=True,
            stacked=self.ordinary,
            proxy_mode=self.proxy_mode,
            etcd_election_s=self.etcd_election_s,
            api_vip=self.api_vip,
            routers=(_ROUTING.router,) if self.bgp else (),
        )


class _Obstacle(msgspec.Struct):
    code: str
    message: str


class _ReporterStatus(msgspec.Struct):
    ready: bool
    obstacles: tuple[_Obstacle, ...] = ()
    marked: dict[str, tuple[str, ...]] = {}


class Site:
    """The running cluster. Its methods raise ChaosError, LabError or ClusterError."""

    def __init__(
        self, lab: Lab, layout: Layout, addresses: dict[str, str], spare_addresses: dict[str, str]
    ) -> None:
        self.lab = lab
        self.layout = layout
        self.addresses = addresses
        """By the name of their Service: LOCAL, CLUSTER, and those that the caller has asked for."""
        self.spare_addresses = spare_addresses
        """Those of `objects.entrances`, in the ordinary cluster."""
        self.stage = Stage(lab, Way(lab, _ROUTING) if layout.bgp else None)
        if self.stage.way is not None:
            self.stage.way.addresses = list(addresses.values())
        self.stage.daemon_set = SPEAKERS
        self.ring_is_fresh = True
        """False after a wrong verdict, which makes the next ones on that node slower."""
        self.seed = int(os.environ.get("VIPRING_SEED") or random.SystemRandom().randrange(1_000_000))
        self.rng = random.Random(self.seed)
        self.deaths = 0
        self.last_cut = 0.0
        """When a node last lost its power or its links, in monotonic seconds."""
        self._off = ""
        self._traefik_flags: tuple[str, ...] = ()

    @property
    def outside(self) -> list[str]:
        """The words before a command that runs it on a client outside the cluster."""
        return self.lab.entrance((FAR_CLIENT if self.layout.bgp else CLIENT).name)

    @staticmethod
    def other_owner(node: str) -> str:
        """Another node that owns `spare_addresses`."""
        return _SECOND_OWNER if node == OWNER else OWNER

    async def power_off(self, node: str) -> float:
        """Cut a node's power until `boot`. Returns when, in monotonic seconds."""
        self._off = node
        self.deaths = self.deaths + 1
        self.last_cut = await self.lab.power_off(node)
        return self.last_cut

    async def boot(self) -> None:
        """Power on the node that is off, and wait until its Pods run again.

        Kubernetes may not have noticed its death.
        """
        node = self._off
        self._off = ""
        if not node:
            return
        booted = int(time.time())
        await self.lab.power_on(node)

        async def running() -> bool:
            await anyio.sleep(0.75)
            found = await self.lab.api.get(
                "/api/v1/pods", dict[str, Any], fieldSelector=f"spec.nodeName={node}"
            )
            return all(ready_after(pod, booted) for pod in found["items"])

        await until(f"the Pods on {node} do not start again", running, 2 * WITHIN_S)

    async def start_afresh(self) -> None:
        """Boot the node that is off, and replace all speakers if they have made a wrong verdict."""
        await self.boot()
        if not self.ring_is_fresh:
            await renew_speakers(self.stage, OWNER)
            self.ring_is_fresh = True

    async def set_traefik_flags(self, flags: tuple[str, ...]) -> None:
        """Replace all Traefiks at once, unless they have these flags."""
        if flags != self._traefik_flags:
            self._traefik_flags = flags
            command = objects.traefik_command(flags)
            steps = [
                {"op": "replace", "path": "/spec/template/spec/containers/0/command", "value": command},
                {
                    "op": "replace",
                    "path": "/spec/updateStrategy/rollingUpdate/maxUnavailable",
                    "value": "100%",
                },
            ]
            await self.lab.api.patch(_TRAEFIKS, steps, msgspec.Raw, "application/json-patch+json")
            await rolled(self.stage, _TRAEFIKS)

    async def pod(self, app: str, node: str) -> Pod:
        """The Pod of a workload such as APP on a node."""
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

    async def boot_and_settle(self) -> None:
        """Boot the node that is off, if any.

        Then wait until every node serves the website, and the reporters have had PROBING_S without an obstacle.
        """
        await self.boot()
        await self.stage.ring_is(self.lab.nodes, WITHIN_S)
        problem = ""
        since = time.monotonic()

        async def at_rest() -> bool:
            nonlocal problem, since
            if problem := await self._website_unrest() or await self._reporter_unrest():
                since = time.monotonic()
            await anyio.sleep(0.5)
            return time.monotonic() > since + PROBING_S

        try:
            await until("the cluster does not settle", at_rest, WITHIN_S)
        except ChaosError as error:
            raise ChaosError(f"{error}: {problem}") from None

    async def _website_unrest(self) -> str:
        for service in (APP, LOCAL, CALLER, *(FRONT, BACK, SITES[-1]) * self.layout.ordinary):
            if (ready := sorted(await self.stage.ready_nodes(service))) != list(self.lab.nodes):
                return f"the ready endpoints of {service} are on {ready}"
        if self.layout.ordinary and len(await self.stage.ready_nodes("kubernetes")) != len(self.lab.nodes):
            return "the Service kubernetes lacks an API server"
        if self.stage.way is not None:
            return await self.stage.way.unrest(self.lab.nodes)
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
            status = msgspec.json.decode(await read_page(self.lab, pod), type=_ReporterStatus)
            if not status.ready or status.obstacles or any(status.marked.values()):
                return f"the reporter on {pod.spec.node_name} says {msgspec.json.encode(status).decode()}"
        return ""


def keep_logs(lab: Lab, directory: Path) -> None:
    """Copy the output of all containers and of the control plane, and the records of the cases."""
    directory.mkdir(parents=True, exist_ok=True)
    for log in lab.run_dir.glob("logs/*/*/*/*.log"):
        node, pod, container, run = log.parts[-4:]
        with contextlib.suppress(FileNotFoundError):
            shutil.copyfile(log, directory / f"{node}-{pod.split('_')[1]}-{container}-{run}")
    for pattern in ("*.out", "*.jsonl"):
        for file in lab.run_dir.glob(pattern):
            shutil.copyfile(file, directory / file.name)
    for log in lab.run_dir.glob("n*/log/*.log"):
        shutil.copyfile(log, directory / f"{log.parts[-3]}-{log.name}")


def ready_after(pod: objects.Object, since: float) -> bool:
    """Whether a Pod's containers are ready, and have started at this wall-clock time or later."""
    return all(
        one.get("ready") and datetime.fromisoformat(one["state"]["running"]["startedAt"]).timestamp() >= since
        for one in pod["status"].get("containerStatuses", [{}])
    )


def processes(pod: Pod) -> list[int]:
    """The machine's pids of what runs in a Pod's containers.

    Only these have the Pod's /etc/hosts, whose path has its uid.
    """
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
    """Start a lab, and install everything.

    `logs` gets the logs at the end. Raises ChaosError, LabError or ClusterError.
    """
    async with running_website(layout, {install.image_name(): image}, logs) as site:
        await install_vipring(site)
        yield site


@contextlib.asynccontextmanager
async def running_website(
    layout: Layout, archives: Mapping[str, Path], logs: Path | None, more_services: Sequence[str] = ()
) -> AsyncIterator[Site]:
    """The same without a load balancer.

    The nodes import the `archives`. `more_services` get an address of OWNER too.
    """
    if not await anyio.Path("/usr/sbin/nginx").exists():
        raise ChaosError("nginx is missing; install it with: apt-get install nginx-light")
    if layout.ordinary and not await anyio.Path(_GRPC).exists():
        raise ChaosError("gRPC is missing; install it with: apt-get install python3-grpcio")
    if (traefik := layout.traefik) is None:
        traefik = await anyio.to_thread.run_sync(tool, "traefik")
    addresses, spare = await _plan_addresses(layout, (LOCAL, CLUSTER, *more_services))
    async with Lab(layout.nodes, settings=layout.settings(), archives=archives) as lab:
        site = Site(lab, layout, addresses, spare)
        try:
            await _install_website(site, traefik)
            yield site
        finally:
            if logs is not None:
                keep_logs(lab, logs)


async def _plan_addresses(layout: Layout, names: Sequence[str]) -> tuple[dict[str, str], dict[str, str]]:
    """`Site.addresses` for these Services, and `Site.spare_addresses`."""
    if layout.bgp:
        return dict(zip(names, map(str, ROUTED_POOL.hosts()), strict=False)), {}
    wanted = {OWNER: list(names)}
    for owner in (OWNER, _SECOND_OWNER) if layout.ordinary else ():
        wanted.setdefault(owner, []).extend(objects.entrances(owner))
    nodes = layout.settings().plan().names
    found: dict[str, str] = {}
    for owner, services in wanted.items():
        planned = await planned_owners.services_of_one(nodes, len(services), layout.family, owner=owner)
        found |= {name: address for name, (address,) in zip(services, planned.values(), strict=True)}
    named = {name: found[name] for name in names}
    others = {name: address for name, address in found.items() if name not in named}
    return named, others


async def _install_website(site: Site, traefik: Path) -> None:
    layout = site.layout
    if layout.family is not Family.IPV4 and not site.lab.settings.ipv6:
        raise ChaosError("this case needs a kernel with IPv6")
    wanted = [
        *objects.traefik(traefik, site.addresses, layout.nodes if layout.traefik_deployment else None),
        *objects.application(layout.nodes, ipv6=site.lab.settings.ipv6, sticky=not layout.ordinary),
        *(objects.sites(layout.nodes) if layout.ordinary else ()),
    ]
    for owner in (OWNER, _SECOND_OWNER) if site.spare_addresses else ():
        wanted += objects.entrance_services(owner, site.spare_addresses)
    for one in wanted:
        if one["kind"] == "Service":
            one["spec"] |= layout.family.service
    await site.lab.apply(wanted)


async def install_vipring(site: Site) -> None:
    """The chart, with the layout's reporters, and the pool."""
    lab = site.lab
    values = []
    for node in site.layout.reporters:
        await lab.api.patch(
            f"/api/v1/nodes/{node}", {"metadata": {"labels": {_REPORTER_LABEL: "here"}}}, msgspec.Raw
        )
        values = ["--set=reporter.enabled=true", f"--set=reporter.nodeSelector.{_REPORTER_LABEL}=here"]
    if site.layout.grace_s is not None:
        values.append(f"--set=speaker.connectionGracePeriod={site.layout.grace_s:g}s")
    await lab.apply(install.manifest("namespace.yaml"))
    await Helm(lab, "helm4").upgrade("--install", *values)
    pool = [_ROUTING.config()] if site.layout.bgp else install.resources(*site.layout.family.wide_pool)
    await lab.apply(pool)
