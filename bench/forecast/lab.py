"""Plays one set-up under real kubelets. All functions raise ChaosError, LabError or ClusterError."""

import sys
import time
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread
from msgspec.structs import replace

from bench.compare.metallb import MetalLB
from bench.facts import ROOT
from bench.forecast import shapes
from bench.forecast.results import Measured, Run
from bench.forecast.shapes import SINGLES, Setup
from chaos import install, planned_owners
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.helm import Helm
from chaos.instruments.webclient import Client
from chaos.kubectl import Kubectl
from chaos.lab.kubeconfig import write_private
from chaos.lab.kubernetes.audit import AuditLog
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.lab.plan import CLIENT, DATA_NETWORK, FAR_CLIENT, ROUTED_POOL
from chaos.lab.tools import run_tool, tool_environment
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.stage import until
from chaos.website import clients, forecasts, objects, steering
from chaos.website.objects import CLUSTER, LOCAL
from chaos.website.site import OWNER, WITHIN_S, Layout, Site, keep_logs

_SOURCES: Final = [str(DATA_NETWORK[number]) for number in range(140, 190)]
"""Clients with session affinity. The relay fails about one in nine of them."""
_PORTS: Final = 2500
_PER_S: Final = 10
_CLEAN_S: Final = 15.0
"""No request may fail for so long before a cut, and after it."""


async def play(
    setup: Setup, run: Run, archives: Mapping[str, Path], metallb: MetalLB | None, logs: Path | None
) -> None:
    """Fill `run`. `logs` also gets a support bundle from before each cut."""
    layout = Layout(nodes=setup.nodes)
    routers = ("frr",) if setup.routed else ()
    settings = replace(
        layout.settings(), stacked=setup.lone_server, lone_server=setup.lone_server, routers=routers
    )
    names = [LOCAL, *(each.name for each in setup.shapes if not each.site and not each.routed)]
    planned = await planned_owners.services_of_one(settings.plan().names, len(names), owner=OWNER)
    addresses = {name: address for name, (address,) in zip(names, planned.values(), strict=True)}
    addresses |= {each.name: str(ROUTED_POOL[1]) for each in setup.shapes if each.routed}
    async with Lab(setup.nodes, settings=settings, archives=archives) as lab:
        trial = _Trial(Site(lab, layout, addresses, {}), setup, run, logs)
        try:
            await trial.install(metallb)
            found = await trial.cut()
            if setup.steps:
                await trial.apply(found.steps)
                await trial.cut()
        finally:
            if logs is not None:
                keep_logs(lab, logs)


class _Trial:
    def __init__(self, site: Site, setup: Setup, run: Run, logs: Path | None) -> None:
        self._site = site
        self._lab = site.lab
        self._setup = setup
        self._run = run
        self._logs = logs
        self._kubectl = Kubectl(site.stage, lambda _: None).run
        self._singles = {each.app for each in setup.shapes}.intersection(SINGLES)

    async def install(self, metallb: MetalLB | None) -> None:
        site = self._site
        lab = self._lab
        setup = self._setup
        program = await anyio.to_thread.run_sync(tool, "traefik")
        traefik = objects.traefik(program, {**site.addresses, CLUSTER: ""}, None)
        await lab.apply(each for each in traefik if each["metadata"]["name"] != CLUSTER)
        await lab.apply(objects.application(setup.nodes, sticky=False))
        await lab.apply(
            one for each in setup.shapes for one in shapes.objects_of(each, site.addresses, setup.nodes)
        )
        if setup.metallb:
            await metallb.install(site)
        else:
            await lab.apply(install.manifest("namespace.yaml"))
            await Helm(lab, "helm4").upgrade("--install", *["--set=reporter.enabled=true"] * setup.reporter)
            await lab.apply(shapes.configuration(setup, Family.IPV4.wide_pool))
        script = "".join(f"addr add {each}/{DATA_NETWORK.prefixlen} dev eth0\n" for each in _SOURCES)
        await run_tool([*lab.entrance(CLIENT.name), "ip", "-batch", "-"], script)
        await self._rolled_out()
        await self._place(self._singles)

    async def apply(self, steps: Collection[forecasts.Step]) -> None:
        """Restore the cluster as it was forecast, and run every printed command in a shell."""
        await self._lab.power_on(OWNER)
        await self._kubectl("wait", "--for=condition=Ready", f"node/{OWNER}", f"--timeout={WITHIN_S:g}s")
        await self._rolled_out()
        await self._place(self._singles)
        home = self._lab.run_dir / "shell"
        home.mkdir()
        (home / "helm").symlink_to(tool("helm4"))
        variables = [
            f"HOME={home}",
            f"PATH={home}:{tool_environment()['PATH']}",
            f"CHART={ROOT}/manifests/chart",
        ]
        for step in steps:
            print(f"  $ {step.command}", flush=True)
            await run_tool(["env", "-i", *variables, "sh", "-ec", step.command])
            self._run.steps.append(step.id)
        await self._rolled_out()
        await self._place([app for app in self._singles if len(await self._site.stage.ready_nodes(app)) == 1])

    async def cut(self) -> forecasts.Forecast:
        """Take the forecast, and then cut the power."""
        site = self._site
        lab = self._lab
        await self._settled()
        places = {
            host: (lab.entrance(host), found)
            for host in (CLIENT.name, FAR_CLIENT.name)
            if (found := [*self._clients(host)])
        }
        async with clients.running(lab.run_dir, places) as running:
            if failing := await _watch(running, time.monotonic(), WITHIN_S):
                raise ChaosError(f"requests to {', '.join(failing)} fail before the cut")
            await steering.until_announced(site, by_owner=True, services=site.addresses.keys() - {"routed"})
            if self._setup.metallb:
                found = await self._add_viewer_and_forecast()
            else:
                found = await forecasts.take(lab.kubeconfig, OWNER)
            if self._logs is not None:
                await self._run_vipring(
                    "doctor",
                    f"--bundle={self._logs}/cut-{len(self._run.cuts) + 1}.json.gz",
                    allowed=(0, 1, 2),
                )
            print(f"  {OWNER} loses power", flush=True)
            cut = await lab.power_off(OWNER)
            failing = await _watch(running, cut, self._setup.watch_s)
            seen = running.requests()
            rows = found.by_name()
        self._run.cuts.append(
            {
                each.name: Measured(
                    rows[each.row], clients.outage(seen, each.name, cut), each.site, each.name not in failing
                )
                for each in self._setup.shapes
            }
        )
        return found

    def _clients(self, host: str) -> Iterator[Client]:
        # Each cut has its own ports, because a failed SYN leaves a conntrack entry.
        for number, shape in enumerate(self._setup.shapes, 1 + len(self._run.cuts) * len(self._setup.shapes)):
            if shape.routed != (host == FAR_CLIENT.name):
                continue
            address = self._site.addresses[LOCAL if shape.site else shape.name]
            ports = number * _PORTS, (number + 1) * _PORTS
            client = Client(
                shape.name,
                address,
                source_ports=ports,
                host=objects.host(shape.name),
                per_s=_PER_S,
                patient=True,
            )
            yield from (
                [client._replace(sources=[each], per_s=1) for each in _SOURCES]
                if shape.affinity
                else [client]
            )

    async def _add_viewer_and_forecast(self) -> forecasts.Forecast:
        """Forecast with the viewer's roles. The API server's audit log also has the requests that it refuses."""
        lab = self._lab
        account = "--serviceaccount=default:viewer"
        await lab.apply(install.manifest("viewer.yaml"))
        await self._kubectl("create", "serviceaccount", "viewer")
        await self._kubectl("create", "clusterrolebinding", "viewer", "--clusterrole=vipring-viewer", account)
        await self._kubectl(
            "create", "rolebinding", "viewer", "--role=vipring-viewer", account, "-n", install.NAMESPACE
        )
        kubeconfig = lab.run_dir / "viewer.kubeconfig"
        write_private(kubeconfig, lab.kubeconfig.read_text())
        token = await self._kubectl("create", "token", "viewer")
        file = f"--kubeconfig={kubeconfig}"
        await self._kubectl("config", "set-credentials", "viewer", f"--token={token}", file)
        await self._kubectl("config", "set-context", "--current", "--user=viewer", file)
        found = await forecasts.take(kubeconfig, OWNER)
        self._run.verbs = Counter(
            each.verb for each in AuditLog(lab.run_dir).requests() if each.account == "viewer"
        )
        if not self._run.verbs:
            raise ChaosError("the audit log lacks the forecast's requests")
        return found

    async def _place(self, apps: Collection[str]) -> None:
        """Bring the single Pods to the node that will die, without an affinity that would tie them to it."""
        stage = self._site.stage
        others = self._lab.nodes[1:]
        await self._kubectl("cordon", *others)
        for app in apps:
            await self._kubectl(
                "delete", "pod", f"-lapp={app}", f"--field-selector=spec.nodeName!={OWNER}", "--wait=false"
            )

        async def placed() -> bool:
            return all([await stage.ready_nodes(app) == [OWNER] for app in apps])

        await until(f"the single Pods do not come to {OWNER}", placed, WITHIN_S)
        await self._kubectl("uncordon", *others)

    async def _rolled_out(self) -> None:
        for namespace in ("default", install.NAMESPACE):
            await self._kubectl(
                "rollout", "status", "deployments,daemonsets", "-n", namespace, f"--timeout={2 * WITHIN_S:g}s"
            )

    async def _settled(self) -> None:
        site = self._site
        await speakers_rolled(site.stage)
        if await site.stage.external_ips(list(site.addresses), WITHIN_S) != site.addresses:
            raise ChaosError("a Service has changed its address")
        if not self._setup.metallb:
            await self._run_vipring("status", "--wait", f"--timeout={WITHIN_S:g}")

        async def routed() -> bool:
            routes = await self._lab.routers["frr"].kernel_routes()
            return len(routes.get(f"{ROUTED_POOL[1]}/32", ())) == self._setup.nodes

        if self._setup.routed:
            await until("the router lacks a route", routed, WITHIN_S)

    async def _run_vipring(self, *words: str, allowed: tuple[int, ...] = (0,)) -> None:
        await run_tool(
            [sys.executable, "-m", "vipring", *words, f"--kubeconfig={self._lab.kubeconfig}"], allowed=allowed
        )


async def _watch(running: clients.Clients, since: float, most_s: float) -> set[str]:
    """Wait until no request has failed for _CLEAN_S. Returns the clients that still fail after `most_s`."""
    while True:
        await anyio.sleep(1)
        now = time.monotonic()
        failing = {each.client for each in running.requests() if each.error and each.started > now - _CLEAN_S}
        if now > since + (most_s if failing else _CLEAN_S):
            return failing
